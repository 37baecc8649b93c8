/* The rules for a queue's `dead_target` that depend on other queues. Pure functions; any thread. */
#pragma once

#include "model/policy/policy.h"

/* NULL if there is no such queue. `queue` may point into the previous result, which the call may then invalidate. */
typedef const struct policy_texts *policy_texts_finder(void *ctx, struct span queue);

/* Checks only a new target: a later change of its `allow_from` must not block the queue's other settings. A chain of more than
 * `queue_count` targets is a cycle. ERR_TARGET_CYCLE, ERR_TARGET_REFUSED. */
enum err dead_target_check(struct span queue, struct span target, uint32_t queue_count,
                           policy_texts_finder *find, void *ctx) MUST_CHECK;
