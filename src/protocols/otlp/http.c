/* OTLP's HTTP binding: routes, authentication, content types and replies. */
#include "protocols/otlp/receiver.h"

#include "base/encoding.h"
#include "base/json.h"
#include "base/mem.h"
#include "http/origin.h"
#include "service/identity.h"
#include "service/service.h"

#include <stddef.h>
#include <stdlib.h>

#define TYPE_PROTOBUF "application/x-protobuf"
#define TYPE_JSON "application/json"

enum { RETRY_AFTER_SECONDS = 5 };

/* One for each connection. */
struct client {
    struct later later; /* first */
    struct otlp_caller caller;
    struct barrier_waiter commit;
    struct otlp_receiver *receiver;
    struct connection *connection;
    bool is_json; /* the encoding of the request, and of its reply */
};

#define CLIENT_OF(pointer, member)                                                                 \
    ((struct client *)(void *)((char *)(pointer)-offsetof(struct client, member)))

/* -- replies --------------------------------------------------------------------------------- */

/* A google.rpc.Status with only its message, which is all that OTLP uses. Returns false. */
static bool put_error(const struct client *c, struct reply *reply, unsigned status,
                      const char *text) {
    c->receiver->refused_requests++;
    reply->status = status;
    reply->content_type = c->is_json ? TYPE_JSON : TYPE_PROTOBUF;
    reply->is_challenge = status == 401;
    reply->retry_after_s = status == 503 ? RETRY_AFTER_SECONDS : 0;
    if (c->is_json) {
        buf_add_str(reply->body, "{\"message\":");
        struct json_writer w;
        json_writer_init(&w, reply->body);
        json_put_str(&w, text);
        buf_add_byte(reply->body, '}');
        return false;
    }
    buf_add_byte(reply->body, 2 << 3 | 2); /* field 2, length-delimited */
    size_t length = strlen(text);
    for (; length >= 0x80; length >>= 7)
        buf_add_byte(reply->body, (uint8_t)(length | 0x80));
    buf_add_byte(reply->body, (uint8_t)length);
    buf_add_str(reply->body, text);
    return false;
}

/* Exporters retry after a 503, and drop the data after any 4xx. */
static void answer(struct client *c, enum err result, const char *text) {
    struct buf body;
    buf_init(&body, HTTP_REPLY_MAX);
    struct reply reply;
    reply_init(&reply, &body);
    if (result != OK)
        put_error(c, &reply,
                  result == ERR_INVALID     ? 400
                  : result == ERR_TOO_LARGE ? 413
                                            : 503,
                  text);
    else if (c->is_json)
        buf_add_str(&body, "{}");
    else
        reply.content_type = TYPE_PROTOBUF;
    connection_set_later(c->connection, NULL);
    connection_answer(c->connection, &reply);
    buf_release(&body);
}

static void on_committed(struct barrier_waiter *w) {
    answer(CLIENT_OF(w, commit), OK, NULL);
}

static void on_done(struct otlp_caller *caller, enum err result, const char *text) {
    struct client *c = CLIENT_OF(caller, caller);
    struct service *s = c->receiver->service;
    if (result == OK && !service_is_committed(s, service_position(s)))
        service_wait(s, &c->commit);
    else
        answer(c, result, text);
}

/* -- requests -------------------------------------------------------------------------------- */

/* Ignores case, and parameters such as a charset. */
static bool header_is(const struct request *r, const char *name, const char *expected) {
    struct span value = request_header(r, name);
    const uint8_t *end = value.n > 0 ? memchr(value.p, ';', value.n) : NULL;
    if (end != NULL)
        value = encoding_trim(span_of(value.p, (size_t)(end - value.p)));
    return value.n == strlen(expected) &&
           (value.n == 0 || span_starts_with_nocase(value, expected));
}

static bool authenticate(struct client *c, const struct request *r, struct reply *reply) {
    struct service *s = c->receiver->service;
    const struct origin_rules rules = {.asks_for_token = s->identities->token != NULL,
                                       .names = s->names};
    struct request_failure failure;
    if (!origin_is_good(&rules, r, &failure))
        return put_error(c, reply, failure.status, failure.detail);
    c->caller.principal = authenticate_token(s, bearer_token(r), service_system_time(s));
    if (c->caller.principal.kind == PRINCIPAL_NONE)
        return put_error(
            c, reply, 401,
            "the header Authorization: Bearer TOKEN is missing, or its token is not valid");
    return principal_has_role_for(s, &c->caller.principal, ACTION_REPORT) ||
           put_error(c, reply, 403,
                     "the token lacks a role that may report errors, such as report");
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    struct client *c = user;
    c->is_json = !header_is(r, "Content-Type", TYPE_PROTOBUF);
    if (!authenticate(c, r, reply))
        return false;
    if (r->method != METHOD_POST) {
        reply->allowed = 1U << METHOD_POST;
        return put_error(c, reply, 405, "OTLP requests use POST");
    }
    if (c->is_json && !header_is(r, "Content-Type", TYPE_JSON))
        return put_error(c, reply, 415, "Content-Type must be " TYPE_PROTOBUF " or " TYPE_JSON);
    if (!header_is(r, "Content-Encoding", "") && !header_is(r, "Content-Encoding", "identity") &&
        !header_is(r, "Content-Encoding", "gzip"))
        return put_error(c, reply, 415, "the only supported Content-Encoding is gzip");
    return true;
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    struct client *c = user;
    if (!admits(c, r, reply))
        return OUTCOME_REPLY;
    const struct otlp_request request = {
        .signal = span_equal_str(r->path, "/v1/traces") ? OTLP_TRACES : OTLP_LOGS,
        .is_json = c->is_json,
        .is_gzip = header_is(r, "Content-Encoding", "gzip"),
        .body = r->body,
        .bytes_max = c->receiver->service->limits.body_bytes_max};
    otlp_receive(c->receiver, &c->caller, c->connection, r, &request);
    connection_set_later(c->connection, &c->later);
    return OUTCOME_LATER;
}

/* -- the HTTP handler ------------------------------------------------------------------------ */

static void on_client_gone(struct later *l) {
    struct client *c = (struct client *)l;
    otlp_cancel(&c->caller);
    barrier_cancel(&c->receiver->service->barrier, &c->commit);
}

static void *opened(void *self, struct connection *k) {
    struct client *c = mem_alloc(sizeof *c);
    *c = (struct client){.later.closed = on_client_gone,
                         .caller.done = on_done,
                         .commit.done = on_committed,
                         .receiver = self,
                         .connection = k};
    return c;
}

static bool is_still_authorized(void *user, struct reply *reply) {
    struct client *c = user;
    struct service *s = c->receiver->service;
    return principal_is_valid(s, &c->caller.principal, service_system_time(s)) ||
           put_error(c, reply, 401, "the token has expired or was revoked");
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)title;
    put_error(connection_user(k), reply, status, detail);
}

static int64_t now(void *self) {
    return service_now(((struct otlp_receiver *)self)->service);
}

static bool is_its(const struct request *r) {
    return span_equal_str(r->path, "/v1/traces") || span_equal_str(r->path, "/v1/logs");
}

void otlp_register(struct otlp_receiver *receiver) {
    static const struct http_handler handler = {
        .opened = opened,
        .closed = free,
        .admits = admits,
        .is_still_authorized = is_still_authorized,
        .handle = handle,
        .refuse = refuse,
        .now = now,
    };
    const struct http_guest guest = {.handler = &handler, .self = receiver, .is_its = is_its};
    http_server_share(receiver->service->http, &guest);
}
