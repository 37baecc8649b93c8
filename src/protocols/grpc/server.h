/* A gRPC server on the HTTP port. It takes over the connections that begin with the HTTP/2 preface, and passes each call's messages
 * to a handler as bytes. The HTTP server's limits apply. Loop thread.
 *
 * No callback is made from inside a grpc_stream_ function. Output reaches the socket in grpc_server_flush. */
#pragma once

#include "http/server.h"
#include "protocols/grpc/status.h"

#define GRPC_STREAMS_MAX 2048                 /* of a connection */
#define GRPC_MESSAGE_MAX (16 * 1024 * 1024)   /* also when inflated; the body limit may lower it */
#define GRPC_OUTPUT_MAX (64 * 1024 * 1024)    /* unsent responses of a connection */
#define GRPC_UNRESERVED_MAX (8 * 1024 * 1024) /* a connection's input outside the body budget */

struct grpc_server;
struct grpc_stream;

/* `self` is from grpc_server_new, and `user` from `opened`. */
struct grpc_handler {
    /* False pauses the connection until grpc_server_resume. */
    bool (*is_ready)(void *self);
    /* A call begins. `head` has the path, the authorization and the members for origin_is_good. `timeout_ms` is INT64_MAX if the
     * client set none. */
    void *(*opened)(void *self, struct grpc_stream *s, const struct request *head,
                    int64_t timeout_ms);
    void (*message)(void *user, struct span bytes);
    void (*half_closed)(void *user);
    void (*writable)(void *user);
    /* The input is invalid, late or over a limit, and no more follows. The handler finishes the stream. */
    void (*failed)(void *user, enum grpc_code code, const char *text);
    /* The stream is gone before grpc_stream_finish. */
    void (*closed)(void *user);
};

struct grpc_server *grpc_server_new(struct http_server *http, const struct grpc_handler *handler,
                                    void *self);
/* Its connections must be closed. */
void grpc_server_free(struct grpc_server *g);
/* Once per loop iteration: writes each connection's output with one system call. */
void grpc_server_flush(struct grpc_server *g);
bool grpc_server_has_output(const struct grpc_server *g);
void grpc_server_resume(struct grpc_server *g);
/* Sends GOAWAY. Each connection closes after its last stream. */
void grpc_server_drain(struct grpc_server *g);
unsigned grpc_server_connections(const struct grpc_server *g);

/* -- connections ----------------------------------------------------------------------------- */

struct grpc_connection_view {
    const struct conn *conn;
    struct span user_agent;
    int64_t age_ms;
    unsigned streams;
    struct grpc_stream *first; /* see grpc_stream_next */
};

void grpc_server_each(const struct grpc_server *g,
                      void (*f)(void *ctx, const struct grpc_connection_view *view), void *ctx);
struct grpc_stream *grpc_stream_next(const struct grpc_stream *s);
void *grpc_stream_user(const struct grpc_stream *s); /* NULL once it is finished */
uint32_t grpc_stream_id(const struct grpc_stream *s);
const char *grpc_stream_peer(const struct grpc_stream *s);

/* -- streams --------------------------------------------------------------------------------- */

/* Its requests settle messages, so they never wait for memory behind uploads. Call it in `opened`. */
void grpc_stream_prioritize(struct grpc_stream *s);
/* Discards further input. */
void grpc_stream_stop_reading(struct grpc_stream *s);

/* Adds a message of that size for the caller to fill in. It is held until it is released. NULL: the connection has
 * GRPC_OUTPUT_MAX unsent, and the stream a good part of its own. */
uint8_t *grpc_stream_append(struct grpc_stream *s, size_t bytes);
/* The position after everything appended so far. */
uint64_t grpc_stream_position(const struct grpc_stream *s);
/* Lets the response headers and the messages before the position go. */
void grpc_stream_release(struct grpc_stream *s, uint64_t position);
/* After false, the `writable` callback follows. */
bool grpc_stream_is_writable(struct grpc_stream *s);
/* It is charged for the stream's unsent responses. */
struct reply_account *grpc_stream_account(struct grpc_stream *s);
/* Releases everything, and sends the status after it. `details` is an encoded google.rpc.Status, or empty. The handler hears no more
 * of the stream, and must not use it again. */
void grpc_stream_finish(struct grpc_stream *s, enum grpc_code code, struct span text,
                        struct span details);
