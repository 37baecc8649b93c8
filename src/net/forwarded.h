/* The header in which a standby passes a client's address to the leader. It precedes the client's bytes, and so
 * any TLS handshake. Its first byte is zero, which starts no HTTP, AMQP or TLS stream. The leader answers an
 * authentic header with FORWARDED_ACK. Any thread. */
#pragma once

#include <stdbool.h>

#define FORWARDED_ACK 0 /* one byte, which starts no reply of those protocols */
#define FORWARDED_KEY_DIGITS 32
#define FORWARDED_ADDRESS_BYTES 56

/* The last byte of the magic. Leaders of 0.5 and earlier ignore it. */
enum { FORWARDED_CLIENT = 1, FORWARDED_PROBE_ONLY = 2 };

struct forwarded {
    char magic[4];
    char address[FORWARDED_ADDRESS_BYTES]; /* padded with NULs */
    char tag[32];                          /* authenticates the members above */
};

void forwarded_init(struct forwarded *h, const char *key, const char *client);
/* The same for a client that arrived at the standby's connection limit. */
void forwarded_init_probe(struct forwarded *h, const char *key, const char *client);

/* Replaces the socket's address in `peer` with the client's. Returns false if the header is not authentic.
 * A loopback client of another machine keeps that machine's address, so a header never confers the rights of a
 * local client. */
bool forwarded_apply(const struct forwarded *h, const char *key,
                     char peer[static FORWARDED_ADDRESS_BYTES]);

/* For "ADDRESS:PORT", as conn_peer and listener_address format it. */
bool address_is_loopback(const char *address);
/* True only for 127.0.0.1 and ::1. */
bool address_is_localhost(const char *address);
