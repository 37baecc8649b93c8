/* The handshake, heartbeats and the end of a connection.
 *
 *   AWAIT_FIRST_HEADER -> AWAIT_SASL -> AWAIT_HEADER -> AWAIT_OPEN -> OPENED -> CLOSED
 *                     \-- a client that skips SASL ----^
 */
#include "amqp1/internal.h"

#include "wire/amqp1/writer.h"

#include "base/be.h"

#include <stdio.h>

enum { TICK_MIN_MS = 50, TICK_MAX_MS = 30000 };

/* -- output ---------------------------------------------------------------------------------- */

struct buf *amqp1_output(struct amqp1_connection *c) {
    if (c->accepting != NULL) {
        const struct amqp1_frame f = {.kind = AMQP1_DISPOSITION,
                                      .channel = c->accepting->channel,
                                      .disposition = {.role = c->accepting_role,
                                                      .first = c->accepting_first,
                                                      .last = c->accepting_last,
                                                      .is_settled = true,
                                                      .state.outcome = AMQP1_ACCEPTED}};
        c->accepting = NULL;
        amqp1_write(c, &f, &c->out.back);
    }
    return &c->out.back;
}

void amqp1_write(struct amqp1_connection *c, const struct amqp1_frame *f, struct buf *out) {
    if (c->phase == AMQP1_CLOSED)
        return;
    size_t start = out->n;
    amqp1_frame_write(f, out);
    c->has_sent |= out == &c->out.back;
    if (out->n - start > c->peer_frame_bytes_max && f->kind != AMQP1_CLOSE) {
        out->n = start;
        amqp1_close(c, "amqp:frame-size-too-small", "a frame exceeds the max-frame-size");
    }
}

static void write_header(struct amqp1_connection *c, const char *header) {
    buf_add(&c->out.back, header, AMQP1_PROTOCOL_HEADER_BYTES);
}

/* Both ends send their open frame without waiting for the peer's. */
static void write_header_and_open(struct amqp1_connection *c) {
    write_header(c, AMQP1_PROTOCOL_HEADER);
    const struct amqp1_frame f = {.kind = AMQP1_OPEN,
                                  .open = {.container_id = c->config.container_id,
                                           .hostname = c->config.login.hostname,
                                           .frame_bytes_max = AMQP1_FRAME_BYTES_MAX,
                                           .channel_max = AMQP1_SESSIONS_MAX - 1,
                                           .idle_timeout_ms = c->config.idle_timeout_ms / 2,
                                           .capability = c->config.capability,
                                           .properties = c->config.properties}};
    amqp1_write(c, &f, &c->out.back);
}

/* -- closing --------------------------------------------------------------------------------- */

static void keep_text(char *to, size_t size, struct span text) {
    text = span_cut_utf8(text, size - 1);
    snprintf(to, size, "%.*s", (int)text.n, text.n > 0 ? (const char *)text.p : "");
}

static void set_closed(struct amqp1_connection *c, const struct amqp1_error *error) {
    keep_text(c->condition, sizeof c->condition, error->condition);
    keep_text(c->description, sizeof c->description, error->description);
    c->phase = AMQP1_CLOSED;
}

void amqp1_close(struct amqp1_connection *c, const char *condition, const char *description) {
    if (c->phase == AMQP1_CLOSED)
        return;
    const struct amqp1_frame f = {
        .kind = AMQP1_CLOSE,
        .error = {.condition = span_str(condition), .description = span_str(description)}};
    if (c->phase >= AMQP1_AWAIT_OPEN)
        amqp1_write(c, &f, amqp1_output(c));
    set_closed(c, &f.error);
}

void amqp1_check_buffered(struct amqp1_connection *c) {
    if (c->partial_bytes + c->backlog_bytes > AMQP1_BUFFERED_BYTES_MAX)
        amqp1_close(c, "amqp:resource-limit-exceeded", "too many bytes in incomplete transfers");
}

static void free_sessions(struct amqp1_connection *c, const struct amqp1_error *error) {
    for (uint32_t i = 0; i < c->local_sessions.cap; i++)
        if (c->local_sessions.items[i] != NULL)
            amqp1_session_free(c->local_sessions.items[i], error);
    id_table_release(&c->local_sessions);
    id_table_release(&c->remote_sessions);
}

static void receive_close(struct amqp1_connection *c, const struct amqp1_error *error) {
    amqp1_close(c, NULL, NULL);
    set_closed(c, error);
    c->is_closed_by_peer = true;
    free_sessions(c, error);
}

void amqp1_connection_release(struct amqp1_connection *c) {
    c->phase = AMQP1_CLOSED;
    free_sessions(c, &(struct amqp1_error){span_str(c->condition), span_str(c->description), {0}});
    byte_queue_release(&c->out);
}

/* -- the handshake --------------------------------------------------------------------------- */

void amqp1_connection_init(struct amqp1_connection *c, const struct amqp1_config *config,
                           void *user) {
    *c = (struct amqp1_connection){.user = user,
                                   .config = *config,
                                   .peer_frame_bytes_max = AMQP1_FRAME_BYTES_MAX,
                                   .has_received = true};
    byte_queue_init(&c->out, SIZE_MAX);
    if (config->is_client)
        write_header(c, AMQP1_SASL_HEADER);
}

static void offer_mechanisms(struct amqp1_connection *c) {
    struct buf array;
    buf_init(&array, SIZE_MAX);
    size_t mark = amqp1_begin_array(&array, AMQP1_CODE_SYMBOL32);
    uint32_t count = 0;
    for (; c->config.mechanisms[count] != NULL; count++) {
        be_add32(&array, (uint32_t)strlen(c->config.mechanisms[count]));
        buf_add_str(&array, c->config.mechanisms[count]);
    }
    amqp1_end_counted(&array, mark, count);
    write_header(c, AMQP1_SASL_HEADER);
    amqp1_write(
        c, &(struct amqp1_frame){.kind = AMQP1_SASL_MECHANISMS, .mechanisms = buf_span(&array)},
        &c->out.back);
    buf_release(&array);
}

static void receive_header(struct amqp1_connection *c, const uint8_t *header) {
    bool is_first = c->phase == AMQP1_AWAIT_FIRST_HEADER, is_client = c->config.is_client;
    if (is_first && memcmp(header, AMQP1_SASL_HEADER, AMQP1_PROTOCOL_HEADER_BYTES) == 0) {
        c->phase = AMQP1_AWAIT_SASL;
        if (!is_client)
            offer_mechanisms(c);
    } else if (memcmp(header, AMQP1_PROTOCOL_HEADER, AMQP1_PROTOCOL_HEADER_BYTES) == 0 &&
               (!is_first ||
                (!is_client && c->config.hooks->authenticate(c, span_str(NULL), span_str(NULL))))) {
        c->phase = AMQP1_AWAIT_OPEN;
        if (!is_client)
            write_header_and_open(c);
    } else {
        if (!is_client)
            write_header(c, is_first ? AMQP1_SASL_HEADER : AMQP1_PROTOCOL_HEADER);
        amqp1_close(c, "amqp:not-allowed", "unexpected protocol header");
    }
}

static bool is_offered(const struct amqp1_connection *c, struct span mechanism) {
    const char *const *m = c->config.mechanisms;
    while (*m != NULL && !span_equal_str(mechanism, *m))
        m++;
    return *m != NULL;
}

static void receive_sasl(struct amqp1_connection *c, const struct amqp1_frame *f) {
    bool is_client = c->config.is_client, is_accepted = false;
    if (is_client && f->kind == AMQP1_SASL_MECHANISMS) {
        amqp1_write(c, &(struct amqp1_frame){.kind = AMQP1_SASL_INIT, .sasl_init = c->config.login},
                    &c->out.back);
        return;
    }
    if (is_client) {
        is_accepted = f->kind == AMQP1_SASL_OUTCOME && f->sasl_code == AMQP1_SASL_OK;
    } else {
        is_accepted =
            f->kind == AMQP1_SASL_INIT && is_offered(c, f->sasl_init.mechanism) &&
            c->config.hooks->authenticate(c, f->sasl_init.mechanism, f->sasl_init.response);
        const struct amqp1_frame outcome = {.kind = AMQP1_SASL_OUTCOME,
                                            .sasl_code =
                                                is_accepted ? AMQP1_SASL_OK : AMQP1_SASL_REFUSED};
        amqp1_write(c, &outcome, &c->out.back);
    }
    if (!is_accepted) {
        amqp1_close(c, "amqp:unauthorized-access", "SASL authentication failed");
        return;
    }
    c->phase = AMQP1_AWAIT_HEADER;
    if (is_client)
        write_header_and_open(c);
}

static void receive_open(struct amqp1_connection *c, const struct amqp1_open *peer) {
    if (peer->frame_bytes_max < AMQP1_FRAME_BYTES_MIN) {
        amqp1_close(c, "amqp:invalid-field", "max-frame-size is below 512");
        return;
    }
    c->peer_frame_bytes_max = peer->frame_bytes_max;
    c->peer_idle_timeout_ms = peer->idle_timeout_ms;
    c->peer_channel_max = peer->channel_max;
    c->phase = AMQP1_OPENED;
    c->config.hooks->opened(c, peer);
}

/* -- input ----------------------------------------------------------------------------------- */

static void receive_frame(struct amqp1_connection *c, const struct amqp1_frame *f) {
    if (f->kind == 0)
        return;
    if (c->phase == AMQP1_AWAIT_SASL)
        receive_sasl(c, f);
    else if (c->phase == AMQP1_AWAIT_OPEN && f->kind == AMQP1_OPEN)
        receive_open(c, &f->open);
    else if (f->kind == AMQP1_CLOSE)
        receive_close(c, &f->error);
    else if (c->phase == AMQP1_OPENED && f->kind >= AMQP1_BEGIN && f->kind <= AMQP1_END)
        amqp1_session_receive(c, f);
    else
        amqp1_close(c, "amqp:illegal-state", "unexpected frame");
}

void amqp1_postpone(struct amqp1_connection *c) {
    c->is_postponed = true;
}

bool amqp1_receive(struct amqp1_connection *c, struct span *in) {
    c->has_received |= in->n > 0;
    if (c->phase == AMQP1_CLOSED || in->n < AMQP1_PROTOCOL_HEADER_BYTES)
        return false;
    if (c->phase == AMQP1_AWAIT_FIRST_HEADER || c->phase == AMQP1_AWAIT_HEADER) {
        receive_header(c, in->p);
        *in = span_of(in->p + AMQP1_PROTOCOL_HEADER_BYTES, in->n - AMQP1_PROTOCOL_HEADER_BYTES);
        return true;
    }
    const struct span before = *in;
    c->is_repeating = c->is_postponed;
    c->is_postponed = false;
    struct amqp1_frame f;
    enum amqp1_frame_result result = amqp1_frame_read(in, AMQP1_FRAME_BYTES_MAX, &f);
    if (result == AMQP1_FRAME_OK)
        receive_frame(c, &f);
    else if (result == AMQP1_FRAME_TOO_LARGE)
        amqp1_close(c, "amqp:connection:framing-error", "a frame exceeds the max-frame-size");
    else if (result == AMQP1_FRAME_MALFORMED)
        amqp1_close(c, "amqp:decode-error", "a frame is malformed or nested too deeply");
    if (c->is_postponed)
        *in = before;
    return result == AMQP1_FRAME_OK && !c->is_postponed;
}

/* Ticks come four times per timeout, so the longest silence is half of the peer's timeout. */
int64_t amqp1_tick(struct amqp1_connection *c, int64_t now_ms, bool is_paused) {
    uint32_t own = c->config.idle_timeout_ms, peer = c->peer_idle_timeout_ms;
    if (c->has_received || is_paused)
        c->received_at = now_ms;
    if (own > 0 && now_ms - c->received_at >= own)
        amqp1_close(c, "amqp:connection:forced", "the connection was idle for too long");
    if (peer > 0 && !c->has_sent)
        amqp1_write(c, &(struct amqp1_frame){0}, &c->out.back);
    c->has_received = c->has_sent = false;
    int64_t wait_ms = TICK_MAX_MS;
    if (own > 0 && own / 4 < wait_ms)
        wait_ms = own / 4;
    if (peer > 0 && peer / 4 < wait_ms)
        wait_ms = peer / 4;
    return wait_ms > TICK_MIN_MS ? wait_ms : TICK_MIN_MS;
}
