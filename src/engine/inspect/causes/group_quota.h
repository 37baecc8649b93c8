/* Shares the table of cause groups among the queues (docs/guides/causes.md#limits). Loop thread.
 *
 * A queue's share is its number of groups. From LIMIT_GROUPS on, a new group evicts an empty one of a queue with at least the
 * same share. Otherwise it uses a reserve of another LIMIT_GROUPS, while the share is smaller than the rest of that reserve. */
#pragma once

#include "engine/store/context.h"

/* True if `q` may store a new group for the cause `key` of the queue `owner`. Sets the number of the group to evict, or 0. That
 * group is never of the cause `kept`. */
bool group_quota_admit(struct engine *e, const struct queue *q, struct span owner, uint64_t key,
                       uint64_t kept, uint32_t *ret_evicted);
