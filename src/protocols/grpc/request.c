/* A stream's life and input.
 *
 * R1 An incomplete message larger than LIMIT_BODY_UNRESERVED has a reservation in the body budget. While that waits, the stream's
 *    window is not replenished, so at most one window arrives.
 * R2 The connection's window is always replenished. A waiting upload therefore never blocks the acknowledgements beside it.
 * R3 Input without a granted reservation is limited for each connection and for the server. */
#include "base/gzip.h"
#include "protocols/grpc/internal.h"

#include "base/limits.h"
#include "base/mem.h"
#include "net/refusals.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    HEADER_OVERHEAD = 32,              /* as HTTP/2 counts a header list */
    HEADER_BLOCK_MAX = 8 * LIMIT_HEAD, /* more is not even skipped: the connection closes */
};

static struct grpc_stream *find_stream(nghttp2_session *h2, int32_t id) {
    return nghttp2_session_get_stream_user_data(h2, id);
}

static const struct http_limits *limits_of(const struct grpc_stream *s) {
    return &s->session->server->http->limits;
}

static const struct grpc_handler *handler_of(const struct grpc_stream *s) {
    return s->session->server->handler;
}

static size_t message_bytes_max(const struct grpc_stream *s) {
    size_t max = limits_of(s)->body_bytes_max;
    return max < GRPC_MESSAGE_MAX ? max : GRPC_MESSAGE_MAX;
}

__attribute__((format(printf, 3, 4))) static void fail(struct grpc_stream *s, enum grpc_code code,
                                                       const char *format, ...) {
    char text[160];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    grpc_stream_stop_reading(s);
    if (s->user != NULL)
        handler_of(s)->failed(s->user, code, text);
    else
        grpc_stream_finish(s, code, span_str(text), span_of(NULL, 0));
}

/* -- memory ---------------------------------------------------------------------------------- */

static void count_unreserved(struct grpc_stream *s) {
    size_t bytes = s->reservation.bytes > 0 ? 0 : s->deframer.partial.n;
    s->session->unreserved_bytes += bytes - s->unreserved_bytes;
    s->session->server->unreserved_bytes += bytes - s->unreserved_bytes;
    s->unreserved_bytes = bytes;
}

static bool is_over_unreserved(const struct grpc_stream *s) {
    const struct budget *budget = limits_of(s)->bodies;
    size_t own = s->session->unreserved_bytes, all = s->session->server->unreserved_bytes;
    bool is_server_over = budget != NULL && budget->bytes_max > 0 && all > budget->bytes_max / 4;
    return s->unreserved_bytes > 0 &&
           own > (is_server_over ? LIMIT_BODY_UNRESERVED : GRPC_UNRESERVED_MAX);
}

static void replenish_window(struct grpc_stream *s) {
    nghttp2_session_consume_stream(s->session->h2, s->id, s->withheld_bytes);
    s->withheld_bytes = 0;
}

static void on_reserved(void *ctx) {
    struct grpc_stream *s = ctx;
    if (s->reservation.bytes == 0 || s->session->is_closing)
        return;
    buf_reserve(&s->deframer.partial, s->deframer.length - s->deframer.partial.n); /* grow once */
    count_unreserved(s);
    s->input_since = grpc_session_now(s->session);
    if (s->reservation.bytes > STREAM_WINDOW_BYTES)
        nghttp2_session_set_local_window_size(s->session->h2, NGHTTP2_FLAG_NONE, s->id,
                                              (int32_t)s->reservation.bytes + STREAM_WINDOW_BYTES);
    replenish_window(s);
    grpc_session_schedule(s->session);
}

static void reserve_message(struct grpc_stream *s) {
    size_t bytes = s->deframer.length;
    struct budget *budget = limits_of(s)->bodies;
    if (bytes <= LIMIT_BODY_UNRESERVED || s->reservation.wanted > 0 || budget == NULL)
        return;
    s->reservation = (struct reservation){.budget = budget, .granted = on_reserved, .ctx = s};
    s->reservation.class = bytes > LIMIT_BODY_SMALL ? BUDGET_LARGE
                           : s->is_prioritized      ? BUDGET_CONSUMER
                                                    : BUDGET_SMALL;
    reservation_resize(&s->reservation, bytes);
    on_reserved(s);
}

static void drop_message(struct grpc_stream *s) {
    deframer_reset(&s->deframer);
    if (s->reservation.wanted > 0)
        reservation_resize(&s->reservation, 0);
    count_unreserved(s);
    s->input_since = 0;
}

void grpc_stream_prioritize(struct grpc_stream *s) {
    s->is_prioritized = true;
}

void grpc_stream_stop_reading(struct grpc_stream *s) {
    s->is_reading = false;
    if (!s->is_delivering)
        drop_message(s);
}

static void refuse_for_memory(struct grpc_stream *s, const char *reason) {
    const struct conn *c = s->session->conn;
    refusal_note(conn_loop(c), SERVER_LIMIT_REQUEST_MEMORY, conn_peer(c));
    fail(s, GRPC_RESOURCE_EXHAUSTED, "%s", reason);
}

void grpc_request_check_timeout(struct grpc_stream *s) {
    int64_t now = grpc_session_now(s->session);
    if (s->input_since != 0 && s->session->is_paused)
        s->input_since = now;
    if (s->input_since == 0 || now - s->input_since < limits_of(s)->request_timeout_ms)
        return;
    if (reservation_is_waiting(&s->reservation))
        refuse_for_memory(s, "other requests are using all memory for request bodies");
    else
        fail(s, GRPC_DEADLINE_EXCEEDED, "the complete request did not arrive in time");
}

/* -- messages -------------------------------------------------------------------------------- */

static void deliver_compressed(struct grpc_stream *s, struct span message) {
    struct buf plain;
    buf_init(&plain, SIZE_MAX);
    enum err e = s->is_gzip ? gzip_inflate(message, message_bytes_max(s), &plain) : ERR_INVALID;
    if (e == OK)
        handler_of(s)->message(s->user, buf_span(&plain));
    else if (e == ERR_TOO_LARGE)
        fail(s, GRPC_INVALID_ARGUMENT, "the request inflates to more than the limit of %zu bytes",
             message_bytes_max(s));
    else
        fail(s, GRPC_INVALID_ARGUMENT, "%s",
             s->is_gzip ? "the request is not valid gzip"
                        : "the request is compressed, but grpc-encoding is not gzip");
    buf_release(&plain);
}

static void deliver(struct grpc_stream *s, struct span message) {
    s->is_delivering = true;
    if (deframer_is_compressed(&s->deframer))
        deliver_compressed(s, message);
    else
        handler_of(s)->message(s->user, message);
    s->is_delivering = false;
    drop_message(s);
}

static void await_rest(struct grpc_stream *s) {
    if (s->input_since == 0)
        s->input_since = grpc_session_now(s->session);
    reserve_message(s);
    count_unreserved(s);
    if (is_over_unreserved(s))
        refuse_for_memory(s, "too many incomplete requests are waiting for memory");
}

static void receive(struct grpc_stream *s, struct span input) {
    while (s->is_reading && input.n > 0) {
        struct span message;
        switch (deframer_next(&s->deframer, &input, message_bytes_max(s), &message)) {
        case DEFRAMED_MESSAGE:
            deliver(s, message);
            break;
        case DEFRAMED_MORE:
            await_rest(s);
            break;
        case DEFRAMED_TOO_LARGE:
            refusal_note(conn_loop(s->session->conn), SERVER_LIMIT_SIZE,
                         conn_peer(s->session->conn));
            fail(s, GRPC_INVALID_ARGUMENT, "the request has %zu bytes; the limit is %zu",
                 s->deframer.length, message_bytes_max(s));
            break;
        case DEFRAMED_INVALID:
            fail(s, GRPC_INVALID_ARGUMENT, "the message prefix has unknown flags");
            break;
        }
    }
}

static int on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t n,
                   void *ctx) {
    (void)ctx;
    struct grpc_stream *s = find_stream(h2, id);
    nghttp2_session_consume_connection(h2, n);
    if (s == NULL)
        return 0;
    s->withheld_bytes += n;
    receive(s, span_of(data, n));
    if ((flags & NGHTTP2_FLAG_END_STREAM) == 0 && !reservation_is_waiting(&s->reservation))
        replenish_window(s);
    return 0;
}

static void end_input(struct grpc_stream *s) {
    if (!s->is_reading)
        return;
    if (s->deframer.prefix_bytes > 0) {
        fail(s, GRPC_INVALID_ARGUMENT, "the request ends in the middle of a message");
        return;
    }
    grpc_stream_stop_reading(s);
    handler_of(s)->half_closed(s->user);
}

/* -- headers --------------------------------------------------------------------------------- */

#define NAME(text)                                                                                 \
    { (const uint8_t *)(text), sizeof(text) - 1 }
static const struct span header_names[HEADERS] = {
    [HEADER_METHOD] = NAME(":method"),
    [HEADER_PATH] = NAME(":path"),
    [HEADER_AUTHORITY] = NAME(":authority"),
    [HEADER_CONTENT_TYPE] = NAME("content-type"),
    [HEADER_TIMEOUT] = NAME("grpc-timeout"),
    [HEADER_USER_AGENT] = NAME("user-agent"),
    [HEADER_AUTHORIZATION] = NAME("authorization"),
    [HEADER_ENCODING] = NAME("grpc-encoding"),
    [HEADER_HOST] = NAME("host"),
    [HEADER_ORIGIN] = NAME("origin"),
    [HEADER_FETCH_SITE] = NAME("sec-fetch-site"),
};

static struct span span_of_rcbuf(nghttp2_rcbuf *buffer) {
    const nghttp2_vec v = buffer != NULL ? nghttp2_rcbuf_get_buf(buffer) : (nghttp2_vec){0};
    return span_of(v.base, v.len);
}

static struct span header(const struct grpc_session *s, enum header h) {
    return span_of_rcbuf(s->headers[h]);
}

void grpc_request_forget_headers(struct grpc_session *s) {
    for (unsigned i = 0; i < HEADERS; i++) {
        if (s->headers[i] != NULL)
            nghttp2_rcbuf_decref(s->headers[i]);
        s->headers[i] = NULL;
    }
    s->header_bytes = 0;
    s->headers_since = 0;
}

static int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame, void *ctx) {
    struct grpc_session *session = ctx;
    grpc_request_forget_headers(session);
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    struct grpc_stream *s = mem_alloc(sizeof *s);
    s->session = session;
    s->id = frame->hd.stream_id;
    deframer_reset(&s->deframer);
    byte_queue_init(&s->out, SIZE_MAX);
    s->account.budget = &conn_reply_budgets(conn_loop(session->conn))[REPLY_DELIVERY];
    buf_init(&s->status, SIZE_MAX);
    LIST_INSERT_HEAD(&session->streams, s, link);
    session->stream_count++;
    session->headers_since = grpc_session_now(session);
    session->headers_id = s->id;
    nghttp2_session_set_stream_user_data(h2, s->id, s);
    return 0;
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, nghttp2_rcbuf *name_buffer,
                     nghttp2_rcbuf *value, uint8_t flags, void *ctx) {
    (void)h2;
    (void)frame;
    (void)flags;
    struct grpc_session *s = ctx;
    struct span name = span_of_rcbuf(name_buffer);
    s->header_bytes += name.n + span_of_rcbuf(value).n + HEADER_OVERHEAD;
    for (unsigned i = 0; i < HEADERS; i++) {
        if (name.n == header_names[i].n && s->headers[i] == NULL &&
            span_equal(name, header_names[i])) {
            nghttp2_rcbuf_incref(value);
            s->headers[i] = value;
            break;
        }
    }
    return s->header_bytes > HEADER_BLOCK_MAX ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
}

static bool is_grpc(const struct grpc_session *s) {
    struct span type = header(s, HEADER_CONTENT_TYPE);
    const uint8_t *parameters = type.n > 0 ? memchr(type.p, ';', type.n) : NULL;
    if (parameters != NULL)
        type.n = (size_t)(parameters - type.p);
    return span_equal_str(header(s, HEADER_METHOD), "POST") &&
           (span_equal_str(type, "application/grpc") ||
            span_equal_str(type, "application/grpc+proto"));
}

static void keep_user_agent(struct grpc_session *s) {
    struct span text = span_cut_utf8(header(s, HEADER_USER_AGENT), sizeof s->user_agent - 1);
    if (text.n > 0 && span_is_utf8(text))
        memcpy(s->user_agent, text.p, text.n);
}

static void open_call(struct grpc_stream *s) {
    struct grpc_session *session = s->session;
    struct span timeout = header(session, HEADER_TIMEOUT);
    struct span encoding = header(session, HEADER_ENCODING);
    int64_t timeout_ms = INT64_MAX;
    s->is_gzip = span_equal_str(encoding, "gzip");
    if (session->header_bytes > LIMIT_HEAD) {
        fail(s, GRPC_INVALID_ARGUMENT, "the request metadata exceeds %d bytes", LIMIT_HEAD);
    } else if (!is_grpc(session)) {
        grpc_response_refuse_protocol(s);
    } else if (timeout.p != NULL && !grpc_timeout_parse(timeout, &timeout_ms)) {
        fail(s, GRPC_INVALID_ARGUMENT, "grpc-timeout is malformed");
    } else if (encoding.n > 0 && !s->is_gzip && !span_equal_str(encoding, "identity")) {
        fail(s, GRPC_UNIMPLEMENTED, "the only supported grpc-encoding is gzip");
    } else {
        bool has_authority = session->headers[HEADER_AUTHORITY] != NULL;
        const struct request head = {
            .method = METHOD_POST,
            .path = header(session, HEADER_PATH),
            .authorization = header(session, HEADER_AUTHORIZATION),
            .host = header(session, has_authority ? HEADER_AUTHORITY : HEADER_HOST),
            .origin = header(session, HEADER_ORIGIN),
            .fetch_site = header(session, HEADER_FETCH_SITE),
        };
        if (session->user_agent[0] == '\0')
            keep_user_agent(session);
        s->is_reading = true;
        s->input_since = grpc_session_now(session);
        s->user = handler_of(s)->opened(session->server->self, s, &head, timeout_ms);
    }
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *ctx) {
    bool is_headers = frame->hd.type == NGHTTP2_HEADERS;
    struct grpc_stream *s =
        is_headers || frame->hd.type == NGHTTP2_DATA ? find_stream(h2, frame->hd.stream_id) : NULL;
    if (s == NULL)
        return 0;
    if (is_headers && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        open_call(s);
        grpc_request_forget_headers(ctx);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
        end_input(s);
    return 0;
}

/* -- the end --------------------------------------------------------------------------------- */

void grpc_stream_free(struct grpc_stream *s) {
    struct grpc_session *session = s->session;
    if (s->user != NULL)
        handler_of(s)->closed(s->user);
    if (session->headers_id == s->id) /* nghttp2 rejected its headers */
        session->headers_since = 0;
    drop_message(s);
    grpc_response_release(s);
    LIST_REMOVE(s, link);
    session->stream_count--;
    session->active_at = grpc_session_now(session);
    free(s);
}

static int on_stream_close(nghttp2_session *h2, int32_t id, uint32_t error, void *ctx) {
    (void)error;
    (void)ctx;
    struct grpc_stream *s = find_stream(h2, id);
    if (s != NULL)
        grpc_stream_free(s);
    return 0;
}

void grpc_request_set_callbacks(nghttp2_session_callbacks *callbacks) {
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
}
