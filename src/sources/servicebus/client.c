#include "sources/servicebus/client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "wire/amqp1/message.h"
#include "wire/amqp1/sas.h"
#include "wire/amqp1/writer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define HOST_SIZE 256
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define REPLY_ADDRESS "nixie-cbs"

enum {
    TLS_PORT = 5671,
    PLAIN_PORT = 5672,
    REPLY_TIMEOUT_MS = 30000,
    IDLE_TIMEOUT_MS = 60000,
    STEP_MS = 100,
    RENEWAL_MS_MAX = 5 * 60000, /* the service closes a $cbs link that is idle for ten minutes */
    REPLY_BYTES_MAX = 64 * 1024,
};

struct endpoint {
    char host[HOST_SIZE];
    unsigned port;
    bool uses_tls;
};

struct bus_client {
    struct source_context *context;
    struct bus_handlers handlers;
    struct endpoint endpoint;
    struct bus_credentials credentials;
    struct source_stream *stream;
    struct buf in;
    size_t handled; /* bytes of `in` */
    int64_t tick_at;
    bool is_broken;

    struct amqp1_connection amqp;
    struct amqp1_session *session; /* valid while the $cbs links are open */
    struct bus_link requests, replies;
    char container_id[48];
    uint64_t serial; /* of links and requests */

    uint64_t awaited; /* the request without a reply yet, or 0 */
    int64_t status;
    char description[SOURCE_TEXT_MAX / 2];
};

/* -- the endpoint ---------------------------------------------------------------------------- */

static bool read_endpoint(const struct source_config *config, struct endpoint *ret) {
    const char *host = strstr(config->url, "://") + 3, *tls = source_option(config, "tls");
    size_t n = host[0] == '[' ? 1 + strspn(host + 1, "0123456789abcdefABCDEF:.")
                              : strspn(host, HOST_CHARACTERS);
    if (n == 0 || (host[0] == '[' && host[n++] != ']') || n >= sizeof ret->host)
        return false;
    snprintf(ret->host, sizeof ret->host, "%.*s", (int)n, host);
    ret->uses_tls = tls == NULL || strcmp(tls, "off") != 0;
    uint64_t port = ret->uses_tls ? TLS_PORT : PLAIN_PORT;
    const char *rest = host + n, *end = rest + strcspn(rest, "/");
    bool is_port_valid =
        rest == end || (rest[0] == ':' && number_parse(span_of(rest + 1, (size_t)(end - rest - 1)),
                                                       UINT16_MAX, &port));
    ret->port = (unsigned)port;
    return is_port_valid && port > 0 && strlen(end) <= 1;
}

bool bus_client_check(struct source_context *context) {
    struct endpoint endpoint;
    if (!read_endpoint(context->config, &endpoint))
        return source_fail(context, "the URL must be servicebus://HOST[:PORT], without an entity");
    return transport_check(context, endpoint.uses_tls);
}

/* -- errors ---------------------------------------------------------------------------------- */

static void copy_text(char *to, size_t size, struct span text) {
    text = span_cut_utf8(text.n > 0 ? text : span_str(""), size - 1);
    snprintf(to, size, "%.*s", (int)text.n, (const char *)text.p);
}

struct bus_error bus_error_of(const struct amqp1_error *error) {
    static const char *const permanent[] = {
        "amqp:not-found",
        "amqp:not-allowed",
        "amqp:unauthorized-access",
        "amqp:decode-error",
        "amqp:invalid-field",
        "amqp:link:message-size-exceeded",
        "com.microsoft:argument-error",
        "com.microsoft:argument-out-of-range",
        "com.microsoft:entity-disabled",
    };
    struct bus_error e = {.text = "the broker gave no reason"};
    char condition[64], description[SOURCE_TEXT_MAX - sizeof condition - 2];
    copy_text(condition, sizeof condition, error->condition);
    copy_text(description, sizeof description, error->description);
    if (condition[0] != '\0')
        snprintf(e.text, sizeof e.text, "%s: %s", condition, description);
    for (size_t i = 0; i < sizeof permanent / sizeof permanent[0]; i++)
        e.is_permanent |= strcmp(condition, permanent[i]) == 0;
    return e;
}

bool bus_fail_link(struct source_context *context, const struct bus_link *l,
                   const struct bus_error *error) {
    return source_fail(context, "%.200s: %.300s", l->path, error->text);
}

/* -- hooks ----------------------------------------------------------------------------------- */

static void on_opened(struct amqp1_connection *amqp, const struct amqp1_open *peer) {
    (void)amqp, (void)peer;
}

static void on_attached(struct amqp1_link *amqp, const struct amqp1_attach *peer) {
    struct bus_link *l = amqp->user;
    if (l == NULL) /* the broker initiated it */
        amqp1_detach(amqp, NULL);
    else
        l->is_attached = (amqp->role == AMQP1_SENDER ? peer->target : peer->source).kind != 0;
}

static void on_flow(struct amqp1_link *amqp) {
    (void)amqp;
}

static void read_reply(struct bus_client *c, struct span encoded) {
    struct amqp1_message m;
    if (!amqp1_message_read(encoded, &m) ||
        amqp1_list_field(&m.properties, AMQP1_CORRELATION_ID).number != c->awaited)
        return;
    const struct amqp1_value status = amqp1_map_get(&m.application_properties, "status-code"),
                             text = amqp1_map_get(&m.application_properties, "status-description");
    if (!amqp1_integer(&status, &c->status))
        c->status = 0;
    copy_text(c->description, sizeof c->description, amqp1_text(&text));
    c->awaited = 0;
}

static void on_message(struct amqp1_link *amqp, const struct amqp1_delivery *d) {
    struct bus_client *c = amqp->session->connection->user;
    if (amqp->user == &c->replies) {
        read_reply(c, d->message);
        if (!d->is_settled)
            amqp1_settle(amqp, d->id, &(struct amqp1_state){.outcome = AMQP1_ACCEPTED});
    } else if (c->handlers.message != NULL) {
        c->handlers.message(c->handlers.owner, amqp->user, d);
    }
}

static void on_outcome(struct amqp1_link *amqp, const struct amqp1_outcome *o) {
    const struct bus_client *c = amqp->session->connection->user;
    if (c->handlers.outcome != NULL)
        c->handlers.outcome(c->handlers.owner, o);
    if (!o->is_settled)
        amqp1_settle(amqp, o->id, o->state);
}

static void on_confirmed(struct amqp1_session *s, const struct amqp1_disposition *d) {
    const struct bus_client *c = s->connection->user;
    if (c->handlers.confirmed != NULL)
        c->handlers.confirmed(c->handlers.owner, &d->state);
}

static void on_detached(struct amqp1_link *amqp, const struct amqp1_error *error) {
    struct bus_client *c = amqp->session->connection->user;
    struct bus_link *l = amqp->user;
    l->amqp = NULL;
    l->is_attached = false;
    l->error = bus_error_of(error);
    if (l == &c->requests || l == &c->replies)
        c->session = NULL;
}

static const struct amqp1_hooks hooks = {.opened = on_opened,
                                         .attached = on_attached,
                                         .flow = on_flow,
                                         .message = on_message,
                                         .outcome = on_outcome,
                                         .confirmed = on_confirmed,
                                         .detached = on_detached};

/* -- input and output ------------------------------------------------------------------------ */

bool bus_flush(struct bus_client *c) {
    struct buf *out = amqp1_output(&c->amqp);
    c->is_broken = c->is_broken || !source_stream_write(c->stream, buf_span(out));
    buf_clear(out);
    return !c->is_broken;
}

static bool check_open(struct bus_client *c) {
    if (c->amqp.phase == AMQP1_CLOSED)
        return source_fail(c->context, "the connection was closed: %s: %s", c->amqp.condition,
                           c->amqp.description);
    return c->session != NULL || c->serial == 0 ||
           source_fail(c->context, "the broker closed the link to $cbs: %.400s",
                       (c->requests.amqp == NULL ? &c->requests : &c->replies)->error.text);
}

bool bus_step(struct bus_client *c, int wait_ms, bool *ret_is_idle) {
    struct span rest = span_of(c->in.p + c->handled, c->in.n - c->handled);
    *ret_is_idle = false;
    if (amqp1_receive(&c->amqp, &rest)) {
        c->handled = c->in.n - rest.n;
        return check_open(c);
    }
    buf_consume(&c->in, c->handled);
    c->handled = 0;
    if (!check_open(c) || !bus_flush(c))
        return false;
    c->is_broken = !source_stream_read(c->stream, wait_ms, &c->in);
    *ret_is_idle = c->in.n == rest.n;
    const int64_t now = clock_awake_ms();
    if (now >= c->tick_at) /* unhandled input shows that the broker is alive */
        c->tick_at = now + amqp1_tick(&c->amqp, now, !*ret_is_idle);
    return !c->is_broken && check_open(c);
}

bool bus_wait(struct bus_client *c, bool (*is_done)(const void *), const void *argument) {
    const int64_t deadline = clock_awake_ms() + REPLY_TIMEOUT_MS;
    while (!is_done(argument)) {
        bool is_idle;
        if (source_is_stopping(c->context))
            return source_fail(c->context, "the source is stopping");
        if (clock_awake_ms() > deadline)
            return source_fail(c->context, "the broker has not answered for %d seconds",
                               REPLY_TIMEOUT_MS / 1000);
        if (!bus_step(c, STEP_MS, &is_idle))
            return false;
    }
    return true;
}

/* -- tokens ---------------------------------------------------------------------------------- */

static void put_entry(struct buf *out, const char *name, struct span value) {
    amqp1_put_string(out, span_str(name));
    amqp1_put_string(out, value);
}

static void write_request(uint64_t id, struct span audience, struct span token, struct buf *out) {
    struct sas_token sas;
    amqp1_put_descriptor(out, AMQP1_PROPERTIES);
    size_t mark = amqp1_begin_list(out);
    amqp1_put_ulong(out, id);
    for (unsigned i = AMQP1_MESSAGE_ID + 1; i < AMQP1_REPLY_TO; i++)
        amqp1_put_null(out);
    amqp1_put_string(out, span_str(REPLY_ADDRESS));
    amqp1_end(out, mark);
    amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
    mark = amqp1_begin_map(out);
    put_entry(out, "operation", span_str("put-token"));
    put_entry(out, "type",
              span_str(sas_token_read(token, &sas) ? "servicebus.windows.net:sastoken" : "jwt"));
    put_entry(out, "name", audience);
    amqp1_end(out, mark);
    amqp1_put_descriptor(out, AMQP1_VALUE);
    amqp1_put_string(out, token);
}

static bool can_request(const void *client) {
    const struct bus_client *c = client;
    return c->replies.is_attached && c->requests.is_attached && amqp1_room(c->requests.amqp) > 0;
}

static bool has_reply(const void *client) {
    return ((const struct bus_client *)client)->awaited == 0;
}

static void send_token(struct bus_client *c, const char *path) {
    char audience[HOST_SIZE + BUS_PATH_SIZE + 8];
    struct buf token, request;
    buf_init(&token, SIZE_MAX);
    buf_init(&request, SIZE_MAX);
    snprintf(audience, sizeof audience, "sb://%s/%s", c->endpoint.host, path);
    bus_token_write(&c->credentials, span_str(audience), clock_now_ms(), &token);
    c->awaited = ++c->serial;
    write_request(c->awaited, span_str(audience), buf_span(&token), &request);
    amqp1_grant(c->replies.amqp, 1, false);
    amqp1_send(c->requests.amqp,
               &(struct amqp1_delivery){.is_settled = true,
                                        .tag = span_of(&c->awaited, sizeof c->awaited),
                                        .message = buf_span(&request)});
    buf_release(&token);
    buf_release(&request);
}

/* A refusal closes the link. An invalid token is not a permanent error, because the secret can change. */
static bool put_token(struct bus_client *c, struct bus_link *l, bool *ret_is_accepted) {
    l->renew_at = clock_awake_ms() + MIN(c->credentials.lifetime_ms / 4, RENEWAL_MS_MAX);
    *ret_is_accepted = true;
    if (c->credentials.secret.n == 0)
        return true;
    if (!bus_wait(c, can_request, c))
        return false;
    send_token(c, l->path);
    if (!bus_wait(c, has_reply, c))
        return false;
    *ret_is_accepted = c->status == 200 || c->status == 202;
    if (*ret_is_accepted)
        return true;
    bus_detach(l);
    l->error.is_permanent = c->status == 404;
    snprintf(l->error.text, sizeof l->error.text, "%s (status %" PRId64 "): %s",
             c->status == 404 ? "the entity does not exist" : "the token was refused", c->status,
             c->description);
    return true;
}

bool bus_renew(struct bus_client *c, struct bus_link *l) {
    bool is_accepted;
    return !l->is_attached || clock_awake_ms() < l->renew_at || put_token(c, l, &is_accepted);
}

/* -- links ----------------------------------------------------------------------------------- */

static bool start_link(struct bus_client *c, struct bus_link *l, enum amqp1_role role) {
    char name[sizeof c->container_id + 24];
    snprintf(name, sizeof name, "%s-%" PRIu64, c->container_id, ++c->serial);
    bool is_cbs = l == &c->requests || l == &c->replies, is_sender = role == AMQP1_SENDER;
    const struct span remote = span_str(is_cbs ? "$cbs" : l->path),
                      local = span_str(is_cbs ? REPLY_ADDRESS : name);
    const struct amqp1_attach attach = {
        .name = span_str(name),
        .role = role,
        .send_mode = is_cbs ? AMQP1_SEND_MIXED : AMQP1_SEND_UNSETTLED,
        .receive_mode = is_cbs || is_sender ? AMQP1_RECEIVE_FIRST : AMQP1_RECEIVE_SECOND,
        .source = {.kind = AMQP1_SOURCE, .address = is_sender ? local : remote},
        .target = {.kind = AMQP1_TARGET, .address = is_sender ? remote : local},
        .message_bytes_max = is_cbs ? REPLY_BYTES_MAX : 0};
    l->amqp = c->session != NULL ? amqp1_attach(c->session, &attach, l) : NULL;
    return l->amqp != NULL || source_fail(c->context, "the broker allows no more links");
}

static bool is_answered(const void *link) {
    const struct bus_link *l = link;
    return l->is_attached || l->amqp == NULL;
}

bool bus_attach(struct bus_client *c, struct bus_link *l, enum amqp1_role role, struct span path) {
    bool is_accepted;
    bus_detach(l);
    copy_text(l->path, sizeof l->path, path);
    return put_token(c, l, &is_accepted) &&
           (!is_accepted || (start_link(c, l, role) && bus_wait(c, is_answered, l)));
}

void bus_detach(struct bus_link *l) {
    if (l->amqp != NULL)
        amqp1_detach(l->amqp, NULL);
    l->amqp = NULL;
    l->is_attached = false;
}

/* -- the connection -------------------------------------------------------------------------- */

static bool is_opened(const void *client) {
    return ((const struct bus_client *)client)->amqp.phase == AMQP1_OPENED;
}

static bool start(struct bus_client *c) {
    char address[HOST_SIZE + 16];
    snprintf(address, sizeof address, "%s:%u", c->endpoint.host, c->endpoint.port);
    c->stream = source_stream_open(c->context, address, c->endpoint.uses_tls);
    if (c->stream == NULL || !bus_wait(c, is_opened, c))
        return false;
    c->tick_at = 0; /* the broker's idle timeout is known now */
    c->session = amqp1_begin(&c->amqp);
    return start_link(c, &c->requests, AMQP1_SENDER) &&
           start_link(c, &c->replies, AMQP1_RECEIVER) && bus_wait(c, can_request, c);
}

struct bus_client *bus_client_open(struct source_context *context, struct bus_handlers handlers) {
    struct bus_client *c = mem_alloc(sizeof *c);
    c->context = context;
    c->handlers = handlers;
    buf_init(&c->in, SIZE_MAX);
    (void)buf_reserve(&c->in, 0);
    (void)read_endpoint(context->config, &c->endpoint);
    snprintf(c->container_id, sizeof c->container_id, "nixie-%" PRIx64 "-%" PRIx64,
             (uint64_t)clock_now_ms(), (uint64_t)clock_monotonic_us());
    const struct amqp1_config config = {
        .hooks = &hooks,
        .is_client = true,
        .container_id = span_str(c->container_id),
        .idle_timeout_ms = IDLE_TIMEOUT_MS,
        .login = {.mechanism = span_str("ANONYMOUS"), .hostname = span_str(c->endpoint.host)}};
    amqp1_connection_init(&c->amqp, &config, c);
    if (bus_credentials_read(context, &c->credentials) && start(c))
        return c;
    bus_client_close(c);
    return NULL;
}

void bus_client_close(struct bus_client *c) {
    if (c == NULL)
        return;
    const struct source_context before = *c->context;
    amqp1_close(&c->amqp, NULL, NULL);
    if (c->stream != NULL && !bus_flush(c))
        memcpy(c->context->error, before.error, sizeof before.error);
    amqp1_connection_release(&c->amqp);
    source_stream_close(c->stream);
    bus_credentials_release(&c->credentials);
    buf_release(&c->in);
    free(c);
}
