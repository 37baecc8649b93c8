/* The REST transport of calls: JSON over HTTP/1.1, under /v1/projects/. */
#include "protocols/pubsub/route.h"
#include "protocols/pubsub/transport.h"

#include "base/gzip.h"
#include "base/mem.h"
#include "http/query.h"
#include "wire/pubsub/json.h"

#include <stdlib.h>
#include <sys/param.h>

/* One for each connection. */
struct rest_client {
    struct later later; /* first */
    struct rpc_server *server;
    struct connection *connection;
    struct rpc_call *call;     /* in progress, or NULL */
    struct decoding *decoding; /* of the call's body in the background, or NULL */
    unsigned json_flags;
    struct buf body;
};

/* A request on its way from JSON to a message. A large one is decoded in the background, which may outlast the client. */
struct decoding {
    struct loop_aside aside;    /* first */
    struct rest_client *client; /* NULL once the call is over; loop thread only */
    struct kept_request kept;   /* holds the spans, unless `copy` does */
    char *copy;
    struct rest_route route;
    struct span query, body;
    bool is_gzip;
    size_t bytes_max;

    enum err result; /* of the size check and decompression */
    struct arena arena;
    void *request; /* NULL after an error */
    struct pb_error error;
};

static void forget_call(struct rest_client *client) {
    if (client->decoding != NULL)
        client->decoding->client = NULL;
    client->decoding = NULL;
    client->call = NULL;
}

/* -- replies --------------------------------------------------------------------------------- */

static void put_details(struct json_writer *w, struct span encoded) {
    struct arena arena = {0};
    struct pb_error error;
    const void *info = pb_decode(&ps__error_info__descriptor, encoded, &arena, &error);
    if (info != NULL) {
        json_name(w, "details");
        json_begin(w, '[');
        json_begin(w, '{');
        json_name(w, "@type");
        json_put_str(w, ERROR_INFO_TYPE);
        pb_put_members(w, info, 0);
        json_end(w, '}');
        json_end(w, ']');
    }
    arena_release(&arena);
}

static void put_error(struct reply *r, enum grpc_code code, struct span text, struct span info) {
    r->status = grpc_code_http_status(code);
    r->is_challenge = code == GRPC_UNAUTHENTICATED;
    struct json_writer w;
    json_writer_init(&w, r->body);
    json_begin(&w, '{');
    json_name(&w, "error");
    json_begin(&w, '{');
    json_name(&w, "code");
    json_put_u64(&w, r->status);
    json_name(&w, "message");
    json_put_string(&w, text);
    json_name(&w, "status");
    json_put_str(&w, grpc_code_name(code));
    if (info.n > 0)
        put_details(&w, info);
    json_end(&w, '}');
    json_end(&w, '}');
}

static bool write_response(struct rpc_call *c, const void *response) {
    struct rest_client *client = c->client;
    pb_to_json(response, client->json_flags, &client->body);
    connection_charge(client->connection, client->body.n);
    return true;
}

static void finish(struct rpc_call *c) {
    struct rest_client *client = c->client;
    struct buf empty, body = client->body; /* the answer may free the client */
    buf_init(&client->body, HTTP_REPLY_MAX);
    buf_init(&empty, HTTP_REPLY_MAX);
    struct reply r;
    reply_init(&r, &empty);
    r.body = &body;
    if (c->code != GRPC_OK)
        put_error(&r, c->code, buf_span(&c->text), buf_span(&c->info));
    forget_call(client);
    connection_set_later(client->connection, NULL);
    connection_answer(client->connection, &r);
    buf_release(&body);
}

static struct reply_account *delivery_account(struct rpc_call *c) {
    const struct rest_client *client = c->client;
    connection_begin_delivery(client->connection);
    return connection_account(client->connection);
}

static const struct rpc_transport transport = {
    .write = write_response, .finish = finish, .delivery_account = delivery_account};

/* -- requests -------------------------------------------------------------------------------- */

static void decode_body(struct decoding *d, size_t bytes_max) {
    struct buf plain;
    buf_init(&plain, SIZE_MAX);
    d->result = d->body.n > bytes_max ? ERR_TOO_LARGE
                : d->is_gzip          ? gzip_inflate(d->body, bytes_max, &plain)
                                      : OK;
    if (d->result == OK)
        d->request = pb_from_json(d->route.method->request, d->is_gzip ? buf_span(&plain) : d->body,
                                  0, &d->arena, &d->error);
    buf_release(&plain);
}

/* The parameters that all of Google's APIs accept, and that do not affect a call. */
static bool is_system_parameter(struct span name) {
    static const char *const names[] = {"alt", "fields", "key", "prettyPrint", "quotaUser"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (span_equal_str(name, names[i]))
            return true;
    }
    return name.n > 0 && name.p[0] == '$';
}

/* Both texts are percent-encoded. */
static bool set_field(struct rpc_call *c, void *request, struct span name, struct span value,
                      bool is_query) {
    static const char enum_numbers[] = "enum-encoding=int";
    struct rest_client *client = c->client;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_reserve(&text, 0);
    bool ok = percent_decode(name, is_query, &text);
    size_t name_bytes = text.n;
    ok = ok && percent_decode(value, is_query, &text);
    name = span_of(text.p, name_bytes);
    value = span_of(text.p + name_bytes, text.n - name_bytes);
    struct pb_error error = {"the URL has a malformed percent-escape"};
    if (ok && !is_system_parameter(name))
        ok = pb_set_field(request, name, value, &c->arena, &error);
    else if (memmem(value.p, value.n, enum_numbers, sizeof enum_numbers - 1) != NULL)
        client->json_flags = PB_JSON_ENUM_NUMBERS;
    buf_release(&text);
    return ok || rpc_fail(&c->rpc, GRPC_INVALID_ARGUMENT, "%s", error.text);
}

/* The query overrides the body, and the path overrides both. */
static bool set_url_fields(struct rpc_call *c, const struct decoding *d) {
    struct span query = d->query, name, value;
    while (query_next(&query, &name, &value)) {
        if (name.n > 0 && !set_field(c, d->request, name, value, true))
            return false;
    }
    return set_field(c, d->request, d->route.field, d->route.name, false);
}

/* The call takes over the arena. */
static void dispatch(struct rpc_call *c, const struct decoding *d) {
    c->arena = d->arena;
    if (d->result == ERR_TOO_LARGE)
        rpc_fail(&c->rpc, GRPC_INVALID_ARGUMENT, "the request exceeds the limit of %zu bytes",
                 d->bytes_max);
    else if (d->request == NULL)
        rpc_fail(&c->rpc, GRPC_INVALID_ARGUMENT, "%s",
                 d->result == OK ? d->error.text : "the request is not valid gzip");
    if (d->request != NULL && set_url_fields(c, d))
        rpc_call_dispatch(c, d->request);
    else
        arena_release(&c->arena);
}

static void await_call(struct rest_client *client) {
    client->later.ends_with_peer =
        !client->call->is_ended && !client->call->is_postponed && client->decoding == NULL;
    connection_set_later(client->connection, &client->later);
}

static void decode_aside(struct loop_aside *a) {
    struct decoding *d = (struct decoding *)a;
    decode_body(d, d->bytes_max);
}

static void on_decoded(struct loop_aside *a) {
    struct decoding *d = (struct decoding *)a;
    struct rest_client *client = d->client;
    if (client != NULL)
        client->decoding = NULL;
    if (client != NULL && !client->call->is_ended) {
        dispatch(client->call, d);
        await_call(client);
    } else {
        arena_release(&d->arena);
    }
    if (d->copy == NULL)
        kept_request_release(&d->kept);
    free(d->copy);
    free(d);
}

static void decode_in_background(struct rest_client *client, const struct request *r,
                                 const struct decoding *input) {
    struct decoding *d = client->decoding = mem_alloc(sizeof *d);
    *d = *input;
    d->aside = (struct loop_aside){.work = decode_aside, .done = on_decoded};
    d->client = client;
    if (!connection_keep(client->connection, r, &d->kept)) {
        struct span parts[] = {d->body, d->query, d->route.name};
        d->copy = spans_keep(parts, sizeof parts / sizeof parts[0]);
        d->body = parts[0];
        d->query = parts[1];
        d->route.name = parts[2];
    }
    loop_aside(client->server->service->loop, &d->aside);
}

static void decode_request(struct rpc_call *c, const struct request *r,
                           const struct rest_route *route) {
    struct decoding d = {.route = *route,
                         .query = r->query,
                         .body = r->body,
                         .is_gzip = span_equal_str(request_header(r, "Content-Encoding"), "gzip") &&
                                    r->body.n > 0,
                         .bytes_max = MIN(c->rpc.service->limits.body_bytes_max, GRPC_MESSAGE_MAX)};
    decode_body(&d, MIN(d.bytes_max, LIMIT_BODY_AT_ONCE));
    if (d.result == ERR_TOO_LARGE && d.bytes_max > LIMIT_BODY_AT_ONCE)
        decode_in_background(c->client, r, &d);
    else
        dispatch(c, &d);
}

static bool find_route(const struct request *r, struct rest_route *ret_route) {
    const size_t n = sizeof REST_PREFIX - 1;
    /* Java's HTTP client cannot send PATCH. */
    bool is_patch = r->method == METHOD_POST &&
                    span_equal_str(request_header(r, "X-HTTP-Method-Override"), "PATCH");
    return route_rest(method_name(is_patch ? METHOD_PATCH : r->method),
                      span_of(r->path.p + n, r->path.n - n), ret_route);
}

static void run(struct rpc_call *c, const struct request *r, const struct rest_route *route) {
    const char *reason = route->method == NULL ? route_unimplemented(r->path) : NULL;
    if (reason != NULL) {
        rpc_fail(&c->rpc, GRPC_UNIMPLEMENTED, "%s", reason);
    } else if (route->method == NULL) {
        rpc_fail(&c->rpc, GRPC_NOT_FOUND, "the Pub/Sub API has no method for %s %.*s",
                 method_name(r->method), RPC_SPAN(r->path));
    } else {
        decode_request(c, r, route);
    }
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    (void)reply;
    struct rest_client *client = user;
    struct rest_route route;
    if (!find_route(r, &route))
        route.method = NULL;
    struct rpc_call *c = rpc_call_new(client->server, &transport, client, route.method,
                                      connection_peer(client->connection));
    c->rpc.is_rest = true;
    client->call = c;
    client->json_flags = 0;
    if (rpc_call_admit(c, r))
        run(c, r, &route);
    await_call(client);
    return OUTCOME_LATER;
}

/* -- the HTTP handler ------------------------------------------------------------------------ */

static void on_client_gone(struct later *l) {
    struct rest_client *client = (struct rest_client *)l;
    rpc_call_abandon(client->call);
    forget_call(client);
}

static void *opened(void *self, struct connection *k) {
    struct rest_client *client = mem_alloc(sizeof *client);
    client->later.closed = on_client_gone;
    client->server = self;
    client->connection = k;
    buf_init(&client->body, HTTP_REPLY_MAX);
    return client;
}

static void closed(void *user) {
    struct rest_client *client = user;
    buf_release(&client->body);
    free(client);
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    const struct rest_client *client = user;
    struct principal principal;
    const char *text;
    enum grpc_code code = rpc_authenticate(client->server->service, r, &principal, &text);
    if (code != GRPC_OK)
        put_error(reply, code, span_str(text), span_of(NULL, 0));
    return code == GRPC_OK;
}

/* rpc_server_reauthorize ends the calls of both transports. */
static bool is_still_authorized(void *user, struct reply *reply) {
    (void)user;
    (void)reply;
    return true;
}

static bool is_from_consumer(const struct request *r) {
    struct rest_route route;
    return find_route(r, &route) && route.method->action == ACTION_CONSUME;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)k;
    (void)title;
    enum grpc_code code = status == 503   ? GRPC_UNAVAILABLE
                          : status == 408 ? GRPC_DEADLINE_EXCEEDED
                                          : GRPC_INVALID_ARGUMENT;
    put_error(reply, code, span_str(detail), span_of(NULL, 0));
}

static int64_t now(void *self) {
    return service_now(((struct rpc_server *)self)->service);
}

static bool is_its(const struct request *r) {
    static const char prefix[] = REST_PREFIX "projects/";
    return r->path.n >= sizeof prefix - 1 && memcmp(r->path.p, prefix, sizeof prefix - 1) == 0;
}

void rest_register(struct rpc_server *s) {
    static const struct http_handler handler = {
        .opened = opened,
        .closed = closed,
        .admits = admits,
        .is_still_authorized = is_still_authorized,
        .is_from_consumer = is_from_consumer,
        .handle = handle,
        .refuse = refuse,
        .now = now,
    };
    const struct http_guest guest = {.handler = &handler, .self = s, .is_its = is_its};
    http_server_share(s->service->http, &guest);
}
