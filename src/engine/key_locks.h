/* Locks on the keys of a queue with `order: batch`, and a durable state for each key
 * (src/engine/delivery/README.md#sessions). The rules of engine/engine.h apply.
 *
 * Only claims that name the lock (claim.lock) get the messages of a locked key: in order, and up to LIMIT_BATCH at a time.
 * Their leases end with the lock. A lock is only in memory, and its holder must unlock it when `until` has passed. */
#pragma once

#include "engine/messages.h"
#include "model/key_lock.h"

#define KEY_STATE_BYTES_MAX (1024 * 1024)

/* Locks a key, which need not have messages, for the queue's lease. ERR_NO_QUEUE, ERR_WRONG_STATE (another order),
 * ERR_IN_USE (it is locked, or has messages in processing). */
enum err engine_key_lock(struct engine *e, int64_t now, struct span queue, struct span key,
                         struct key_lock *lock) MUST_CHECK;
/* The same for the free key whose turn it is. ERR_NO_MESSAGE if none has a ready message, or the queue is paused. ERR_UNCACHED. */
enum err engine_key_lock_next(struct engine *e, int64_t now, struct span queue,
                              struct key_lock *lock, struct span *ret_key) MUST_CHECK;
/* False once it has expired or its queue was deleted. */
bool engine_key_is_held(const struct engine *e, int64_t now, const struct key_lock *lock);
/* The ids of up to LIMIT_BATCH of its messages in processing. Returns their number. */
size_t engine_key_deliveries(const struct engine *e, const struct key_lock *lock,
                             uint64_t *ret_ids);
/* Extends the lock and its leases. ERR_STALE_LEASE, ERR_DISK_FULL. */
enum err engine_key_renew(struct engine *e, int64_t now, struct key_lock *lock) MUST_CHECK;
/* Settles each of its messages in processing like `outcome`, and frees the key. If `outcome` is NULL or the disk is full,
 * their leases run out instead. */
void engine_key_unlock(struct engine *e, int64_t now, struct key_lock *lock,
                       const struct settle *outcome);

/* `state` NULL removes it. ERR_NO_QUEUE, ERR_TOO_LARGE, ERR_DISK_FULL, ERR_MEMORY_FULL. */
enum err engine_key_state_put(struct engine *e, int64_t now, struct span queue, struct span key,
                              const struct span *state) MUST_CHECK;
/* False if the key has none. */
bool engine_key_state(struct engine *e, struct span queue, struct span key, struct span *ret);

struct key_list {
    /* 0: all keys with unfinished messages or a state. Otherwise those whose state changed after this time. */
    int64_t since;
    uint64_t skip;
    size_t count; /* 1..LIMIT_BATCH */
};
/* Calls f for each key, in an order that changes only when keys come or go. False if it omitted uncached keys. */
bool engine_keys(struct engine *e, struct span queue, const struct key_list *list,
                 void (*f)(void *ctx, struct span key), void *ctx);
