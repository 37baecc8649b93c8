/* The error that a worker attaches separately to a delivery whose protocol carries none. */
#pragma once

#include "engine/store/context.h"

/* The report's texts, cut to their limits. The detail may be in e->detail. */
struct record_event error_of_report(struct engine *e, const struct error_report *r);
/* Stores these texts as the error of the delivery in progress. ERR_DISK_FULL. */
enum err error_attach(struct engine *e, int64_t now, const struct slot *s,
                      const struct record_event *error) MUST_CHECK;
/* Finds the error to use instead of a generic one: the one attached to the current delivery, or, if
 * `is_fatal`, the one that a letter in a dead-letter queue died of. The texts are in e->facts. */
bool error_find_specific(struct engine *e, const struct slot *s, bool is_fatal,
                         struct record_event *ret);
/* The worker version at the last stored failure: its own, else that of its claim. The result points into `storage`. */
struct span error_version(struct engine *e, const struct slot *s, struct buf *storage);
