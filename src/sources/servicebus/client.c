#include "sources/servicebus/client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/number.h"
#include "outbound/answer.h"
#include "sources/bearer.h"
#include "wire/amqp1/message.h"
#include "wire/amqp1/sas.h"
#include "wire/amqp1/writer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define HOST_SIZE 256
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define WAIT_PHRASE "Please wait "
#define REPLY_ADDRESS "nixie-cbs"

enum {
    TLS_PORT = 5671,
    PLAIN_PORT = 5672,
    REPLY_TIMEOUT_MS = 30000,
    IDLE_TIMEOUT_MS = 60000,
    STEP_MS = 100,
    RENEWAL_MS_MAX = 5 * 60000, /* the service closes a $cbs link that is idle for ten minutes */
    TOKEN_REPLY_BYTES_MAX = 64 * 1024,
    REPLY_CREDIT = 256,
};

struct endpoint {
    char host[HOST_SIZE];
    unsigned port;
    bool uses_tls;
    char url[HOST_SIZE + 16]; /* amqp[s]://HOST:PORT */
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
    struct bus_node cbs;
    char container_id[48];
    uint64_t serial; /* of links and requests */

    struct bus_link *awaiting_tokens;

    const struct bus_node *asked; /* by the request without a reply yet, or NULL */
    uint64_t request;
    struct buf reply;
};

static bool start_link(struct bus_client *c, struct bus_link *l);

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
    snprintf(ret->url, sizeof ret->url, "%s://%.*s:%u", ret->uses_tls ? "amqps" : "amqp", (int)n,
             host, (uint16_t)port);
    return is_port_valid && port > 0 && strlen(end) <= 1;
}

bool bus_client_check(struct source_context *context) {
    struct endpoint endpoint;
    if (!read_endpoint(context->config, &endpoint))
        return source_fail(context, "the URL must be servicebus://HOST[:PORT], without an entity");
    const struct credential_provider *provider = context->config->credentials;
    return transport_check(context, endpoint.uses_tls) &&
           (provider == NULL || credential_provider_allows(provider, endpoint.url, context->error));
}

struct span bus_service_host(const struct source_config *config) {
    struct endpoint endpoint;
    const char *host = strstr(config->url, "://") + 3;
    size_t n = strspn(host, HOST_CHARACTERS);
    bool is_service = read_endpoint(config, &endpoint) && endpoint.uses_tls && host[n] != ':';
    return span_of(host, is_service ? n : 0);
}

/* -- errors ---------------------------------------------------------------------------------- */

static void copy_text(char *to, size_t size, struct span text) {
    text = span_cut_utf8(text.n > 0 ? text : span_str(""), size - 1);
    snprintf(to, size, "%.*s", (int)text.n, (const char *)text.p);
}

/* Service Bus states the wait only in its text: "Please wait 2 seconds and try again." */
static int64_t read_wait_ms(const char *text) {
    const char *phrase = strstr(text, WAIT_PHRASE);
    return phrase != NULL ? 1000 * answer_parse_retry_after_seconds(phrase + strlen(WAIT_PHRASE),
                                                                    clock_now_ms())
                          : 0;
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
    e.is_missing = strcmp(condition, "amqp:not-found") == 0;
    e.is_over_limit = strcmp(condition, "com.microsoft:server-busy") == 0 ||
                      strcmp(condition, "amqp:resource-limit-exceeded") == 0;
    e.wait_ms = read_wait_ms(description);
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

/* `fields` are the names of the status code and of its description, which differ between nodes. */
static int64_t read_status(const struct amqp1_message *m, const char *const fields[static 2],
                           const char *refusal, struct bus_error *ret_error) {
    const struct amqp1_value code = amqp1_map_get(&m->application_properties, fields[0]),
                             text = amqp1_map_get(&m->application_properties, fields[1]);
    char description[SOURCE_TEXT_MAX / 2];
    int64_t status;
    if (!amqp1_integer(&code, &status))
        status = 0;
    copy_text(description, sizeof description, amqp1_text(&text));
    ret_error->is_permanent = ret_error->is_missing = status == 404;
    snprintf(ret_error->text, sizeof ret_error->text, "%s (status %" PRId64 "): %s",
             status == 404 ? "the entity does not exist" : refusal, status, description);
    ret_error->wait_ms = read_wait_ms(description);
    return status;
}

/* A refusal closes the link. An invalid token is not a permanent error, because the secret can change. */
static void read_token_reply(struct bus_client *c, uint64_t request,
                             const struct amqp1_message *m) {
    struct bus_link **at = &c->awaiting_tokens;
    while (*at != NULL && (*at)->token_request != request)
        at = &(*at)->next;
    struct bus_link *l = *at;
    if (l == NULL)
        return;
    *at = l->next;
    l->token_request = 0;
    struct bus_error error;
    int64_t status = read_status(m, (const char *const[]){"status-code", "status-description"},
                                 "the token was refused", &error);
    if (status == 401)
        source_bearer_refused(c->context->config->credentials, c->credentials.generation);
    if (status != 200 && status != 202) {
        bus_detach(l);
        l->error = error;
    } else if (l->is_opening) {
        c->is_broken |= !start_link(c, l);
    }
}

static void read_reply(struct bus_client *c, const struct bus_link *l, struct span encoded) {
    struct amqp1_message m;
    if (!amqp1_message_read(encoded, &m))
        return;
    uint64_t request = amqp1_list_field(&m.properties, AMQP1_CORRELATION_ID).number;
    if (l == &c->cbs.replies) {
        read_token_reply(c, request, &m);
    } else if (c->asked != NULL && request == c->request) {
        buf_add_span(&c->reply, encoded);
        c->asked = NULL;
    }
}

static void on_message(struct amqp1_link *amqp, const struct amqp1_delivery *d) {
    struct bus_client *c = amqp->session->connection->user;
    struct bus_link *l = amqp->user;
    if (l->is_node) {
        if (!d->is_settled)
            amqp1_settle(amqp, d->id, &(struct amqp1_state){.outcome = AMQP1_ACCEPTED});
        read_reply(c, l, d->message);
    } else if (c->handlers.message != NULL) {
        c->handlers.message(c->handlers.owner, l, d);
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
    if (l == &c->cbs.requests || l == &c->cbs.replies)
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
           source_fail(
               c->context, "the broker closed the link to $cbs: %.400s",
               (c->cbs.requests.amqp == NULL ? &c->cbs.requests : &c->cbs.replies)->error.text);
}

bool bus_step(struct bus_client *c, int wait_ms, bool *ret_is_idle) {
    struct span rest = span_of(c->in.p + c->handled, c->in.n - c->handled);
    *ret_is_idle = false;
    if (amqp1_receive(&c->amqp, &rest)) {
        c->handled = c->in.n - rest.n;
        return !c->is_broken && check_open(c);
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

/* -- requests and tokens --------------------------------------------------------------------- */

static void put_entry(struct buf *out, const char *name, struct span value) {
    amqp1_put_string(out, span_str(name));
    amqp1_put_string(out, value);
}

/* Returns the mark of the open application properties. */
static size_t begin_request(uint64_t id, struct span reply_to, const char *operation,
                            struct buf *out) {
    amqp1_put_descriptor(out, AMQP1_PROPERTIES);
    size_t mark = amqp1_begin_list(out);
    amqp1_put_ulong(out, id);
    for (unsigned i = AMQP1_MESSAGE_ID + 1; i < AMQP1_REPLY_TO; i++)
        amqp1_put_null(out);
    amqp1_put_string(out, reply_to);
    amqp1_end(out, mark);
    amqp1_put_descriptor(out, AMQP1_APPLICATION_PROPERTIES);
    mark = amqp1_begin_map(out);
    put_entry(out, "operation", span_str(operation));
    return mark;
}

static void send_request(const struct bus_node *node, uint64_t id, struct span request) {
    amqp1_grant(node->replies.amqp, REPLY_CREDIT, false);
    amqp1_send(node->requests.amqp, &(struct amqp1_delivery){.is_settled = true,
                                                             .tag = span_of(&id, sizeof id),
                                                             .message = request});
}

static bool is_node_open(const struct bus_node *node) {
    return node->requests.is_attached && node->replies.is_attached;
}

static bool can_request(const void *node) {
    return is_node_open(node) && amqp1_room(((const struct bus_node *)node)->requests.amqp) > 0;
}

static bool put_token(struct bus_client *c, struct bus_link *l) {
    if (!bus_credentials_update(c->context, c->endpoint.url, &c->credentials))
        return false;
    l->renew_at = clock_awake_ms() + MIN(c->credentials.lifetime_ms / 4, RENEWAL_MS_MAX);
    if (c->credentials.secret.n == 0)
        return !l->is_opening || start_link(c, l);
    if (!bus_wait(c, can_request, &c->cbs))
        return false;
    char audience[HOST_SIZE + BUS_PATH_SIZE + 8];
    struct buf token = {.max = SIZE_MAX}, request = {.max = SIZE_MAX};
    struct sas_token sas;
    snprintf(audience, sizeof audience, "sb://%s/%s", c->endpoint.host, l->path);
    bus_token_write(&c->credentials, span_str(audience), clock_now_ms(), &token);
    l->token_request = ++c->serial;
    l->next = c->awaiting_tokens;
    c->awaiting_tokens = l;
    size_t mark = begin_request(l->token_request, span_str(REPLY_ADDRESS), "put-token", &request);
    bool is_signature = sas_token_read(buf_span(&token), &sas);
    put_entry(&request, "type", span_str(is_signature ? "servicebus.windows.net:sastoken" : "jwt"));
    put_entry(&request, "name", span_str(audience));
    amqp1_end(&request, mark);
    amqp1_put_descriptor(&request, AMQP1_VALUE);
    amqp1_put_string(&request, buf_span(&token));
    send_request(&c->cbs, l->token_request, buf_span(&request));
    buf_release(&token);
    buf_release(&request);
    return true;
}

bool bus_renew(struct bus_client *c, struct bus_link *l) {
    return !l->is_attached || clock_awake_ms() < l->renew_at ||
           (put_token(c, l) && bus_attach_wait(c, l));
}

/* -- links ----------------------------------------------------------------------------------- */

static bool start_link(struct bus_client *c, struct bus_link *l) {
    char name[sizeof c->container_id + 24];
    snprintf(name, sizeof name, "%s-%" PRIu64, c->container_id, ++c->serial);
    bool is_cbs = l == &c->cbs.requests || l == &c->cbs.replies,
         is_sender = l->role == AMQP1_SENDER;
    const struct span remote = span_str(l->path), local = span_str(is_cbs ? REPLY_ADDRESS : name);
    const struct amqp1_attach attach = {
        .name = span_str(name),
        .role = l->role,
        .send_mode = l->is_node ? AMQP1_SEND_MIXED : AMQP1_SEND_UNSETTLED,
        .receive_mode = l->is_node || is_sender ? AMQP1_RECEIVE_FIRST : AMQP1_RECEIVE_SECOND,
        .source = {.kind = AMQP1_SOURCE, .address = is_sender ? local : remote},
        .target = {.kind = AMQP1_TARGET, .address = is_sender ? remote : local},
        .message_bytes_max = is_cbs ? TOKEN_REPLY_BYTES_MAX : 0};
    l->is_opening = false;
    l->amqp = c->session != NULL ? amqp1_attach(c->session, &attach, l) : NULL;
    return l->amqp != NULL || source_fail(c->context, "the broker allows no more links");
}

static bool is_answered(const void *link) {
    const struct bus_link *l = link;
    return l->token_request == 0 && (l->is_attached || l->amqp == NULL);
}

bool bus_attach_start(struct bus_client *c, struct bus_link *l, enum amqp1_role role,
                      struct span path) {
    bus_detach(l);
    copy_text(l->path, sizeof l->path, path);
    l->role = role;
    l->is_opening = true;
    return put_token(c, l);
}

bool bus_attach_wait(struct bus_client *c, struct bus_link *l) {
    return bus_wait(c, is_answered, l);
}

bool bus_attach(struct bus_client *c, struct bus_link *l, enum amqp1_role role, struct span path) {
    return bus_attach_start(c, l, role, path) && bus_attach_wait(c, l);
}

void bus_detach(struct bus_link *l) {
    if (l->amqp != NULL)
        amqp1_detach(l->amqp, NULL);
    l->amqp = NULL;
    l->is_attached = l->is_opening = false;
}

/* -- management nodes ------------------------------------------------------------------------ */

static bool open_node(struct bus_client *c, struct bus_node *node, const char *entity) {
    char path[BUS_PATH_SIZE];
    snprintf(path, sizeof path, "%s/$management", entity);
    if (is_node_open(node) && strcmp(node->requests.path, path) == 0)
        return bus_renew(c, &node->requests);
    node->requests.is_node = node->replies.is_node = true;
    return bus_attach_start(c, &node->requests, AMQP1_SENDER, span_str(path)) &&
           bus_attach_start(c, &node->replies, AMQP1_RECEIVER, span_str(path)) &&
           bus_attach_wait(c, &node->requests) && bus_attach_wait(c, &node->replies);
}

static bool is_ready_or_closed(const void *node) {
    return can_request(node) || !is_node_open(node);
}

static bool is_replied_or_closed(const void *client) {
    const struct bus_client *c = client;
    return c->asked == NULL || !is_node_open(c->asked);
}

bool bus_request(struct bus_client *c, struct bus_node *node, const char *entity,
                 const char *operation, struct span arguments, struct bus_reply *ret) {
    buf_release(&c->reply);
    if (!open_node(c, node, entity) || !bus_wait(c, is_ready_or_closed, node))
        return false;
    if (is_node_open(node)) {
        struct buf request = {.max = SIZE_MAX};
        c->request = ++c->serial;
        c->asked = node;
        amqp1_end(&request,
                  begin_request(c->request, node->replies.amqp->name, operation, &request));
        amqp1_put_descriptor(&request, AMQP1_VALUE);
        buf_add_span(&request, arguments);
        send_request(node, c->request, buf_span(&request));
        buf_release(&request);
    }
    bool ok = bus_wait(c, is_replied_or_closed, c);
    c->asked = NULL;
    *ret = (struct bus_reply){.error = node->requests.is_attached ? node->replies.error
                                                                  : node->requests.error};
    struct amqp1_message m;
    if (c->reply.n > 0 && amqp1_message_read(buf_span(&c->reply), &m)) {
        int64_t status = read_status(&m, (const char *const[]){"statusCode", "statusDescription"},
                                     "the request was refused", &ret->error);
        ret->is_success = status == 200 || status == 204;
        ret->error.is_permanent |= status == 400 || status == 401;
        ret->body = m.body;
    }
    return ok;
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
    c->cbs.requests = (struct bus_link){.path = "$cbs", .role = AMQP1_SENDER, .is_node = true};
    c->cbs.replies = (struct bus_link){.path = "$cbs", .role = AMQP1_RECEIVER, .is_node = true};
    return start_link(c, &c->cbs.requests) && start_link(c, &c->cbs.replies) &&
           bus_wait(c, can_request, &c->cbs);
}

struct bus_client *bus_client_open(struct source_context *context, struct bus_handlers handlers) {
    struct bus_client *c = mem_alloc(sizeof *c);
    c->context = context;
    c->handlers = handlers;
    buf_init(&c->in, SIZE_MAX);
    buf_init(&c->reply, SIZE_MAX);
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
    buf_release(&c->reply);
    free(c);
}
