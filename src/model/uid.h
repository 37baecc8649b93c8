/* A uid is an address that a producer chooses for its message. It is the header `nixie-uid`, so every protocol can carry it. Pure
 * functions; any thread. */
#pragma once

#include "base/hash.h"
#include "base/hash_table.h"

#define UID_HEADER "nixie-uid"

/* For engine_uid_watch. */
struct uid_watch {
    struct hash_link link; /* first */
    /* Called during an operation, whenever engine_uid_find may have another answer. It must not call the engine. */
    void (*changed)(struct uid_watch *watch);
};

/* True for 1 to LIMIT_UID bytes of UTF-8 without NUL. */
bool uid_is_valid(struct span uid);

static inline struct hash128 uid_hash(struct span uid) {
    return hash128(uid, 0);
}

/* `headers` is a JSON object as text. False if it has no uid. A header that is not a valid uid is an ordinary header, because earlier
 * releases accepted any value. */
bool uid_hash_from_headers(struct span headers, struct hash128 *ret);
