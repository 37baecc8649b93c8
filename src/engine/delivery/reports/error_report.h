/* The error of a failure whose protocol carries none: one that the worker attached separately, or a
 * field of the message that the policy names. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* The report's texts, cut to their limits. The detail may be in e->detail. */
struct record_event error_of_report(struct engine *e, const struct error_report *r);
/* Stores these texts as the error of the delivery in progress. ERR_DISK_FULL. */
enum err error_attach(struct engine *e, int64_t now, const struct slot *s,
                      const struct record_event *error) MUST_CHECK;
/* True for a history line that error_attach may have written. */
bool error_is_attached(const struct record_event *line);
/* Finds the error to use instead of a generic one: the one attached to the current delivery, or, if
 * `is_fatal`, the one that a letter in a dead-letter queue died of. The texts are in e->facts. */
bool error_find_specific(struct engine *e, const struct slot *s, bool is_fatal,
                         struct record_event *ret);
/* The worker version at the last stored failure: its own, else that of its claim. The result points into `storage`. */
struct span error_version(struct engine *e, const struct slot *s, struct buf *storage);
/* Applies the owner's `group_by`. Overwrites e->message; the result points into e->grouping. */
struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts);
/* The same for a message that is not stored yet. Overwrites the payload and headers of `m`. */
struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts);

struct failure_facts facts_of_failure(const struct engine *e, const struct slot *s,
                                      const struct record_event *ev, enum reason reason);
/* The text of a rejection without an error is not part of the cause. */
struct failure_facts facts_without_placeholder(struct failure_facts facts);
