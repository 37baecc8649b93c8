/* Finding queues by name without case, and messages by sequence number (message_view.sequence). The rules of
 * engine/engine.h apply. */
#pragma once

#include "engine/messages.h"

/* The stored name of the queue in use that matches without ASCII case; an exact match comes first. ERR_NO_QUEUE. */
enum err engine_queue_resolve(const struct engine *e, struct span name,
                              struct span *ret_name) MUST_CHECK;

struct peek {
    uint64_t from; /* the lowest sequence number; each call advances it */
    size_t count;  /* 1..LIMIT_BATCH */
    bool
        is_letters; /* the dead letters that the queue stores, instead of its unfinished messages */
    const struct span *key; /* in an ordered queue, or NULL: only messages of this key */
    bool is_uncached;       /* set by each call: it stopped at a message that is being prefetched */
};
/* Adds ids to the *n that were found, by sequence number. One call does bounded work, and returns true when `count` is
 * reached or nothing is left. */
bool engine_peek(struct engine *e, struct span queue, struct peek *p, uint64_t *ids,
                 size_t *n) MUST_CHECK;

/* Claims the claim->count deferred messages with these sequence numbers, all or none. They stay deferred if they return.
 * With claim->lock they must have its key. ERR_NO_QUEUE, ERR_NO_MESSAGE, ERR_WRONG_STATE (paused, an open breaker or a
 * parked key), ERR_QUEUE_FULL (above max_processing or max_rate), ERR_TOO_LARGE (over claim->bytes_max), ERR_DISK_FULL,
 * ERR_UNCACHED. */
enum err engine_claim_deferred(struct engine *e, int64_t now, struct span queue,
                               const struct claim *claim, bool is_letters,
                               const uint64_t *sequences, uint64_t *ret_ids) MUST_CHECK;
