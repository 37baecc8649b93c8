/* A connection, shared by connection.c (its requests and invariants) and server.c (all connections). Loop thread. */
#pragma once

#include "http/server.h"
#include "http/stream.h"

enum phase {
    PHASE_READING,
    PHASE_HELD,
    PHASE_WAITING,
    PHASE_STREAMING,
    PHASE_STALLED,
    PHASE_CLOSING
};

struct connection {
    struct conn *conn;
    struct http_server *server;
    void *user; /* the handler's */
    void *guests
        [HTTP_GUESTS]; /* the same of the server's guests; NULL: none of their requests came */
    unsigned guest;    /* who has the request at work, or had the last one; 0: the handler */
    struct connection *next, **link; /* the server's */
    struct request_parser *parser;
    struct reservation *reservation; /* H5; NULL: none */
    enum budget_class body_class;
    enum phase phase;
    bool
        /* the first byte of a request has come: the request's deadline runs, not the idle one */
        has_begun;
    bool has_replied;
    bool is_refused;              /* over the limit of connections, so it does not count */
    struct reply_options options; /* of the reply to come */
    struct later *later;
    struct stream *stream; /* of the reply that is held back or being sent */
    bool is_beginning;     /* its first more() runs: the connection stays until that returns */
    struct buf held;
    struct buf body; /* of the reply that waits, when it is large: behind its head */
};

static inline const struct http_handler *handler_of(const struct connection *k) {
    const struct http_server *h = k->server;
    return k->guest == 0 ? h->handler : h->guests[k->guest - 1].handler;
}

static inline void close_after_flush(struct connection *k, enum close_reason reason) {
    k->phase = PHASE_CLOSING;
    conn_close_after_flush(k->conn, reason);
}
