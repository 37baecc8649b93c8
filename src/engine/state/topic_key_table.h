/* The idempotency keys of all topics. A key has a record of its own, so that it outlives the copies of its
 * message and their queues. Internal to src/engine/. */
#pragma once

#include "base/hash_index.h"
#include "base/timers.h"
#include "log/log.h"
#include "log/record.h"

struct engine_state;

struct topic_key {
    struct record_topic_key image;
    uint64_t position;
    uint32_t next; /* in its hash chain, or in the free list */
    uint32_t timer;
};

struct topic_key_table {
    struct topic_key *items; /* index 0 is unused */
    uint32_t used, cap, first_free;
    struct hash_index by_hash;
    struct timers by_expiry;
};

void topic_key_table_init(struct topic_key_table *t);
void topic_key_table_release(struct topic_key_table *t);

/* The size of a key's record in the log. */
size_t topic_key_bytes(void);
/* Enumerates the keys in no particular order; i < t->by_hash.count. */
const struct topic_key *topic_key_at(const struct topic_key_table *t, uint32_t i);
/* NULL if unknown. The key may have expired. */
const struct topic_key *topic_key_by_hash(const struct topic_key_table *t, struct hash128 hash);
/* The publish id of a key whose window is still open, or 0. */
uint64_t topic_key_find(const struct topic_key_table *t, struct hash128 hash, int64_t now);

void apply_topic_key(struct engine_state *st, const struct record_topic_key *r, uint64_t position);
void apply_topic_keys_expired(struct engine_state *st, int64_t cutoff);
