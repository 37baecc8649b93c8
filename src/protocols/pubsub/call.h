/* One Pub/Sub call, whether it came through gRPC or REST. Loop thread.
 *
 * C1 A handler gets an authenticated call with a decoded request, whose texts are valid UTF-8. Before it returns, it either ends the
 *    call (rpc_reply, rpc_fail) or keeps it (rpc_defer, rpc_postpone).
 * C2 Output is encoded at once, and sent in order when everything recorded before it is durable.
 * C3 No hook is called from inside an rpc_ function, or after the call has ended.
 * C4 An ended call, with its request and rpc_alloc memory, stays readable until the current handler or hook returns. Ending it
 *    again, or sending on it, does nothing. */
#pragma once

#include "model/triage.h"
#include "protocols/grpc/status.h"
#include "protocols/pubsub/state.h"
#include "service/principal.h"
#include "wire/pubsub/types.h"

struct rpc;

struct rpc_method {
    const char *path;          /* "/google.pubsub.v1.Publisher/Publish"; NULL ends a table */
    const char *verb, *target; /* REST: "POST", "{topic=PATTERN}:publish"; NULL if there is none */
    const ProtobufCMessageDescriptor *request;
    enum action action; /* the caller needs a role for it; see rpc_authorize */
    void (*handle)(struct rpc *c);
    bool is_streaming; /* in both directions; `handle` gets the first request */
};

#define PUBLISHER "/google.pubsub.v1.Publisher/"
#define SUBSCRIBER "/google.pubsub.v1.Subscriber/"
#define SCHEMAS "/google.pubsub.v1.SchemaService/"
#define IAM "/google.iam.v1.IAMPolicy/"
/* Patterns for REST targets. A "+" matches one path segment. */
#define REST_PROJECT "projects/+"
#define REST_TOPIC "projects/+/topics/+"
#define REST_SUBSCRIPTION "projects/+/subscriptions/+"
#define REST_SNAPSHOT "projects/+/snapshots/+"
#define REST_RESOURCE "projects/+/+/+"

extern const struct rpc_method pubsub_admin_methods[], pubsub_data_methods[], pubsub_seek_methods[];

/* The callbacks of a deferred call. All but `cancelled` may be NULL. */
struct rpc_hooks {
    /* The call has ended without its handler: the client left, the deadline passed, the token was revoked or a limit was exceeded.
     * Releases `user`. */
    void (*cancelled)(struct rpc *c);
    /* The server is shutting down; the hook ends the call. NULL cancels it with UNAVAILABLE. */
    void (*drain)(struct rpc *c);
    void (*step)(struct rpc *c); /* see rpc_continue */
    /* Streams only. */
    void (*request)(struct rpc *c);     /* c->request is the next request */
    void (*half_closed)(struct rpc *c); /* no more requests will come */
    void (*writable)(struct rpc *c);    /* rpc_is_writable has become true again */
};

struct rpc {
    struct pubsub *pubsub;
    struct service *service;
    const struct rpc_method *method;
    /* Of the method's request type. It lives as long as a unary call; on a stream, until the handler or hook returns. */
    const void *request;
    struct principal principal;
    const char *peer; /* "127.0.0.1:5555" */
    int64_t now;      /* service_now, updated before each handler and hook */
    void *user;       /* from rpc_defer */
    size_t progress;  /* for a handler that postpones its request; 0 at first */
    bool is_rest;
};

/* -- ending a call --------------------------------------------------------------------------- */

/* Ends the call with OK. `response` is any generated message. NULL means Empty for a unary call, and no message for a stream. */
void rpc_reply(struct rpc *r, const void *response);
/* Ends the call with an error. Returns false. */
bool rpc_fail(struct rpc *r, enum grpc_code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same with a google.rpc.ErrorInfo. gRPC clients accept about 8 KiB of trailers, which is 5 KiB of `info`. */
void rpc_fail_with_info(struct rpc *r, enum grpc_code code, const char *text,
                        const Ps__ErrorInfo *info);
/* True if `e` is OK. Otherwise ends the call with the status for `e`. */
bool rpc_check(struct rpc *r, enum err e);
/* The arguments for "%.*s". */
#define RPC_SPAN(s) (int)(s).n, (const char *)(s).p

/* -- access ---------------------------------------------------------------------------------- */

/* A handler calls this for each queue or topic that it uses, by scoped name. False: the call ended with PERMISSION_DENIED. */
bool rpc_authorize(struct rpc *r, enum action action, struct span resource) MUST_CHECK;
struct act rpc_act(const struct rpc *r); /* for the audit log */

/* Zeroed memory with the lifetime of c->request, for building a response. */
void *rpc_alloc(struct rpc *r, size_t bytes);
ProtobufCBinaryData rpc_copy(struct rpc *r, struct span bytes);

/* -- calls that outlive their handler -------------------------------------------------------- */

void rpc_defer(struct rpc *r, const struct rpc_hooks *hooks, void *user);
/* From a handler or `request` hook that has changed nothing, because its data is being prefetched. It is called again later, and a
 * stream's further requests wait for it. Fails only for a stream with too many waiting requests, which must then read the disk itself. */
bool rpc_postpone(struct rpc *r);
/* Calls the `step` hook once, in a later loop iteration, when everything recorded so far is durable. */
void rpc_continue(struct rpc *r);
/* Real time until the client's deadline, or INT64_MAX. At the deadline the call is cancelled. */
int64_t rpc_remaining_ms(const struct rpc *r);

/* Sends a response on a stream. Keep-alives and confirmations may be sent while the stream is not writable. */
void rpc_send(struct rpc *r, const void *response);
/* False while the client or the disk is behind. The `writable` hook follows. */
bool rpc_is_writable(struct rpc *r);
/* The account for the messages that the call delivers; NULL if its client is gone. */
struct reply_account *rpc_delivery_account(struct rpc *r);
