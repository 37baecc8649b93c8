/* The value of --server: one server, or the nodes of a cluster separated by commas. All requests of a process go
 * to the same node until it fails. One thread. */
#pragma once

#include <stdbool.h>

#define SERVERS_MAX 16

struct servers {
    char *urls[SERVERS_MAX]; /* with a scheme, without a trailing slash */
    unsigned count, current;
    bool is_probed; /* the list has been searched for a responding node */
};

/* Returns NULL unless the text holds 1 to SERVERS_MAX entries, each a URL or HOST:PORT. */
struct servers *servers_parse(const char *text);
void servers_free(struct servers *s); /* accepts NULL */

/* Moves on to the next node, unless another failed request has already moved away from `failed`. */
void servers_skip(struct servers *s, const char *failed);
