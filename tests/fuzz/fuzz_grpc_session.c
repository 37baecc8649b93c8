/* An HTTP/2 connection to the gRPC server, with an in-memory connection in place of src/net/. Each step of four bytes sends a frame,
 * acts as the handler, or moves the clock. The handler must hear nothing of a stream after its end, the output must be whole frames,
 * and all memory and reservations must be returned. */
#include "base/be.h"
#include "base/mem.h"
#include "fuzz/checks.h"
#include "protocols/grpc/server.h"

#include <stdlib.h>

enum { STEPS_MAX = 300, CALLS = 8, FRAME_HEADER_BYTES = 9 };
enum {
    DATA,
    HEADERS,
    END_STREAM = 1,
    END_HEADERS = 4,
    RST_STREAM = 3,
    SETTINGS,
    WINDOW_UPDATE = 8
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* -- the connection -------------------------------------------------------------------------- */

static struct conn {
    const struct protocol *protocol;
    void *user;
    struct buf in, out;
    size_t consumed;
    bool is_open, is_finishing, is_paused, is_stalled;
} conn;
static int64_t now;
static struct reply_budget replies = {.bytes_max = SIZE_MAX};

void *conn_user(const struct conn *c) {
    return c->user;
}
void conn_set_user(struct conn *c, void *user) {
    c->user = user;
}
void conn_set_protocol(struct conn *c, const struct protocol *protocol) {
    c->protocol = protocol;
}
struct loop *conn_loop(const struct conn *c) {
    (void)c;
    return NULL;
}
int64_t loop_now(const struct loop *l) {
    (void)l;
    return now;
}
const char *conn_peer(const struct conn *c) {
    (void)c;
    return "127.0.0.1:1";
}
bool conn_is_ended(const struct conn *c) {
    return !c->is_open;
}
struct span conn_in(const struct conn *c) {
    return span_of(c->in.p + c->consumed, c->in.n - c->consumed);
}
void conn_consume(struct conn *c, size_t n) {
    c->consumed += n;
}
void conn_set_in_max(struct conn *c, size_t n) {
    (void)c, (void)n;
}
void conn_set_out_hold(struct conn *c, size_t n) {
    (void)c, (void)n;
}
void conn_set_deadline(struct conn *c, int64_t after_ms) {
    (void)c, (void)after_ms;
}
void conn_pause(struct conn *c) {
    c->is_paused = true;
}
void conn_resume(struct conn *c) {
    c->is_paused = false;
}
bool conn_yield(struct conn *c) {
    (void)c;
    return false;
}
struct buf *conn_out(struct conn *c) {
    assert(c->is_open && !c->is_finishing);
    return &c->out;
}
size_t conn_out_pending(const struct conn *c) {
    return c->out.n;
}
struct reply_budget *conn_reply_budgets(struct loop *loop) {
    (void)loop;
    return &replies;
}
void conn_flush(struct conn *c) {
    size_t at = 0;
    while (at < c->out.n)
        at += FRAME_HEADER_BYTES + (be_get32(c->out.p + at) >> 8);
    assert(at == c->out.n);
    if (!c->is_stalled)
        buf_clear(&c->out);
}
void conn_close(struct conn *c, enum close_reason reason) {
    assert(c->is_open);
    c->is_open = false;
    c->protocol->closed(c, reason);
    assert(replies.bytes == 0);
}
void conn_close_after_flush(struct conn *c, enum close_reason reason) {
    (void)reason;
    c->is_finishing = true;
}

/* -- the handler ----------------------------------------------------------------------------- */

/* Allocated, so that the sanitizer sees a callback after the end. */
struct call {
    struct grpc_stream *stream;
    struct call **slot;
};
static struct call *calls[CALLS];
static bool is_behind;

static void on_closed(void *user) {
    struct call *c = user;
    if (c->slot != NULL)
        *c->slot = NULL;
    free(c);
}

static void on_failed(void *user, enum grpc_code code, const char *text) {
    grpc_stream_finish(((struct call *)user)->stream, code, span_str(text), span_str(text));
    on_closed(user);
}

static void on_half_closed(void *user) {
    on_failed(user, GRPC_OK, "");
}

static void respond(struct call *c, size_t bytes, bool is_released) {
    uint8_t *p = grpc_stream_is_writable(c->stream) ? grpc_stream_append(c->stream, bytes) : NULL;
    if (p != NULL)
        memset(p, 'x', bytes);
    if (is_released)
        grpc_stream_release(c->stream, grpc_stream_position(c->stream));
}

static void on_message(void *user, struct span bytes) {
    if (bytes.n % 4 == 3)
        grpc_stream_stop_reading(((struct call *)user)->stream);
    touch(bytes);
    respond(user, bytes.n, true);
}

static void on_writable(void *user) {
    respond(user, 1, true);
}

static bool is_ready(void *self) {
    (void)self;
    return !is_behind;
}

static void *on_opened(void *self, struct grpc_stream *s, const struct request *head,
                       int64_t timeout_ms) {
    (void)self;
    assert(timeout_ms >= 0);
    touch(head->path);
    touch(head->host);
    struct call *c = mem_alloc(sizeof *c), **slot = &calls[grpc_stream_id(s) / 2 % CALLS];
    c->stream = s;
    if (*slot == NULL) {
        c->slot = slot;
        *slot = c;
    }
    return c;
}

/* -- the client ------------------------------------------------------------------------------ */

static uint8_t *add_frame(uint8_t type, uint8_t flags, uint32_t id, size_t bytes) {
    be_add32(&conn.in, (uint32_t)bytes << 8 | type);
    buf_add_byte(&conn.in, flags);
    be_add32(&conn.in, id);
    uint8_t *payload = memset(buf_reserve(&conn.in, bytes), 0, bytes);
    conn.in.n += bytes;
    return payload;
}

static void add_headers(uint32_t id, uint8_t flags, struct span more) {
    static const char block[] = "\x83\x86\x84\x01\x01h\x0f\x10\x10"
                                "application/grpc";
    uint8_t *p = add_frame(HEADERS, flags, id, sizeof block - 1 + more.n);
    memcpy(p, block, sizeof block - 1);
    memcpy(p + sizeof block - 1, more.p, more.n);
}

static struct span take(struct span *input, size_t bytes) {
    struct span piece = span_of(input->p, bytes < input->n ? bytes : input->n);
    *input = span_of(input->p + piece.n, input->n - piece.n);
    return piece;
}

static void send_step(const uint8_t *step, uint32_t id, struct span *input) {
    struct span raw = take(input, step[0] % 16 < 3 ? step[3] % 64 : 0);
    switch (step[0] % 16) {
    case 0:
        buf_add_span(&conn.in, raw);
        break;
    case 1:
        memcpy(add_frame(step[0] >> 4, step[2], step[1] < 128 ? id : 0, raw.n), raw.p, raw.n);
        break;
    case 2:
        add_headers(id, (step[2] & (END_STREAM | END_HEADERS)) ^ END_HEADERS, raw);
        break;
    case 3:
        be_put32(add_frame(DATA, 0, id, 5) + 1, (uint32_t)step[2] << step[3] % 12);
        break;
    case 4:
        add_frame(DATA, step[3] & END_STREAM, id, (size_t)step[2] << step[3] / 2 % 7);
        break;
    case 5:
        add_frame(RST_STREAM, 0, id, 4);
        break;
    default:
        be_put32(add_frame(WINDOW_UPDATE, 0, step[1] < 128 ? id : 0, 4), 1U << step[2] % 24);
    }
}

static void run_step(struct grpc_server *g, struct span *input) {
    const uint8_t *step = take(input, 4).p;
    struct call *c = calls[step[1] % CALLS];
    unsigned kind = step[0] % 16;
    if (kind < 8) {
        send_step(step, 2U * (step[1] % 32) + 1, input);
    } else if (kind < 10 && c != NULL) {
        respond(c, (size_t)step[2] << step[3] % 14, kind == 8);
    } else if (kind == 10 && c != NULL) {
        on_failed(c, step[2] % (GRPC_UNAUTHENTICATED + 1), " 100% \n");
    } else if (kind == 11) {
        now += step[2];
        conn.protocol->expired(&conn);
    } else if (kind == 12) {
        conn.is_stalled = !conn.is_stalled;
        conn_flush(&conn);
        conn.protocol->drained(&conn);
    } else if (kind == 13) {
        is_behind = !is_behind;
        grpc_server_resume(g);
    } else if (kind == 14 && step[1] == 0) {
        grpc_server_drain(g);
    }
    if (conn.is_open && !conn.is_finishing && !conn.is_paused && step[0] < 128)
        conn.protocol->readable(&conn);
    if (step[0] < 64)
        grpc_server_flush(g);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct grpc_handler handler = {is_ready,    on_opened, on_message, on_half_closed,
                                                on_writable, on_failed, on_closed};
    struct budget budget = {0};
    budget_set_max(&budget, 200000);
    struct http_server http = {.limits = {.body_bytes_max = 400000,
                                          .bodies = &budget,
                                          .request_timeout_ms = 200,
                                          .idle_timeout_ms = 500}};
    struct grpc_server *g = grpc_server_new(&http, &handler, NULL);
    now = 1;
    is_behind = false;
    conn = (struct conn){.in.max = SIZE_MAX, .out.max = SIZE_MAX, .is_open = true};
    buf_add_str(&conn.in, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    add_frame(SETTINGS, 0, 0, 0);
    http.http2.adopt(http.http2.self, &conn);

    struct span input = span_of(data, size);
    for (int i = 0; i < STEPS_MAX && input.n >= 4 && conn.is_open && !conn.is_finishing; i++)
        run_step(g, &input);
    if (conn.is_open)
        conn_close(&conn, CLOSE_PEER);
    assert(budget.bytes == 0 && budget.waiting == 0 && http.connection_count == 0);
    assert(!grpc_server_has_output(g));
    grpc_server_free(g);
    buf_release(&conn.in);
    buf_release(&conn.out);
    return 0;
}
