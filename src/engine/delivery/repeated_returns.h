/* Keeps a message that comes back again and again from stopping a queue with `protect` (src/engine/delivery/README.md#repeated-returns). It
 * changes when and beside which others the message runs, and no limit. The count is not durable. Internal to src/engine/.
 *
 * G1 From its second return in a group, a message is isolated, until it succeeds, dies or fails with a reported error.
 * G2 From its fifth return, it waits as a probe does, if a message that has returned less often is ready. */
#pragma once

#include "engine/store/context.h"

enum return_kind {
    RETURN_IN_GROUP, /* with other messages, any of which may be the reason */
    RETURN_ALONE,    /* without a failure, so that no backoff delays it */
    RETURN_FAILED, /* by a rejection or an expired lease that implicates no group; it has a backoff, and adds no return */
};

struct return_verdict {
    bool is_isolated;
    int64_t wait_ms;
};

/* False if the rules do not apply to the message, which is in processing. */
bool returns_are_counted(const struct engine *e, const struct slot *s);
/* Counts the end of its delivery. Call it before that end is recorded. */
struct return_verdict returns_note(struct engine *e, const struct slot *s, int64_t now,
                                   enum return_kind kind);
