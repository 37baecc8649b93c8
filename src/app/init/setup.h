/* The installation that `nixie init` creates or completes. One thread. */
#pragma once

#include <limits.h>
#include <stdbool.h>

#define SETUP_HOST_BYTES 256

/* Paths are absolute. Texts that do not apply are empty. */
struct setup {
    bool is_system;
    const char *pager, *chat, *heartbeat; /* NULL if not given */
    const char *cluster, *node;           /* NULL for a single server */
    const char *node_host;                /* NULL unless it is a node with a certificate */
    char directory[PATH_MAX], config[PATH_MAX], token[PATH_MAX], data[PATH_MAX];
    char tls_cert[PATH_MAX], tls_key[PATH_MAX]; /* where the server reads them */
    char kafka_properties[PATH_MAX];            /* likewise */
    char url[SETUP_HOST_BYTES + 16]; /* of the server, if it is not the clients' default */
};
