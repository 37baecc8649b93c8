/* The idempotency keys of queues. */
#pragma once

#include "base/hash.h"

struct engine_state;
struct idempotency;
struct queue;

void keys_init(struct engine_state *st);
struct hash128 key_hash(uint64_t queue, struct span key);
/* The same from the key's own hash. */
struct hash128 key_hash_in_queue(uint64_t queue, struct hash128 hash);
/* The id of the first message with this key whose window is open at `now`; 0 = none. */
uint64_t key_find(const struct engine_state *st, struct hash128 hash, int64_t now);
void key_add(struct engine_state *st, struct queue *q, struct hash128 hash, uint64_t id,
             int64_t until);
int64_t key_expires_at(const struct engine_state *st, const struct idempotency *k);
void key_remove(struct engine_state *st, uint32_t i);
void keys_forget_until(struct engine_state *st, struct queue *q, int64_t now); /* a few per call */
void keys_leave(struct engine_state *st, struct queue *q);
