/* Finds and stores keys that releases before record format 4 hashed differently (src/engine/publish/README.md#key-hashes). Internal to
 * src/engine/. `scope` is the number of a queue or topic, which may be combined with a salt. */
#pragma once

#include "engine/store/context.h"

static inline struct hash128 legacy_key_hash(uint64_t scope, struct span key) {
    return hash128(key, scope);
}

/* The id of the message with this idempotency key, if its window is open; or 0. */
static inline uint64_t find_queue_key(const struct engine *e, uint64_t scope, struct span key,
                                      int64_t now) {
    const uint64_t id = key_find(&e->st, key_hash(scope, key), now);
    return id ? id : key_find(&e->st, legacy_key_hash(scope, key), now);
}

/* The id of the publish with this idempotency key, if its window is open; or 0. */
static inline uint64_t find_topic_key(const struct engine *e, uint64_t scope, struct span key,
                                      int64_t now) {
    const struct topic_key_table *t = &e->st.topology.keys;
    const uint64_t id = topic_key_find(t, key_hash(scope, key), now);
    return id ? id : topic_key_find(t, legacy_key_hash(scope, key), now);
}
