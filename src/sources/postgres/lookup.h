/* A name lookup that a stopping source can abandon. libpq's own would block it. */
#pragma once

#include "sources/connector.h"

#include <netinet/in.h>

#define HOST_ADDRESSES_MAX 8

struct host_addresses {
    char items[HOST_ADDRESSES_MAX][INET6_ADDRSTRLEN + 16]; /* numeric, perhaps with a scope */
    size_t count;
};

/* Finds at least one address, or returns false after source_fail(). */
bool postgres_look_up(struct source_context *context, const char *host, struct host_addresses *ret);
