/* HTTP/2 connections. nghttp2 does no I/O: input is fed to it when the socket is readable, and its output is collected once per
 * loop iteration. Streams therefore close only inside those two steps, or with their connection. */
#include "protocols/grpc/internal.h"

#include "base/limits.h"
#include "base/logging.h"
#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

enum {
    CONNECTION_WINDOW_BYTES = 16 * 1024 * 1024,
    FRAME_BYTES_MAX = 256 * 1024,
    /* The connection may yield after this much input, which can inflate to many megabytes. */
    INPUT_PIECE_BYTES = 16 * 1024,
    /* Above CONN_OUT_HIGH, where responses stop, so that a slow reader's acknowledgements are still read. */
    OUT_HOLD_BYTES = 4 * CONN_OUT_HIGH,
    QUEUED_FRAMES_MAX = 8 * GRPC_STREAMS_MAX,
    CHECK_MS = 500,
};

int64_t grpc_session_now(const struct grpc_session *s) {
    return loop_now(conn_loop(s->conn));
}

void grpc_session_schedule(struct grpc_session *s) {
    if (s->is_dirty || s->is_closing)
        return;
    s->is_dirty = true;
    LIST_INSERT_HEAD(&s->server->dirty, s, dirty_link);
}

static void unschedule(struct grpc_session *s) {
    if (s->is_dirty)
        LIST_REMOVE(s, dirty_link);
    s->is_dirty = false;
}

static void free_streams(struct grpc_session *s) {
    s->is_closing = true;
    unschedule(s);
    for (struct grpc_stream *stream = LIST_FIRST(&s->streams), *next; stream != NULL;
         stream = next) {
        next = LIST_NEXT(stream, link);
        grpc_stream_free(stream);
    }
}

/* -- output ---------------------------------------------------------------------------------- */

/* False after a fatal error. */
static bool write_frames(struct grpc_session *s) {
    for (;;) {
        const uint8_t *frames;
        ssize_t n = nghttp2_session_mem_send(s->h2, &frames);
        if (n < 0)
            return false;
        buf_add(conn_out(s->conn), frames, (size_t)n);
        if (n > 0)
            continue;
        bool was_full = conn_out_pending(s->conn) > CONN_OUT_HIGH;
        conn_flush(s->conn);
        if (!was_full || conn_out_pending(s->conn) > CONN_OUT_HIGH)
            return true;
    }
}

static void close_gracefully(struct grpc_session *s, enum close_reason reason) {
    free_streams(s);
    conn_close_after_flush(s->conn, reason);
}

static void terminate(struct grpc_session *s, uint32_t error, enum close_reason reason) {
    nghttp2_session_terminate_session(s->h2, error);
    write_frames(s);
    close_gracefully(s, reason);
}

static void flush(struct grpc_session *s) {
    unschedule(s);
    if (!write_frames(s))
        close_gracefully(s, CLOSE_PROTOCOL);
    else if (!nghttp2_session_want_read(s->h2) && !nghttp2_session_want_write(s->h2))
        close_gracefully(s, CLOSE_DONE);
    else
        grpc_response_wake_writers(s);
}

void grpc_server_flush(struct grpc_server *g) {
    /* Connections that are scheduled again wait for the next iteration. */
    struct session_list batch = g->dirty;
    LIST_INIT(&g->dirty);
    if (!LIST_EMPTY(&batch))
        LIST_FIRST(&batch)->dirty_link.le_prev = &LIST_FIRST(&batch);
    while (!LIST_EMPTY(&batch))
        flush(LIST_FIRST(&batch));
}

bool grpc_server_has_output(const struct grpc_server *g) {
    return !LIST_EMPTY(&g->dirty);
}

/* -- events of the connection ---------------------------------------------------------------- */

static void on_readable(struct conn *c) {
    struct grpc_session *s = conn_user(c);
    const struct grpc_server *g = s->server;
    grpc_session_schedule(s);
    for (struct span in = conn_in(c); in.n > 0; in = conn_in(c)) {
        if (!g->handler->is_ready(g->self)) {
            s->is_paused = true;
            conn_pause(c);
            return;
        }
        size_t n = in.n < INPUT_PIECE_BYTES ? in.n : INPUT_PIECE_BYTES;
        ssize_t result = nghttp2_session_mem_recv(s->h2, in.p, n);
        if (result < 0 || nghttp2_session_get_outbound_queue_size(s->h2) > QUEUED_FRAMES_MAX) {
            bool is_flood = result >= 0 || result == NGHTTP2_ERR_FLOODED;
            terminate(s, is_flood ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_PROTOCOL_ERROR,
                      CLOSE_PROTOCOL);
            return;
        }
        conn_consume(c, n);
        if (n < in.n && conn_yield(c))
            return;
    }
}

void grpc_server_resume(struct grpc_server *g) {
    for (struct grpc_session *s = LIST_FIRST(&g->sessions); s != NULL; s = LIST_NEXT(s, link)) {
        if (s->is_paused && !s->is_closing)
            conn_resume(s->conn);
        s->is_paused = false;
    }
}

static void on_ended(struct conn *c) {
    conn_close(c, CLOSE_PEER);
}

static void on_drained(struct conn *c) {
    grpc_session_schedule(conn_user(c));
}

static void on_expired(struct conn *c) {
    struct grpc_session *s = conn_user(c);
    const struct http_limits *limits = &s->server->http->limits;
    int64_t now = grpc_session_now(s);
    bool is_idle = s->stream_count == 0 && now - s->active_at >= limits->idle_timeout_ms;
    bool is_stuck = s->headers_since != 0 && now - s->headers_since >= limits->request_timeout_ms;
    if (!s->is_paused && (is_idle || is_stuck)) {
        terminate(s, NGHTTP2_NO_ERROR, CLOSE_TIMEOUT);
        return;
    }
    for (struct grpc_stream *t = LIST_FIRST(&s->streams); t != NULL; t = LIST_NEXT(t, link)) {
        grpc_request_check_timeout(t);
        grpc_response_check_timeout(t);
    }
    conn_set_deadline(c, CHECK_MS);
}

static void on_closed(struct conn *c, enum close_reason reason) {
    (void)reason;
    struct grpc_session *s = conn_user(c);
    free_streams(s);
    grpc_request_forget_headers(s);
    nghttp2_session_del(s->h2);
    LIST_REMOVE(s, link);
    s->server->session_count--;
    s->server->http->connection_count--;
    free(s);
}

static const struct protocol protocol = {
    .name = "grpc",
    .readable = on_readable,
    .ended = on_ended,
    .drained = on_drained,
    .expired = on_expired,
    .closed = on_closed,
};

static void check_memory(int result) {
    if (result != 0)
        log_fatal("cannot set up HTTP/2: %s", nghttp2_strerror(result));
}

static void adopt(void *self, struct conn *c) {
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, FRAME_BYTES_MAX},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, LIMIT_HEAD},
    };
    struct grpc_server *g = self;
    struct grpc_session *s = mem_alloc(sizeof *s);
    s->server = g;
    s->conn = c;
    TAILQ_INIT(&s->blocked);
    s->opened_at = s->active_at = grpc_session_now(s);
    check_memory(nghttp2_session_server_new2(&s->h2, g->callbacks, s, g->options));
    check_memory(nghttp2_submit_settings(s->h2, NGHTTP2_FLAG_NONE, settings,
                                         sizeof settings / sizeof settings[0]));
    check_memory(nghttp2_session_set_local_window_size(s->h2, NGHTTP2_FLAG_NONE, 0,
                                                       CONNECTION_WINDOW_BYTES));
    LIST_INSERT_HEAD(&g->sessions, s, link);
    g->session_count++;
    g->http->connection_count++;
    conn_set_protocol(c, &protocol);
    conn_set_user(c, s);
    conn_set_in_max(c, FRAME_BYTES_MAX);
    conn_set_out_hold(c, OUT_HOLD_BYTES);
    conn_set_deadline(c, CHECK_MS);
    if (conn_is_ended(c) || g->http->is_draining)
        conn_close(c, CLOSE_DONE);
    else
        on_readable(c);
}

/* -- the server ------------------------------------------------------------------------------ */

struct grpc_server *grpc_server_new(struct http_server *http, const struct grpc_handler *handler,
                                    void *self) {
    struct grpc_server *g = mem_alloc(sizeof *g);
    *g = (struct grpc_server){.http = http, .handler = handler, .self = self};
    check_memory(nghttp2_session_callbacks_new(&g->callbacks));
    grpc_request_set_callbacks(g->callbacks);
    grpc_response_set_callbacks(g->callbacks);
    check_memory(nghttp2_option_new(&g->options));
    nghttp2_option_set_no_auto_window_update(g->options, 1);
    nghttp2_option_set_no_closed_streams(g->options, 1);
    http->http2 = (struct http2_server){.adopt = adopt, .self = g};
    return g;
}

void grpc_server_free(struct grpc_server *g) {
    assert(g->session_count == 0);
    nghttp2_session_callbacks_del(g->callbacks);
    nghttp2_option_del(g->options);
    free(g);
}

void grpc_server_drain(struct grpc_server *g) {
    for (struct grpc_session *s = LIST_FIRST(&g->sessions), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        if (!s->is_closing) {
            nghttp2_submit_goaway(s->h2, NGHTTP2_FLAG_NONE,
                                  nghttp2_session_get_last_proc_stream_id(s->h2), NGHTTP2_NO_ERROR,
                                  NULL, 0);
            grpc_session_schedule(s);
        }
        /* An idle client may not watch its socket, so waiting for it to close would delay the shutdown. */
        if (s->stream_count == 0 && (s->is_closing || write_frames(s)) &&
            conn_out_pending(s->conn) == 0)
            conn_close(s->conn, CLOSE_SHUTDOWN);
    }
}

unsigned grpc_server_connections(const struct grpc_server *g) {
    return g->session_count;
}

void grpc_server_each(const struct grpc_server *g,
                      void (*f)(void *ctx, const struct grpc_connection_view *view), void *ctx) {
    for (struct grpc_session *s = LIST_FIRST(&g->sessions); s != NULL; s = LIST_NEXT(s, link)) {
        const struct grpc_connection_view view = {.conn = s->conn,
                                                  .user_agent = span_str(s->user_agent),
                                                  .age_ms = grpc_session_now(s) - s->opened_at,
                                                  .streams = s->stream_count,
                                                  .first = LIST_FIRST(&s->streams)};
        if (!s->is_closing)
            f(ctx, &view);
    }
}

struct grpc_stream *grpc_stream_next(const struct grpc_stream *s) {
    return LIST_NEXT(s, link);
}

void *grpc_stream_user(const struct grpc_stream *s) {
    return s->user;
}

uint32_t grpc_stream_id(const struct grpc_stream *s) {
    return (uint32_t)s->id;
}

const char *grpc_stream_peer(const struct grpc_stream *s) {
    return conn_peer(s->session->conn);
}
