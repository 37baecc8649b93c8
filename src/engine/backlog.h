/* Changing the messages that are already in a queue, in bounded steps. A message copies the queue's time to live and
 * max_retries when it is accepted, so engine_queue_put alone affects only new messages. */
#pragma once

#include "model/policy/backlog_change.h"
#include "model/policy/policy.h"

struct engine;

/* One bounded step of giving the values of `policy` to the unfinished messages that have those of the queue's current
 * policy. Messages with values of their own keep them. Once it is done, call engine_queue_put before any other
 * operation. Every step except the last may invalidate views of the queue. ERR_DISK_FULL.
 *
 * If the caller stops early, engine_tick completes the update and stores the two values in the policy, also after a
 * restart. That needs record format 3; without it, repeating the update completes it. */
enum err engine_backlog_update(struct engine *e, int64_t now, struct span queue,
                               const struct policy *policy, struct backlog_update *u) MUST_CHECK;

/* One bounded step of taking forwarded dead letters out of the backlog, so that they survive engine_queue_vacate and a
 * purge. They become dead in this queue, and keep their owner and cause. Rejected messages that `protect` is still
 * retrying become dead letters too. Zero *cursor before the first step.
 * ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_backlog_keep_letters(struct engine *e, int64_t now, struct span queue,
                                     uint64_t *cursor, bool *ret_is_done) MUST_CHECK;
