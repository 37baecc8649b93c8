/* The keys of a queue that are locked or have a state (engine/key_locks.h). A state is durable, and its bytes stay in the
 * log; a lock is not. Internal to src/engine/. */
#pragma once

#include "base/hash_table.h"
#include "log/log.h"
#include "log/record.h"

struct engine_state;
struct key_lock;
struct queue;

struct key_entry {
    struct hash_link link; /* first; the hash is that of the key's line */
    struct key_lock *lock; /* or NULL */
    uint64_t position;     /* of the state's record; 0 = it has no state */
    size_t record_bytes;
    int64_t updated_at;
};

struct key_entry *key_entry_find(const struct queue *q, uint64_t hash); /* or NULL */
/* Iterates in no particular order. Pass NULL to get the first; returns NULL after the last. */
struct key_entry *key_entry_next(const struct queue *q, const struct key_entry *previous);

bool key_is_locked(const struct queue *q, uint64_t hash);
/* NULL unlocks the key. While it is locked, all its pending messages are held. */
void key_set_lock(struct engine_state *st, struct queue *q, uint64_t hash, struct key_lock *lock);
/* Tells the holder of the key's lock, if there is one, that its messages have changed. */
void key_wake(const struct queue *q, uint64_t hash);
void key_wake_all(const struct queue *q);

/* `updated_at` 0 removes the state. */
void key_state_set(struct engine_state *st, struct queue *q, uint64_t hash, int64_t updated_at,
                   uint64_t position, size_t bytes);
void apply_key_state(struct engine_state *st, const struct record_key_state *r, uint64_t position,
                     size_t bytes);

/* Removes all states and locks of a deleted queue. */
void key_table_clear(struct engine_state *st, struct queue *q);
/* Only frees the memory. */
void key_table_release(struct queue *q);
