/* The side of a call (call.h) that the transports see: grpc.c and rest.c. Loop thread.
 *
 * T1 A transport creates a call, feeds it requests, and keeps its pointer until `finish` or rpc_call_abandon.
 * T2 An ended call waits for the disk, then in `ready`. It is finished and freed only in rpc_server_turn. */
#pragma once

#include "base/arena.h"
#include "protocols/grpc/server.h"
#include "protocols/pubsub/call.h"
#include "service/connections.h"

#include <sys/queue.h>

#define ERROR_INFO_TYPE "type.googleapis.com/google.rpc.ErrorInfo"

struct rpc_call;

struct rpc_transport {
    /* Encodes a response and holds it. False if too much output is waiting for the client. */
    bool (*write)(struct rpc_call *c, const void *response);
    /* Sends what was written, and the call's status. */
    void (*finish)(struct rpc_call *c);
    struct reply_account *(*delivery_account)(struct rpc_call *c);
};

struct rpc_request {
    STAILQ_ENTRY(rpc_request) link;
    const void *message;
};

struct rpc_call {
    struct rpc rpc; /* first */
    const struct rpc_transport *transport;
    void *client;               /* the transport's own; NULL once the client is gone */
    struct grpc_stream *stream; /* the same for gRPC, else NULL */
    LIST_ENTRY(rpc_call) link;
    TAILQ_ENTRY(rpc_call) ready_link;
    const struct rpc_hooks *hooks; /* NULL until it is deferred */
    bool is_admitted, is_ended, is_ready, has_overflowed;
    char peer[64];

    struct arena arena;
    size_t retained_bytes; /* of the arena, as counted in the server's total */
    int64_t deadline;      /* on the loop's clock */
    struct loop_timer timer;

    /* While c->rpc.request is postponed, the stream's later events wait too. */
    bool is_postponed, is_half_closed;
    STAILQ_HEAD(rpc_requests, rpc_request) waiting; /* in the arena */
    struct loop_timer retry;

    struct barrier_waiter commit; /* for the status or the next step */
    struct barrier_waiter output; /* for a stream's responses, */
    uint64_t output_position;     /* up to this position of the stream */
    uint64_t written_at;          /* the service_position at the last response */

    enum grpc_code code;
    struct buf text;
    struct buf info; /* an encoded ErrorInfo */
};

struct rpc_server {
    struct pubsub *pubsub;
    struct service *service;
    struct grpc_server *grpc;
    LIST_HEAD(rpc_list, rpc_call) calls;
    TAILQ_HEAD(rpc_queue, rpc_call) ready;
    unsigned unary_count, stream_count, ready_count;
    size_t retained_bytes;
    struct arena scratch;          /* rpc_alloc for streams; released in each turn */
    struct barrier_waiter backlog; /* while the disk is behind */
    struct connection_directory directory;
};

/* -- for front.c ----------------------------------------------------------------------------- */

struct rpc_server *rpc_server_new(struct pubsub *p);
void rpc_server_free(struct rpc_server *s);
/* Last in a loop iteration: runs steps, finishes calls and writes the output. */
void rpc_server_turn(struct rpc_server *s);
bool rpc_server_is_busy(const struct rpc_server *s);
void rpc_server_reauthorize(struct rpc_server *s);
void rpc_server_drain(struct rpc_server *s);

/* -- for the transports ---------------------------------------------------------------------- */

extern const struct grpc_handler pubsub_grpc_handler;
void rest_register(struct rpc_server *s);
void rpc_directory_register(struct rpc_server *s);

/* Applies the Host and origin rules, and authenticates the token. On failure, *ret_text says why. */
enum grpc_code rpc_authenticate(struct service *s, const struct request *head,
                                struct principal *ret_principal, const char **ret_text);

/* `method` may be NULL if the transport then fails the call. */
struct rpc_call *rpc_call_new(struct rpc_server *s, const struct rpc_transport *transport,
                              void *client, const struct rpc_method *method, const char *peer);
/* Authenticates the call. False: it has ended. */
bool rpc_call_admit(struct rpc_call *c, const struct request *head) MUST_CHECK;
/* Passes a request, decoded into c->arena, to the handler or hook. */
void rpc_call_dispatch(struct rpc_call *c, const void *request);
void rpc_call_half_close(struct rpc_call *c);
void rpc_call_wake_writer(struct rpc_call *c);
/* Ends the call without its handler, unless it has ended. */
void rpc_call_cancel(struct rpc_call *c, enum grpc_code code, const char *text);
/* The client is gone. */
void rpc_call_abandon(struct rpc_call *c);
