/* Decides which changes of a queue's health are news for ALERT_UNHEALTHY, and when they have ended (src/health/README.md#the-alerts).
 * Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/incidents.h"

/* Opens or joins an incident for each new error, stall or page. The queue's health is bad. */
void unhealthy_open_incidents(struct watch *w, size_t i, const struct health *health,
                              struct incident_context all, int64_t now);
bool unhealthy_persists(const struct watch *w, size_t i, const struct incident *part,
                        struct engine *e, int64_t now);
/* For a part that does not persist. True if it is the last of alert i, and the queue has not recovered yet. Once it `has_cleared`, it no
 * longer stands for its problem. */
bool unhealthy_awaits_recovery(struct watch *w, size_t i, struct incident *part, bool has_cleared,
                               struct engine *e, int64_t now);
