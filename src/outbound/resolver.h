/* Resolves host names without blocking, and caches the results briefly. Each name in progress has its own thread, so
 * slow names cannot delay others. libcurl's resolver is unsuitable: ending a transfer waits for its lookup, which stalls
 * all other transfers. A resolver belongs to one thread. */
#pragma once

#include "base/hash_table.h"

#define RESOLVER_ADDRESSES_SIZE 512

/* Blocks, and writes a list such as "192.0.2.1,[2001:db8::1]", which is empty on failure. */
typedef void resolver_lookup(const char *host, char ret[static RESOLVER_ADDRESSES_SIZE]);
resolver_lookup resolver_system_lookup;

/* The owner sets the first two members and zeroes the others. */
struct resolver {
    resolver_lookup *lookup;
    int event_fd; /* signaled when a lookup ends */
    struct hash_table by_host;
    struct resolver_entry *entries;
    int64_t sweep_at;
};

/* Does not wait for lookups in progress. */
void resolver_release(struct resolver *r);
/* Returns the list, valid until the next call, or NULL while the lookup is in progress. */
const char *resolver_get(struct resolver *r, const char *host, int64_t now);
