#include "sources/pulsar/connection.h"

#include "base/be.h"
#include "base/clock.h"
#include "base/mem.h"
#include "sources/bearer.h"
#include "sources/pulsar/names.h"

#include <stdlib.h>

#define CLIENT_NAME "nixie/" NIXIE_VERSION

enum {
    PROTOCOL_VERSION = 19,
    DEFAULT_MESSAGE_BYTES = 5 * 1024 * 1024,
    SPARE_BYTES = 256 * 1024, /* a larger buffer is freed after use */
};

void pulsar_write(struct pulsar_connection *c, Pw__Command *command) {
    pulsar_frame_write(command, NULL, (struct span){0}, &c->out);
}

bool pulsar_flush(struct pulsar_connection *c) {
    if (c->out.n == 0)
        return true;
    c->written_at = clock_awake_ms();
    bool ok = source_stream_write(c->stream, buf_span(&c->out));
    buf_release(&c->out);
    return ok;
}

/* Sends the current token in `connect`, or if that is NULL in response to a challenge. */
static bool authenticate(struct pulsar_connection *c, Pw__Connect *connect) {
    struct credential bearer;
    if (!source_bearer_token(c->context, c->url, &bearer))
        return false;
    bool has_certificate = source_option(c->context->config, "tls-cert") != NULL;
    Pw__Credentials credentials =
        PW(credentials, .method = has_certificate ? "tls" : "none", .data = pw_bytes(span_str("")));
    if (bearer.token != NULL) {
        credentials.method = "token";
        credentials.data = pw_bytes(span_str(bearer.token));
    }
    if (connect != NULL) {
        connect->auth_method = credentials.method;
        connect->credentials = credentials.data;
        connect->has_credentials = true;
        pulsar_write(c, PW_COMMAND(.connect = connect));
    } else {
        Pw__AuthResponse response = PW(auth_response, .client = CLIENT_NAME,
                                       .credentials = &credentials, .version = PROTOCOL_VERSION);
        pulsar_write(c, PW_COMMAND(.auth_response = &response));
    }
    c->generation = bearer.generation;
    credential_release(&bearer);
    return pulsar_flush(c);
}

static void discard_consumed(struct pulsar_connection *c) {
    size_t n = c->consumed < c->in.n ? c->consumed : c->in.n;
    if (n == 0)
        return;
    buf_consume(&c->in, n);
    c->consumed -= n;
    if (c->in.cap > SPARE_BYTES && c->in.n <= SPARE_BYTES) {
        c->in.p = mem_grow(c->in.p, SPARE_BYTES);
        c->in.cap = SPARE_BYTES;
    }
}

void pulsar_discard_entry(struct pulsar_connection *c) {
    if (c->entry.n > SPARE_BYTES)
        discard_consumed(c);
    c->entry = (struct span){0};
}

/* Sets the current frame if the input has one. Only the beginning of an oversized frame is read. */
static bool parse_frame(struct pulsar_connection *c) {
    if (c->consumed + 8 > c->in.n)
        return true;
    const uint8_t *p = c->in.p + c->consumed;
    size_t size = be_get32(p);
    c->is_truncated = size > PULSAR_BYTES_MAX;
    c->entry = span_of(p + 4, c->is_truncated ? SPARE_BYTES : size);
    if (be_get32(p + 4) > c->entry.n)
        return source_fail(
            c->context, "the server does not use Pulsar's binary protocol; check the port and TLS");
    if (c->consumed + 4 + c->entry.n > c->in.n)
        return true;
    c->consumed += 4 + size;
    c->command = pw_take(&pw__command__descriptor, &c->entry);
    return c->command != NULL || source_fail(c->context, "the broker sent a malformed command");
}

bool pulsar_read(struct pulsar_connection *c, int wait_ms) {
    const int64_t deadline = clock_awake_ms() + wait_ms;
    for (bool may_read = true;;) {
        pw_free(c->command);
        c->command = NULL;
        if (!parse_frame(c))
            return false;
        if (c->command == NULL) {
            discard_consumed(c);
            size_t before = c->in.n;
            if (may_read && !source_stream_read(c->stream, wait_ms, &c->in))
                return false;
            if (c->in.n == before)
                return true;
            c->read_at = clock_awake_ms();
            wait_ms = (int)(deadline - c->read_at);
            may_read = wait_ms >= 0 && !source_is_stopping(c->context);
        } else if (c->command->ping != NULL) {
            pulsar_write(c, PW_COMMAND(.pong = &(Pw__Empty)PW__EMPTY__INIT));
            if (!pulsar_flush(c))
                return false;
        } else if (c->command->error && c->command->error->error == PULSAR_NOT_AUTHENTICATED) {
            /* The reply to the first login or to a later one. */
            source_bearer_refused(c->context->config->credentials, c->generation);
            return source_fail(c->context, "the broker refused the connection: %s",
                               c->command->error->text);
        } else if (c->command->auth_challenge == NULL) {
            return true;
        } else if (!authenticate(c, NULL)) {
            return false;
        }
    }
}

bool pulsar_await(struct pulsar_connection *c) {
    if (!pulsar_flush(c) || !pulsar_read(c, PULSAR_TIMEOUT_MS))
        return false;
    if (c->command == NULL)
        source_fail(c->context, "the broker does not respond");
    return c->command != NULL;
}

static bool handshake(struct pulsar_connection *c, const char *proxy_to) {
    Pw__Features features = PW(features, .auth_refresh = true);
    Pw__Connect connect = PW(connect, .client = CLIENT_NAME, .version = PROTOCOL_VERSION,
                             .proxy_to = pw_text(proxy_to), .features = &features);
    if (!authenticate(c, &connect) || !pulsar_await(c))
        return false;
    const Pw__Command *reply = c->command;
    if (reply->connected == NULL)
        return source_fail(c->context, "the broker refused the connection: %s",
                           reply->error ? reply->error->text : "unexpected reply");
    uint32_t max = reply->connected->message_bytes_max;
    const Pw__BrokerFeatures *offered = reply->connected->features;
    c->creates_unknown_topics = offered == NULL || !offered->honors_may_create;
    c->message_bytes_max = max > 0 ? max : DEFAULT_MESSAGE_BYTES;
    return true;
}

struct pulsar_connection *pulsar_connect(struct source_context *context, const char *url,
                                         const char *proxy_to) {
    struct pulsar_url parsed = {0};
    if (!pulsar_url_parse(url, &parsed))
        source_fail(context, "invalid broker URL");
    for (char address[PULSAR_NAME_SIZE]; pulsar_url_next_address(&parsed, address);) {
        struct pulsar_connection *c = mem_alloc(sizeof *c);
        c->context = context;
        c->url = mem_strdup(url);
        buf_init(&c->in, PULSAR_BYTES_MAX + SPARE_BYTES);
        buf_init(&c->out, SIZE_MAX);
        c->stream = source_stream_open(context, address, parsed.uses_tls);
        if (c->stream != NULL && handshake(c, proxy_to))
            return c;
        pulsar_disconnect(c);
    }
    return NULL;
}

void pulsar_disconnect(struct pulsar_connection *c) {
    for (struct pulsar_connection *next; c != NULL; c = next) {
        next = c->next;
        source_stream_close(c->stream);
        pw_free(c->command);
        buf_release(&c->in);
        buf_release(&c->out);
        free(c->url);
        free(c->broker);
        free(c);
    }
}
