/* Resolves host names without blocking, and caches the results briefly. Each name in progress has its own thread, so
 * slow names cannot delay others. A resolver belongs to one thread. */
#pragma once

#include "base/hash_table.h"
#include "outbound/address.h"

#define ADDRESS_LIST_MAX 16

struct address_list {
    struct ip_address items[ADDRESS_LIST_MAX];
    unsigned count;
};

/* Blocks, and adds to an empty list, which stays empty on failure. */
typedef void resolver_lookup(const char *host, struct address_list *list);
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
const struct address_list *resolver_get(struct resolver *r, const char *host, int64_t now);
