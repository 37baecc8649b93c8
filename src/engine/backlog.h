/* Applying a policy change to the messages that are already in a queue. A message copies the queue's time to live and
 * max_retries when it is accepted, so engine_queue_put alone affects only new messages. */
#pragma once

#include "engine/messages.h"
#include "model/policy.h"

/* Zeroed before the first step. */
struct backlog_update {
    bool is_done;
    struct list cursor;
    /* The queue at the previous step: */
    int64_t ttl_ms;
    uint64_t accepted;
};

/* One bounded step of giving the values of `policy` to the unfinished messages that have those of the queue's current
 * policy. Messages with values of their own keep them. Once it is done, call engine_queue_put before any other
 * operation. Because the policy changes last, repeating an interrupted update completes it. ERR_DISK_FULL. */
enum err engine_backlog_update(struct engine *e, struct span queue, const struct policy *policy,
                               struct backlog_update *u) MUST_CHECK;
