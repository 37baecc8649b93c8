/* A stream's output: response headers, messages and the status. Messages are copied once, from the stream's buffer into the
 * connection's, as the client's windows allow. */
#include "protocols/grpc/internal.h"

#include "base/be.h"
#include "base/json.h"

#include <sys/param.h>

enum {
    FRAME_HEADER_BYTES = 9,
    /* A stream is writable below these amounts of unsent output, held or not. */
    STREAM_HIGH_BYTES = 1024 * 1024,
    CONNECTION_HIGH_BYTES = GRPC_OUTPUT_MAX / 4,
    /* Replies to publishing and settling fit in this, and are never dropped. */
    STREAM_ALLOWANCE_BYTES = 32 * 1024,
    KEEP_BYTES = 16 * 1024,
};

/* nghttp2's types lack const, but it does not write to them. */
static nghttp2_nv field(const char *name, struct span value, uint8_t flags) {
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value.p, strlen(name),
                        value.n, (uint8_t)(flags | NGHTTP2_NV_FLAG_NO_COPY_NAME)};
}

static nghttp2_nv static_field(const char *name, const char *value) {
    return field(name, span_str(value), NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

static size_t put_head(nghttp2_nv *fields) {
    fields[0] = static_field(":status", "200");
    fields[1] = static_field("content-type", "application/grpc");
    return 2;
}

static size_t put_status(const struct grpc_stream *s, nghttp2_nv *fields) {
    static const char numbers[][3] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                      "9", "10", "11", "12", "13", "14", "15", "16"};
    size_t n = 0, details_bytes = s->status.n - s->text_bytes;
    fields[n++] = static_field("grpc-status", numbers[s->code]);
    if (s->text_bytes > 0)
        fields[n++] = field("grpc-message", span_of(s->status.p, s->text_bytes), 0);
    if (details_bytes > 0)
        fields[n++] = field("grpc-status-details-bin",
                            span_of(s->status.p + s->text_bytes, details_bytes), 0);
    return n;
}

static size_t unsent_bytes(const struct grpc_stream *s) {
    return byte_queue_size(&s->out);
}

static struct budget *budget_of(const struct grpc_stream *s) {
    return s->session->server->http->limits.bodies;
}

/* -- nghttp2's callbacks --------------------------------------------------------------------- */

static ssize_t measure_data(nghttp2_session *h2, int32_t id, uint8_t *buffer, size_t bytes_max,
                            uint32_t *flags, nghttp2_data_source *source, void *ctx) {
    (void)buffer;
    (void)ctx;
    struct grpc_stream *s = source->ptr;
    size_t n = (size_t)(s->released - s->sent);
    if (n == 0 && !s->is_finished) {
        s->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    *flags = NGHTTP2_DATA_FLAG_NO_COPY;
    if (n > bytes_max)
        return (ssize_t)bytes_max;
    if (s->is_finished) {
        nghttp2_nv fields[3];
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(h2, id, fields, put_status(s, fields)) != 0)
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    return (ssize_t)n;
}

static void trim_output(struct grpc_stream *s) {
    size_t limit = STREAM_HIGH_BYTES + s->window.bytes;
    byte_queue_trim(&s->out, s->window.bytes > 0 ? 4 * limit : KEEP_BYTES);
}

static int send_data(nghttp2_session *h2, nghttp2_frame *frame, const uint8_t *header, size_t n,
                     nghttp2_data_source *source, void *ctx) {
    (void)h2;
    (void)frame;
    struct grpc_session *session = ctx;
    struct grpc_stream *s = source->ptr;
    if (conn_out_pending(session->conn) > CONN_OUT_HIGH)
        return NGHTTP2_ERR_WOULDBLOCK;
    struct buf *out = conn_out(session->conn);
    if (out->cap - out->n < FRAME_HEADER_BYTES + n) /* grow once, not by doubling */
        buf_reserve(out, MIN(session->unsent_bytes, CONN_OUT_HIGH) + FRAME_HEADER_BYTES + n);
    buf_add(out, header, FRAME_HEADER_BYTES);
    for (size_t left = n; left > 0;) {
        struct span piece = byte_queue_take(&s->out, left);
        buf_add_span(out, piece);
        left -= piece.n;
    }
    s->sent += n;
    session->unsent_bytes -= n;
    s->output_since = grpc_session_now(session);
    trim_output(s);
    reply_account_set(&s->account, byte_queue_footprint(&s->out));
    return 0;
}

/* After the status, a client that is still sending is told to stop. */
static int on_frame_sent(nghttp2_session *h2, const nghttp2_frame *frame, void *ctx) {
    (void)ctx;
    int32_t id = frame->hd.stream_id;
    if (frame->hd.type == NGHTTP2_HEADERS && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
        nghttp2_session_get_stream_remote_close(h2, id) == 0)
        nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
    return 0;
}

void grpc_response_set_callbacks(nghttp2_session_callbacks *callbacks) {
    nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
}

/* -- writing --------------------------------------------------------------------------------- */

uint8_t *grpc_stream_append(struct grpc_stream *s, size_t bytes) {
    size_t total = GRPC_PREFIX_BYTES + bytes;
    if (s->session->unsent_bytes >= GRPC_OUTPUT_MAX &&
        unsent_bytes(s) + total > STREAM_ALLOWANCE_BYTES)
        return NULL;
    uint8_t *p = buf_reserve(&s->out.back, total);
    p[0] = 0;
    be_put32(p + 1, (uint32_t)bytes);
    s->out.back.n += total;
    s->session->unsent_bytes += total;
    reply_account_set(&s->account, byte_queue_footprint(&s->out));
    return p + GRPC_PREFIX_BYTES;
}

struct reply_account *grpc_stream_account(struct grpc_stream *s) {
    return &s->account;
}

uint64_t grpc_stream_position(const struct grpc_stream *s) {
    return s->sent + unsent_bytes(s);
}

void grpc_stream_release(struct grpc_stream *s, uint64_t position) {
    bool has_sent_all =
        s->sent > 0 && s->sent == s->released && conn_out_pending(s->session->conn) == 0;
    if (s->is_blocked && has_sent_all && budget_of(s) != NULL) {
        s->window.has_ack = true; /* the client's flow control has admitted all earlier output */
        send_window_grow(budget_of(s), &s->window);
    }
    s->released = position;
    if (!s->has_responded) {
        nghttp2_nv fields[6];
        size_t n = put_head(fields);
        const nghttp2_data_provider data = {.source.ptr = s, .read_callback = measure_data};
        bool is_status_only = s->is_finished && position == 0;
        if (is_status_only)
            n += put_status(s, fields + n);
        if (is_status_only &&
            s->code == GRPC_UNIMPLEMENTED) /* required if the encoding is the cause */
            fields[n++] = static_field("grpc-accept-encoding", "gzip");
        nghttp2_submit_response(s->session->h2, s->id, fields, n, is_status_only ? NULL : &data);
    } else if (s->is_deferred) {
        nghttp2_session_resume_data(s->session->h2, s->id);
    }
    s->has_responded = true;
    s->is_deferred = false;
    grpc_session_schedule(s->session);
}

static void unblock(struct grpc_stream *s) {
    if (s->is_blocked)
        TAILQ_REMOVE(&s->session->blocked, s, blocked_link);
    s->is_blocked = false;
}

static void detach(struct grpc_stream *s) {
    grpc_stream_stop_reading(s);
    unblock(s);
    s->user = NULL;
    s->is_finished = true;
    s->output_since = grpc_session_now(s->session);
}

void grpc_stream_finish(struct grpc_stream *s, enum grpc_code code, struct span text,
                        struct span details) {
    detach(s);
    s->code = code;
    grpc_message_encode(text, &s->status);
    s->text_bytes = s->status.n;
    if (details.n > 0)
        base64_encode(details, &s->status);
    while (s->status.n > s->text_bytes && s->status.p[s->status.n - 1] == '=')
        s->status.n--;
    grpc_stream_release(s, grpc_stream_position(s));
}

void grpc_response_refuse_protocol(struct grpc_stream *s) {
    const nghttp2_nv fields[] = {
        static_field(":status", "415"),
        static_field("grpc-status", "12"),
        static_field("grpc-message", "HTTP/2 serves only gRPC here; use HTTP/1.1 for other APIs"),
    };
    detach(s);
    nghttp2_submit_response(s->session->h2, s->id, fields, sizeof fields / sizeof fields[0], NULL);
}

/* -- backpressure ---------------------------------------------------------------------------- */

static bool has_room(const struct grpc_stream *s) {
    return unsent_bytes(s) < STREAM_HIGH_BYTES + s->window.limit &&
           s->session->unsent_bytes < CONNECTION_HIGH_BYTES;
}

bool grpc_stream_is_writable(struct grpc_stream *s) {
    if (has_room(s))
        return true;
    if (!s->is_blocked)
        TAILQ_INSERT_TAIL(&s->session->blocked, s, blocked_link);
    s->is_blocked = true;
    return false;
}

/* A stream that blocks again moves to the end, where it has no room and is skipped. */
void grpc_response_wake_writers(struct grpc_session *session) {
    for (struct grpc_stream *s = TAILQ_FIRST(&session->blocked), *next; s != NULL; s = next) {
        next = TAILQ_NEXT(s, blocked_link);
        if (has_room(s)) {
            unblock(s);
            session->server->handler->writable(s->user);
        }
    }
}

void grpc_response_check_timeout(struct grpc_stream *s) {
    struct grpc_session *session = s->session;
    int64_t now = grpc_session_now(session);
    if (s->window.bytes > 0) {
        send_window_decay(budget_of(s), &s->window, unsent_bytes(s));
        trim_output(s);
    }
    /* If the socket is what holds the output back, the connection's own account decides. */
    bool lacks_window = s->released > s->sent && conn_out_pending(session->conn) == 0;
    bool must_yield = reply_account_must_close(&s->account, lacks_window ? s->sent + 1 : 0, now);
    if (!must_yield &&
        (!s->is_finished || now - s->output_since < session->server->http->limits.idle_timeout_ms))
        return;
    s->output_since = now;
    /* Clients report a refused stream as UNAVAILABLE, and open another. */
    nghttp2_submit_rst_stream(session->h2, NGHTTP2_FLAG_NONE, s->id,
                              must_yield ? NGHTTP2_REFUSED_STREAM : NGHTTP2_CANCEL);
    grpc_session_schedule(session);
}

void grpc_response_release(struct grpc_stream *s) {
    unblock(s);
    s->session->unsent_bytes -= unsent_bytes(s);
    if (s->window.bytes > 0)
        send_window_release(budget_of(s), &s->window);
    reply_account_release(&s->account);
    byte_queue_release(&s->out);
    buf_release(&s->status);
}
