/* The error of a failure whose protocol carries none: one that the worker attached separately, or a
 * field of the message that the policy names. Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* True for a history line that engine_attach_error may have written. */
bool error_is_attached(const struct record_event *line);
/* Finds the error to use instead of a generic one: the one attached to the current delivery, or, if
 * `is_fatal`, the one that a letter in a dead-letter queue died of. The texts are in e->facts. */
bool error_find_specific(struct engine *e, const struct slot *s, bool is_fatal,
                         struct record_event *ret);
/* Applies the owner's `group_by`. Overwrites e->message; the result points into e->grouping. */
struct failure_facts error_group_by(struct engine *e, const struct slot *s,
                                    struct failure_facts facts);
/* The same for a message that is not stored yet. Overwrites the payload and headers of `m`. */
struct failure_facts error_group_by_content(struct engine *e, struct message_view *m,
                                            struct failure_facts facts);
