/* Optional policy members that are stored together as one JSON object, so that adding one needs no
 * change to the queue record. A member that is not set is absent from the policy's JSON. Each is a row in
 * fields.c. Any thread. */
#pragma once

#include "model/fields.h"

struct effective_policy;

/* Validates the extensions of a policy object and appends their stored form, if any is set. */
void policy_extensions_read(const struct fields *policy, struct buf *out);
/* Returns `stored`, with the mask of `former` if it has none. The empty `storage` may hold the result. */
struct span policy_extensions_inherit_mask(struct span stored, const struct json *former,
                                           struct buf *storage);
/* Returns the stored form of `members` (may be NULL) without one of them, in the empty `storage`. */
struct span policy_extensions_without(const struct json *members, const char *name,
                                      struct buf *storage);

/* One member of the parsed stored form, or NULL. */
static inline const struct json *policy_extension(const struct json *extensions, const char *name) {
    return extensions ? json_get(extensions, name) : NULL;
}

/* True if retention.dead_seconds also applies to the letters that moved to dead-letter queues. */
bool policy_expires_moved(const struct json *members);
/* The scoped name in `dead_letter_topic`, or an empty span. It borrows from `members`. */
struct span policy_dead_letter_topic(const struct json *members);
/* The same for `forward_to`. */
struct span policy_forward_to(const struct json *members);
/* Applies those that resolve.h does not, such as `dead_letter_topic` and `forward_to`. They take precedence over other sources. */
void policy_extensions_compile(const struct json *members, struct effective_policy *p);
