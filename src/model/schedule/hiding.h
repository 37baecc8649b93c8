/* Keeps the content of scheduled messages out of a displayed policy. A hidden `payload`, `headers` or `key` reads as SCHEDULE_HIDDEN, and
 * writing that back keeps the stored value, as for a secret. Pure functions; any thread.
 *
 * Both functions take the stored form of a policy's extensions, and return it unchanged or rewritten into the empty `storage`. */
#pragma once

#include "model/fields.h"

extern const char *const SCHEDULE_CONTENT_MEMBERS[]; /* ends with NULL */

enum schedule_hiding {
    HIDE_MASKED_CONTENT, /* each member of which the policy's mask covers a part */
    HIDE_ALL_CONTENT,
};
struct span schedules_hide(struct span extensions, enum schedule_hiding hiding,
                           struct buf *storage);

/* Replaces hidden values with those of the schedules of the same names in `current`. */
struct span schedules_restore(struct span extensions, struct span current, struct buf *storage,
                              struct field_errors *errors);
