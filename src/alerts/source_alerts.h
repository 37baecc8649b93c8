/* The alert kinds about a queue's source. Internal to alerts.c. Loop thread. */
#pragma once

#include "alerts/watch.h"
#include "sources/runner/sources.h"

/* Whether the alert is due. Call it at every check, because it tracks how long the condition has lasted.
 * `s` is NULL if the queue has no source. */
bool source_alert_is_due(const struct alert *a, struct alert_told *t, const struct source_status *s,
                         int64_t now);
void source_alert_summary(const struct alert *a, const struct source_status *s, size_t stalls,
                          struct buf *out);
/* Writes the member `source`. */
void source_alert_put_status(const struct source_status *s, struct json_writer *w);
/* Writes up to `max` stalled partitions without their records, and returns the number of all. */
size_t source_alert_put_stalls(const struct source_status *s, size_t max, struct json_writer *w);
