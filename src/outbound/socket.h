/* A non-blocking client socket, optionally with verified TLS. It belongs to one thread. */
#pragma once

#include "base/bytes.h"
#include "outbound/url.h"

/* The system's certificates and those of `ca_file`, loaded on first use. The other members start as zeros. */
struct trust_store {
    const char *ca_file; /* may be NULL */
    struct ssl_ctx_st *context;
    int64_t loaded_at;
};
void trust_store_release(struct trust_store *t);

struct client_socket {
    int fd; /* -1 if closed */
    struct ssl_st *tls;
    const char *error; /* static; after SOCKET_FAILED */
};

enum socket_result { SOCKET_OK, SOCKET_WAIT, SOCKET_FAILED };

/* Starts to connect. Once the socket is writable, client_socket_is_connected has the result. Both set the error on failure. */
bool client_socket_connect(struct client_socket *s, const struct ip_address *address,
                           uint32_t zone);
bool client_socket_is_connected(struct client_socket *s);
void client_socket_close(struct client_socket *s);

/* After SOCKET_WAIT, repeat the call on the socket's next event. The end of the input is a failure. */
enum socket_result client_socket_handshake(struct client_socket *s, struct trust_store *trust,
                                           const struct url_origin *origin);
/* Removes the bytes that were sent from `rest`; SOCKET_OK means all of them. */
enum socket_result client_socket_send(struct client_socket *s, struct span *rest);
enum socket_result client_socket_receive(struct client_socket *s, void *bytes, size_t size,
                                         size_t *ret_count);
