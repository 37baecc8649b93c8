/* TLS for connections, over memory buffers; the only file that knows OpenSSL is tls.c. Loop thread.
 */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct tls_context;

#define TLS_KEY_ERROR "cannot use key" /* begins each error that is about the key file */

/* A server's certificate chain and key, PEM files (the key without a passphrase); TLS 1.2 or newer.
 * NULL and a message in `error` on failure. Sessions that still live keep what they need of it. */
struct tls_context *tls_context_new(const char *cert_file, const char *key_file, char *error,
                                    size_t error_bytes);
void tls_context_free(struct tls_context *t);
/* The first eight bytes of the SHA-256 fingerprint of the certificate. */
uint64_t tls_context_fingerprint(const struct tls_context *t);

/* The validity period of the server's own certificate, in milliseconds since the epoch; zeros for NULL. */
struct tls_validity {
    int64_t not_before, not_after;
};
struct tls_validity tls_context_validity(const struct tls_context *t);

/* The certificate's first DNS name without a wildcard, or IPv4 address. False if it has none that fits. */
bool tls_context_first_host(const struct tls_context *t, char *ret_host, size_t host_bytes);
/* A client that connects to this name or address would accept the certificate's names. */
bool tls_context_covers_host(const struct tls_context *t, const char *host);
/* Appends the certificate's DNS names and IP addresses, or its common names if it has none; nothing for NULL. Each is in lower case, has
 * \xNN for a backslash or a byte that is not printable ASCII, and ends with a NUL. */
void tls_context_names(const struct tls_context *t, struct buf *out);

/* The file with the system's CA certificates, for a library that does not look for it. Any thread. */
const char *tls_system_ca_file(void);
/* The server's chain in `cert_file` leads to a root in `ca_file`. False if either is unreadable. Any thread. */
bool tls_chain_is_trusted(const char *cert_file, const char *ca_file);

/* One connection's session. */
struct tls;
struct tls *tls_new(struct tls_context *t);
void tls_free(struct tls *s);

enum tls_result {
    TLS_OK,
    TLS_CLOSED, /* the peer said that it will send no more */
    /* no TLS, or broken; `wire` may hold an alert that says so. Nothing but tls_free may follow. */
    TLS_FAILED,
};

/* Feeds bytes from the socket; appends plain bytes to `plain` (at most `plain_max` more) and bytes
 * for the socket to `wire`. What there was no room for is kept: tls_has_more() is true, and an
 * empty span gets it. */
enum tls_result tls_receive(struct tls *s, struct span from_socket, struct buf *plain,
                            size_t plain_max, struct buf *wire);
bool tls_has_more(const struct tls *s);
/* The handshake is done. Before that nothing can be sent. */
bool tls_is_ready(const struct tls *s);
/* Encrypts plain bytes into `wire`; only when ready. */
enum tls_result tls_send(struct tls *s, struct span plain, struct buf *wire);
/* Appends the closing alert to `wire`, if the session is in a state to send one. */
void tls_close(struct tls *s, struct buf *wire);
