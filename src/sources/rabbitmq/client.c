#include "sources/rabbitmq/client.h"

#include "base/be.h"
#include "base/clock.h"
#include "base/mem.h"
#include "sources/bearer.h"
#include "sources/stream.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define UPDATE_REASON "renewal"

enum {
    HEARTBEAT_SECONDS = 60,
    HEARTBEAT_INTERVAL_MS = 5000,
    CLOSE_WAIT_MS = 500,
    ALARM_WAIT_MS = 3600000,
    /* RabbitMQ exceeds the negotiated frame size when x-death enlarges a message's headers. */
    FRAME_BYTES_MAX = 16 * 1024 * 1024,
};

/* -- configuration --------------------------------------------------------------------------- */

bool rabbit_url_parse(struct source_context *context, struct rabbit_url *ret) {
    char *copy = mem_strdup(context->config->url);
    /* A token names its own user. */
    const bool has_user = context->config->credentials == NULL || strchr(copy, '@') != NULL;
    struct amqp_connection_info info;
    amqp_default_connection_info(&info);
    bool ok = amqp_parse_url(copy, &info) == AMQP_STATUS_OK &&
              strlen(info.host) <= RABBIT_NAME_MAX && strpbrk(info.host, ",/@?# ") == NULL &&
              strlen(info.user) <= RABBIT_NAME_MAX && strlen(info.vhost) <= RABBIT_NAME_MAX;
    if (ok) {
        snprintf(ret->address, sizeof ret->address,
                 strchr(info.host, ':') != NULL ? "[%s]:%d" : "%s:%d", info.host, info.port);
        snprintf(ret->user, sizeof ret->user, "%s", has_user ? info.user : "");
        snprintf(ret->vhost, sizeof ret->vhost, "%s", info.vhost[0] != '\0' ? info.vhost : "/");
        ret->uses_tls = info.ssl;
    } else {
        source_fail(context, "the URL must be amqp[s]://[USER@]HOST[:PORT][/VHOST]");
    }
    free(copy);
    return ok;
}

bool rabbit_password(struct source_context *context, struct buf *out) {
    if (source_option(context->config, "password") == NULL)
        buf_add_str(out, "guest");
    return source_secret(context, "password", out);
}

/* -- frames ---------------------------------------------------------------------------------- */

/* Writes a token that the broker does not have yet, and releases it. */
static void update_secret(struct rabbit_client *c, struct credential *credential) {
    if (credential->generation != c->generation) {
        const size_t mark = frame_begin(&c->out, FRAME_METHOD, 0);
        be_add32(&c->out, METHOD_UPDATE_SECRET);
        be_add32(&c->out, (uint32_t)strlen(credential->token));
        buf_add_str(&c->out, credential->token);
        buf_add_byte(&c->out, (uint8_t)strlen(UPDATE_REASON));
        buf_add_str(&c->out, UPDATE_REASON);
        frame_end(&c->out, mark);
    }
    c->generation = credential->generation;
    credential_release(credential);
}

bool rabbit_require_token(struct rabbit_client *c) {
    struct credential credential;
    if (c->context->config->credentials == NULL)
        return true;
    if (!source_bearer_token(c->context, c->context->config->url, &credential))
        return false;
    update_secret(c, &credential);
    return true;
}

/* An outage of the issuer must not delay acknowledgements, so this neither waits nor fails. */
static void offer_token(struct rabbit_client *c) {
    struct credential_provider *provider = c->context->config->credentials;
    struct credential credential;
    char ignored[CREDENTIAL_ERROR_MAX];
    if (provider != NULL && credential_generation(provider) != c->generation &&
        credential_latest(provider, c->context->config->url, &credential, ignored))
        update_secret(c, &credential);
}

bool rabbit_flush(struct rabbit_client *c) {
    const int64_t now = clock_awake_ms();
    if (c->is_open)
        offer_token(c);
    if (c->has_heartbeats && c->is_open && now - c->written_at >= HEARTBEAT_INTERVAL_MS)
        frame_end(&c->out, frame_begin(&c->out, FRAME_HEARTBEAT, 0));
    if (c->out.n == 0)
        return true;
    c->written_at = now;
    bool ok = source_stream_write(c->stream, buf_span(&c->out));
    c->is_open = c->is_open && ok;
    buf_release(&c->out);
    return ok;
}

static bool read_frame(struct rabbit_client *c, int wait_ms, struct frame *ret) {
    for (;; wait_ms = 0) {
        const char *error;
        enum frame_result result = frame_read(span_of(c->in.p + c->in_used, c->in.n - c->in_used),
                                              FRAME_BYTES_MAX, ret, &error);
        if (result == FRAME_BAD)
            return source_fail(c->context,
                               "the reply is not AMQP 0-9-1 (%s); check the scheme and the port",
                               error);
        if (result == FRAME_WHOLE) {
            c->in_used += ret->bytes;
            return true;
        }
        buf_consume(&c->in, c->in_used);
        c->in_used = 0;
        size_t before = c->in.n;
        if (!source_stream_read(c->stream, wait_ms, &c->in))
            return false;
        if (c->in.n == before)
            break;
        c->silent_since = 0;
    }
    if (c->silent_since == 0)
        c->silent_since = clock_awake_ms();
    return c->is_blocked || clock_awake_ms() - c->silent_since < 2 * HEARTBEAT_SECONDS * 1000 ||
           source_fail(c->context, "the broker has stopped sending heartbeats");
}

static bool fail_with_reason(struct rabbit_client *c, uint16_t code, amqp_bytes_t text) {
    return source_fail(c->context, "%u %.*s", code, (int)text.len,
                       text.len > 0 ? (const char *)text.bytes : "");
}

bool rabbit_read(struct rabbit_client *c, int wait_ms, struct rabbit_event *ret) {
    *ret = (struct rabbit_event){0};
    if (!read_frame(c, wait_ms, &ret->frame))
        return false;
    if (ret->frame.type != FRAME_METHOD)
        return true;
    method_pool_clear(c->pool);
    if (method_read_from_server(c->pool, ret->frame.payload, &ret->method) != OK)
        return source_fail(c->context, "the broker sent an invalid method %u.%u",
                           METHOD_CLASS(ret->method.id), METHOD_NUMBER(ret->method.id));
    if (ret->method.id == AMQP_CONNECTION_CLOSE_METHOD) {
        const amqp_connection_close_t *close = ret->method.decoded;
        c->is_open = false;
        if (close->reply_code == CODE_ACCESS_REFUSED)
            source_bearer_refused(c->context->config->credentials, c->generation);
        return fail_with_reason(c, close->reply_code, close->reply_text);
    }
    if (ret->method.id == AMQP_CONNECTION_BLOCKED_METHOD ||
        ret->method.id == AMQP_CONNECTION_UNBLOCKED_METHOD) {
        c->is_blocked = ret->method.id == AMQP_CONNECTION_BLOCKED_METHOD;
        if (c->is_blocked) {
            const amqp_bytes_t reason =
                ((const amqp_connection_blocked_t *)ret->method.decoded)->reason;
            snprintf(c->alarm, sizeof c->alarm, "%.*s", (int)reason.len,
                     reason.len > 0 ? (const char *)reason.bytes : "");
        }
        *ret = (struct rabbit_event){.frame.type = FRAME_HEARTBEAT};
    }
    if (ret->method.id == METHOD_UPDATE_SECRET_OK)
        *ret = (struct rabbit_event){.frame.type = FRAME_HEARTBEAT};
    if (ret->method.id == AMQP_CHANNEL_CLOSE_METHOD) {
        const amqp_channel_close_t *close = ret->method.decoded;
        fail_with_reason(c, close->reply_code, close->reply_text);
        method_write(&c->out, ret->frame.channel, AMQP_CHANNEL_CLOSE_OK_METHOD,
                     &(amqp_channel_close_ok_t){0});
    }
    return true;
}

bool rabbit_await(struct rabbit_client *c, struct rabbit_event *ret) {
    const int64_t began_at = clock_awake_ms();
    int64_t deadline = began_at + RABBIT_TIMEOUT_MS;
    while (rabbit_flush(c) && rabbit_read(c, 1000, ret)) {
        if (ret->frame.type != 0 && ret->frame.type != FRAME_HEARTBEAT)
            return true;
        const int64_t now = clock_awake_ms();
        if (c->is_blocked && c->outwaits_alarm && now - began_at < ALARM_WAIT_MS)
            deadline = now + RABBIT_TIMEOUT_MS;
        if (now < deadline && !source_is_stopping(c->context))
            continue;
        if (c->is_blocked)
            return source_fail(c->context,
                               "the broker blocks publishers because of a memory or disk alarm: %s",
                               c->alarm);
        return source_fail(c->context, "the broker did not reply within %d seconds",
                           RABBIT_TIMEOUT_MS / 1000);
    }
    return false;
}

static bool check_method(struct rabbit_client *c, const struct rabbit_event *e, uint32_t id) {
    if (e->method.id != id && e->method.id != AMQP_CHANNEL_CLOSE_METHOD)
        source_fail(c->context, "expected %s from the broker", amqp_method_name(id));
    return e->method.id == id;
}

/* Returns the method's arguments. */
static const void *expect(struct rabbit_client *c, uint32_t id) {
    struct rabbit_event e;
    return rabbit_await(c, &e) && check_method(c, &e, id) ? e.method.decoded : NULL;
}

bool rabbit_call(struct rabbit_client *c, uint16_t channel, uint32_t id, void *arguments) {
    method_write(&c->out, channel, id, arguments);
    return expect(c, id + 1) != NULL; /* every "-ok" follows its request in the numbering */
}

/* -- the connection -------------------------------------------------------------------------- */

static amqp_table_t client_properties(struct rabbit_client *c) {
    struct buf text;
    struct json_writer w;
    buf_init(&text, SIZE_MAX);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    json_name(&w, "product");
    json_put_str(&w, "Nixie");
    json_name(&w, "connection_name");
    json_put_str(&w, c->context->config->name);
    json_name(&w, "capabilities");
    json_put_raw(&w,
                 span_str("{\"consumer_cancel_notify\":true,\"authentication_failure_close\":true,"
                          "\"connection.blocked\":true}"));
    json_end(&w, '}');
    struct json_error error;
    struct json *json = json_parse(buf_span(&text), &error);
    assert(json != NULL);
    const amqp_table_t table = table_from_json(c->pool, json);
    json_free(json);
    buf_release(&text);
    return table;
}

static bool add_token(struct rabbit_client *c, struct buf *out) {
    struct credential credential;
    if (!source_bearer_token(c->context, c->context->config->url, &credential))
        return false;
    buf_add_str(out, credential.token);
    c->generation = credential.generation;
    credential_release(&credential);
    return true;
}

static bool authenticate(struct rabbit_client *c) {
    struct buf response;
    buf_init(&response, SIZE_MAX);
    buf_add_byte(&response, '\0');
    buf_add(&response, c->url.user, strlen(c->url.user) + 1);
    bool ok = c->context->config->credentials != NULL ? add_token(c, &response)
                                                      : rabbit_password(c->context, &response);
    if (ok)
        method_write(&c->out, 0, AMQP_CONNECTION_START_OK_METHOD,
                     &(amqp_connection_start_ok_t){.client_properties = client_properties(c),
                                                   .mechanism = method_str("PLAIN"),
                                                   .response = method_bytes(buf_span(&response)),
                                                   .locale = method_str("en_US")});
    buf_release(&response);
    return ok;
}

/* A broker closes the connection without a reply if the login exceeds its limit for the first frames. */
static const amqp_connection_tune_t *await_login(struct rabbit_client *c) {
    const size_t size = c->out.n;
    const amqp_connection_tune_t *tune = expect(c, AMQP_CONNECTION_TUNE_METHOD);
    if (tune == NULL && size > FRAME_MAX_LEAST &&
        !span_starts_with(span_str(c->context->error), "403 "))
        source_fail(c->context,
                    "%s. The login has %zu bytes; use a smaller token, or raise the broker's "
                    "initial_frame_max",
                    c->context->error, size);
    return tune;
}

static bool handshake(struct rabbit_client *c) {
    buf_add(&c->out, "AMQP\0\0\x09\x01", 8);
    if (expect(c, AMQP_CONNECTION_START_METHOD) == NULL || !authenticate(c))
        return false;
    const amqp_connection_tune_t *tune = await_login(c);
    if (tune == NULL)
        return false;
    c->channel_max = tune->channel_max != 0 ? tune->channel_max : UINT16_MAX;
    c->frame_max = tune->frame_max >= FRAME_MAX_LEAST ? tune->frame_max : FRAME_MAX_MOST;
    amqp_connection_tune_ok_t tune_ok = {.channel_max = c->channel_max,
                                         .frame_max = c->frame_max,
                                         .heartbeat = c->has_heartbeats ? HEARTBEAT_SECONDS : 0};
    method_write(&c->out, 0, AMQP_CONNECTION_TUNE_OK_METHOD, &tune_ok);
    amqp_connection_open_t open = {.virtual_host = method_str(c->url.vhost)};
    c->is_open = rabbit_call(c, 0, AMQP_CONNECTION_OPEN_METHOD, &open);
    return c->is_open;
}

struct rabbit_client *rabbit_connect(struct source_context *context, bool has_heartbeats) {
    struct rabbit_client *c = mem_alloc(sizeof *c);
    c->context = context;
    c->has_heartbeats = has_heartbeats;
    c->pool = method_pool_new();
    buf_init(&c->out, SIZE_MAX);
    buf_init(&c->in, SIZE_MAX);
    (void)buf_reserve(&c->in, FRAME_MAX_FIRST);
    if (rabbit_url_parse(context, &c->url))
        c->stream = source_stream_open(context, c->url.address, c->url.uses_tls);
    if (c->stream != NULL && handshake(c))
        return c;
    rabbit_close(c);
    return NULL;
}

/* Without the closing handshake, the broker may discard the last acknowledgements. */
static void close_gracefully(struct rabbit_client *c) {
    const struct source_context saved = *c->context;
    const int64_t deadline = clock_awake_ms() + CLOSE_WAIT_MS;
    struct rabbit_event e = {0};
    c->is_open = false; /* no other method may follow */
    method_write(&c->out, 0, AMQP_CONNECTION_CLOSE_METHOD,
                 &(amqp_connection_close_t){.reply_code = CODE_OK});
    bool ok = rabbit_flush(c);
    while (ok && e.method.id != AMQP_CONNECTION_CLOSE_OK_METHOD && clock_awake_ms() < deadline)
        ok = rabbit_read(c, CLOSE_WAIT_MS, &e);
    memcpy(c->context->error, saved.error, sizeof saved.error);
}

void rabbit_close(struct rabbit_client *c) {
    if (c == NULL)
        return;
    if (c->is_open)
        close_gracefully(c);
    source_stream_close(c->stream);
    method_pool_free(c->pool);
    buf_release(&c->in);
    buf_release(&c->out);
    free(c);
}
