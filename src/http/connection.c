/* A connection's requests, in order, one at a time:
 *
 *               +--------------- reply sent -----------------+
 *               v                                            |
 *     --> READING --whole request, reply at once-------------+
 *           |  |  --its reply is held back----> HELD ---go on--> (as above)
 *           |  |  --its reply comes later-----> WAITING --it comes--> (as above)
 *           |  |  --its reply comes in pieces-> STREAMING --the last--> (as above)
 *           |  |  --the handler is not ready--> STALLED --go on--> READING
 *           |  +- last reply, broken request, idle, drained --> CLOSING --> closed()
 *           +---- peer or socket gone, from any phase ------> closed()
 *
 * Invariants:
 * H1 A reply that is held back waits in `held`, never in conn_out: the connection flushes that on its own, when the
 *    socket drains and when a TLS handshake ends.
 * H2 A request is consumed before its reply waits; nothing of it is kept, unless the handler does.
 * H3 `inflight` counts the connections that are HELD, WAITING or STREAMING, except uncounted streams; only WAITING ones
 *    have a `later`.
 * H4 After conn_close the connection is gone (closed() was called inside): every path from there
 *    returns without looking at it.
 * H5 A request that has buffered more than LIMIT_BODY_UNRESERVED has a reservation until its memory is freed.
 *    While the reservation waits, the connection is READING but paused.
 * H6 A connection that arrives at a limit (conn_is_probe_only) gets one reply: to a health check, or else 503. */
#include "http/internal.h"

#include "base/limits.h"
#include "base/mem.h"
#include "net/refusals.h"

#include <assert.h>
#include <stdlib.h>

enum {
    PROBE_WAIT_MS = 2000, /* for the request of a connection over the limit */
    HTTP2_PREFACE_BYTES = 24,
    COPIED_MAX = 64 * 1024,   /* a larger body is not copied behind its head */
    KEEP_BYTES = 1024 * 1024, /* a buffer that grew larger is freed after its request */
};

void *connection_user(const struct connection *k) {
    return k->guest == 0 ? k->user : k->guests[k->guest - 1];
}

/* Finds whose request it is. */
static void choose_handler(struct connection *k, const struct request *r) {
    const struct http_server *h = k->server;
    k->guest = 0;
    for (unsigned i = 0; i < h->guest_count; i++) {
        const struct http_guest *guest = &h->guests[i];
        if (!guest->is_its(r))
            continue;
        if (k->guests[i] == NULL)
            k->guests[i] = guest->handler->opened(guest->self, k);
        k->guest = i + 1;
        return;
    }
}

bool connection_is_tls(const struct connection *k) {
    return conn_is_tls(k->conn);
}

const char *connection_peer(const struct connection *k) {
    return conn_peer(k->conn);
}

const char *connection_relay(const struct connection *k) {
    return conn_relay(k->conn);
}

bool connection_is_local(const struct connection *k) {
    return conn_is_local(k->conn);
}

void connection_set_later(struct connection *k, struct later *l) {
    k->later = l;
}

struct reply_account *connection_account(struct connection *k) {
    return conn_account(k->conn);
}

void connection_begin_delivery(struct connection *k) {
    conn_set_reply_class(k->conn, REPLY_DELIVERY);
}

bool connection_is_delivering(const struct connection *k) {
    return conn_reply_class(k->conn) == REPLY_DELIVERY;
}

void connection_charge(struct connection *k, size_t bytes) {
    conn_set_held(k->conn, bytes, false);
}

/* -- the body budget ------------------------------------------------------------------------- */

static bool waits_for_memory(const struct connection *k) {
    return k->reservation != NULL && reservation_is_waiting(k->reservation);
}

static void on_reserved(void *ctx) {
    struct connection *k = ctx;
    conn_set_deadline(k->conn, k->server->limits.request_timeout_ms);
    conn_resume(k->conn);
}

static enum budget_class classify_body(const struct connection *k, const struct request *r) {
    const struct http_handler *handler = handler_of(k);
    if (handler->is_from_consumer != NULL && handler->is_from_consumer(r))
        return BUDGET_CONSUMER;
    return r->is_chunked || request_parser_memory(k->parser) > LIMIT_BODY_SMALL ? BUDGET_LARGE
                                                                                : BUDGET_SMALL;
}

static_assert(LIMIT_BODY_UNRESERVED >= LIMIT_HEAD, "the head is parsed before memory is reserved");

static void reserve_body(struct connection *k) {
    struct budget *budget = k->server->limits.bodies;
    if (budget == NULL || conn_in(k->conn).n <= LIMIT_BODY_UNRESERVED)
        return;
    if (k->reservation == NULL) {
        k->reservation = mem_alloc(sizeof *k->reservation);
        *k->reservation = (struct reservation){
            .budget = budget, .class = k->body_class, .granted = on_reserved, .ctx = k};
    }
    reservation_resize(k->reservation, request_parser_memory(k->parser));
    if (waits_for_memory(k))
        conn_pause(k->conn);
}

static void release_reservation(struct reservation **r) {
    if (*r == NULL)
        return;
    reservation_resize(*r, 0);
    free(*r);
    *r = NULL;
}

/* -- replies --------------------------------------------------------------------------------- */

static unsigned *stream_counter(const struct connection *k) {
    return k->stream->is_uncounted ? &k->server->uncounted_count : &k->server->inflight;
}

static void begin_stream(struct connection *k) {
    struct http_server *h = k->server;
    struct stream *s = k->stream;
    k->phase = PHASE_STREAMING;
    ++*stream_counter(k);
    conn_flush(k->conn);
    conn_set_deadline(k->conn, h->limits.idle_timeout_ms);
    k->is_beginning = true;
    s->more(s);
    if (h->is_draining && k->stream != NULL && s->drain != NULL)
        s->drain(s);
    k->is_beginning = false;
}

/* The reply was sent whole. */
static void end_reply(struct connection *k) {
    if (!k->options.keeps_alive) {
        close_after_flush(k, CLOSE_DONE);
        return;
    }
    k->phase = PHASE_READING;
    conn_flush(k->conn);
    conn_set_deadline(k->conn, k->server->limits.idle_timeout_ms);
}

/* The reply may go: it is in conn_out, or held. */
static void send_reply(struct connection *k) {
    connection_charge(k, 0);
    if (k->held.n > 0) {
        conn_send_after(k->conn, &k->held);
        buf_release(&k->held);
    }
    if (k->body.n > 0)
        conn_send_after(k->conn, &k->body);
    if (k->stream != NULL)
        begin_stream(k);
    else
        end_reply(k);
}

/* Its head is about to be written. */
static void take_stream(struct connection *k, struct stream *s) {
    if (k->options.is_head) {
        s->closed(s);
        return;
    }
    s->connection = k;
    s->conn = k->conn;
    s->is_chunked = !k->options.is_http_1_0;
    s->written = s->taken = 0;
    k->stream = s;
}

static void reply(struct connection *k, const struct reply *r) {
    struct http_server *h = k->server;
    k->has_replied = true;
    if (r->closes || h->is_draining)
        k->options.keeps_alive = false;
    h->reply_counts[r->status / 100]++;
    if (r->stream != NULL) {
        k->options.keeps_alive &= !k->options.is_http_1_0;
        take_stream(k, r->stream);
    }
    k->options.body_follows = r->body->n > COPIED_MAX && !k->options.is_head && r->stream == NULL;
    reply_write(r, &k->options, &h->date, r->is_held ? &k->held : conn_out(k->conn)); /* H1 */
    if (k->options.body_follows) {
        k->body = *r->body;
        buf_init(r->body, k->body.max);
    }
    if (r->is_held) {
        k->phase = PHASE_HELD;
        connection_charge(k, k->held.n + k->body.n);
        h->inflight++;
    } else {
        send_reply(k);
    }
}

/* A problem that the handler is not asked about; the connection ends. */
static void refuse(struct connection *k, struct reply *r, enum close_reason reason) {
    struct http_server *h = k->server;
    k->options = (struct reply_options){.now = h->handler->now(h->self)};
    h->reply_counts[r->status / 100]++;
    reply_write(r, &k->options, &h->date, conn_out(k->conn));
    close_after_flush(k, reason);
    if (k->reservation != NULL) /* now, because the connection lingers for seconds */
        request_parser_reset(k->parser);
    release_reservation(&k->reservation);
}

static void begin_refusal(struct connection *k, struct reply *r, unsigned status, const char *title,
                          const char *detail) {
    reply_init(r, &k->server->body);
    const struct http_server *h = k->server;
    void *self = k->guest == 0 ? h->self : h->guests[k->guest - 1].self;
    handler_of(k)->refuse(self, k, r, status, title, detail);
}

static void connection_run(struct connection *k);

/* Goes on after a reply, or a wait, that ended outside of connection_run. */
static void next(struct connection *k) {
    if (k->phase != PHASE_READING)
        return;
    if (conn_is_ended(k->conn))
        connection_run(k);
    else
        conn_resume(k->conn);
}

void connection_end_stream(struct connection *k, enum stream_ending ending) {
    assert(k->phase == PHASE_STREAMING && k->stream != NULL);
    bool is_now = ending == STREAM_LEAVES || ending == STREAM_BREAKS;
    --*stream_counter(k);
    k->stream = NULL;
    if (is_now || ending == STREAM_IS_LAST || k->server->is_draining)
        k->options.keeps_alive = false;
    if (is_now && !k->is_beginning) {
        k->phase = PHASE_CLOSING;
        conn_flush(k->conn);
        conn_close(k->conn, k->server->is_draining ? CLOSE_SHUTDOWN : CLOSE_DONE);
        return;
    }
    end_reply(k);
    if (!k->is_beginning) /* else who called goes on */
        next(k);
}

void connection_go_on(struct connection *k) {
    if (k->phase == PHASE_STALLED) {
        k->phase = PHASE_READING;
    } else {
        assert(k->phase == PHASE_HELD);
        k->server->inflight--;
        send_reply(k);
    }
    next(k);
}

void connection_answer(struct connection *k, const struct reply *r) {
    assert(k->phase == PHASE_WAITING && k->later == NULL);
    k->server->inflight--;
    reply(k, r);
    next(k);
}

/* -- requests -------------------------------------------------------------------------------- */

bool connection_keep(struct connection *k, const struct request *r, struct kept_request *ret_kept) {
    void *memory = conn_take(k->conn, r->bytes);
    if (memory == NULL)
        return false;
    *ret_kept = (struct kept_request){
        .request = *r, .memory = memory, .parser = k->parser, .reservation = k->reservation};
    k->reservation = NULL;
    k->parser = request_parser_new(k->server->limits.body_bytes_max, &k->server->handler->wants);
    return true;
}

void kept_request_release(struct kept_request *r) {
    request_parser_free(r->parser);
    free(r->memory);
    release_reservation(&r->reservation);
}

/* False: it is to come again in another turn, and was not consumed. */
static bool answer(struct connection *k, const struct request *request) {
    struct http_server *h = k->server;
    const struct request_parser *parser = k->parser;
    struct reply r;
    k->options = (struct reply_options){
        .is_http_1_0 = request->is_http_1_0,
        .keeps_alive = request->keep_alive,
        .is_head = request->method == METHOD_HEAD,
    };
    reply_init(&r, &h->body);
    choose_handler(k, request);
    conn_set_reply_class(k->conn, REPLY_OTHER);
    enum outcome outcome = handler_of(k)->handle(connection_user(k), request, &r);
    k->options.now = h->handler->now(h->self);

    k->has_begun = outcome == OUTCOME_AGAIN;
    if (outcome == OUTCOME_AGAIN)
        return false;
    void *input = NULL;
    if (k->parser == parser) { /* else it was kept */
        /* A large buffer is freed with its reservation, even if a pipelined request follows in it. */
        input = k->reservation != NULL ? conn_take(k->conn, request->bytes) : NULL;
        if (input == NULL)
            conn_consume(k->conn, request->bytes);
        release_reservation(&k->reservation);
        request_parser_reset(k->parser);
    }
    if (outcome == OUTCOME_LATER) {
        k->phase = PHASE_WAITING;
        h->inflight++;
        conn_set_deadline(k->conn, 0);
    } else {
        reply(k, &r);
    }
    free(input);
    buf_trim(&h->body, KEEP_BYTES);
    return true;
}

static void refuse_broken(struct connection *k, const struct request_failure *failure) {
    struct reply r;
    if (failure->status == 413)
        refusal_note(conn_loop(k->conn), SERVER_LIMIT_SIZE, conn_peer(k->conn));
    begin_refusal(k, &r, failure->status,
                  failure->status == 400 ? "malformed request" : "too large", failure->detail);
    refuse(k, &r, failure->status == 400 ? CLOSE_PROTOCOL : CLOSE_LIMIT);
}

/* The head is here and the body is not: says no before it comes, or asks for it. */
static void look_at_head(struct connection *k, const struct request *request) {
    struct reply r;
    reply_init(&r, &k->server->body);
    choose_handler(k, request);
    k->body_class = classify_body(k, request);
    if (!handler_of(k)->admits(connection_user(k), request, &r)) {
        refuse(k, &r, CLOSE_DONE);
    } else if (request->expects_continue) {
        buf_add_str(conn_out(k->conn), "HTTP/1.1 100 Continue\r\n\r\n");
        conn_flush(k->conn);
    }
}

/* There is no whole request yet. */
static void wait_for_more(struct connection *k) {
    if (conn_is_ended(k->conn)) {
        close_after_flush(k, CLOSE_PEER);
        return;
    }
    if (!k->has_begun) {
        k->has_begun = true;
        conn_set_deadline(k->conn, k->server->limits.request_timeout_ms);
    }
    reserve_body(k);
}

/* Empty lines before a request are nothing (some clients end a body with one). */
static struct span next_input(struct connection *k) {
    struct span in = conn_in(k->conn);
    size_t n = 0;
    while (!k->has_begun && n < in.n && (in.p[n] == '\r' || in.p[n] == '\n'))
        n++;
    if (n > 0)
        conn_consume(k->conn, n);
    return conn_in(k->conn);
}

/* So far `in` is the beginning of a GET. */
static bool is_get_or_head(struct span in) {
    size_t n = in.n < 4 ? in.n : 4;
    return memcmp(in.p, "GET ", n) == 0 || memcmp(in.p, "HEAD", n) == 0;
}

void connection_stall(struct connection *k) {
    k->phase = PHASE_STALLED;
    conn_pause(k->conn);
}

/* True when reading must wait for the handler. */
static bool is_stalled(struct connection *k) {
    if (k->phase != PHASE_STALLED && !k->server->handler->is_ready(k->user))
        connection_stall(k);
    return k->phase == PHASE_STALLED;
}

static void refuse_over_limit(struct connection *k) {
    struct reply r;
    refusal_note_connection(k->conn, !k->is_refused);
    begin_refusal(k, &r, 503, "too many connections", "the connection limit is reached");
    r.retry_after_s = 1;
    refuse(k, &r, CLOSE_LIMIT);
}

static bool is_probe(const struct request *r) {
    static const char *const paths[] = {"/healthz", "/readyz", "/metrics", NULL};
    return span_is_one_of(r->path, paths) ||
           span_starts_with_nocase(r->path, "/api/health/checks/");
}

/* H6 */
static void run_probe(struct connection *k, struct span in) {
    struct request request;
    struct request_failure failure;
    enum parsed parsed =
        is_get_or_head(in) ? request_parse(k->parser, in, &request, &failure) : PARSED_FAILED;
    if (parsed == PARSED_WHOLE && is_probe(&request)) {
        request.keep_alive = false;
        if (!answer(k, &request) && !is_stalled(k))
            conn_resume(k->conn);
    } else if (parsed != PARSED_MORE || conn_is_ended(k->conn)) {
        refuse_over_limit(k);
    }
}

/* Works on what has come in. */
static void connection_run(struct connection *k) {
    for (bool is_first = true;; is_first = false) {
        if (k->phase != PHASE_READING || waits_for_memory(k) || !conn_has_room(k->conn))
            return;
        struct span in = next_input(k);
        if (in.n == 0) {
            if (conn_is_ended(k->conn))
                close_after_flush(k, CLOSE_PEER);
            return;
        }
        if (!is_first && conn_yield(k->conn))
            return;
        if (conn_is_probe_only(k->conn)) {
            run_probe(k, in);
            return;
        }
        if (!is_get_or_head(in) && is_stalled(k))
            return;

        struct request request;
        struct request_failure failure;
        switch (request_parse(k->parser, in, &request, &failure)) {
        case PARSED_WHOLE:
            if (!answer(k, &request)) {
                if (!is_stalled(k))
                    conn_resume(k->conn);
                return;
            }
            break;
        case PARSED_HEAD:
            look_at_head(k, &request);
            if (k->phase == PHASE_READING)
                wait_for_more(k);
            return;
        case PARSED_MORE:
            wait_for_more(k);
            return;
        case PARSED_FAILED:
            refuse_broken(k, &failure);
            return;
        }
    }
}

/* -- what the connection tells --------------------------------------------------------------- */

static bool on_opened(struct conn *c, void *listener_ctx) {
    struct http_server *h = listener_ctx;
    bool is_over =
        h->connection_count - h->refused_count - h->uncounted_count >= h->limits.connections_max;
    bool is_probe_only = is_over || conn_is_probe_only(c);
    if (h->is_draining)
        return false;
    if (is_probe_only && !conn_use_reserve(c)) {
        refusal_note_connection(c, !is_over);
        return false;
    }

    struct connection *k = mem_alloc(sizeof *k);
    k->conn = c;
    k->server = h;
    k->is_refused = is_over;
    buf_init(&k->held, CONN_OUT_MAX);
    k->next = h->connections;
    if (k->next != NULL)
        k->next->link = &k->next;
    k->link = &h->connections;
    h->connections = k;
    h->connection_count++;
    h->refused_count += is_over ? 1 : 0;
    conn_set_user(c, k);

    k->user = h->handler->opened(h->self, k);
    k->parser = request_parser_new(h->limits.body_bytes_max, &h->handler->wants);
    conn_set_in_max(c, request_bytes_max(h->limits.body_bytes_max));
    conn_set_deadline(c, is_probe_only ? PROBE_WAIT_MS : h->limits.idle_timeout_ms);
    return true;
}

static void on_closed(struct conn *c, enum close_reason reason);

static bool is_http2(const struct connection *k) {
    if (k->has_replied || k->phase != PHASE_READING || k->server->http2.adopt == NULL ||
        conn_is_probe_only(k->conn))
        return false;
    struct span in = conn_in(k->conn);
    return in.n >= 4 && memcmp(in.p, "PRI ", 4) == 0;
}

static void on_readable(struct conn *c) {
    struct connection *k = conn_user(c);
    if (is_http2(k)) {
        if (conn_in(c).n <= HTTP2_PREFACE_BYTES) /* a real client follows it with its settings */
            return;
        const struct http2_server *http2 = &k->server->http2;
        on_closed(c, CLOSE_DONE);
        http2->adopt(http2->self, c);
        return;
    }
    if (k->phase == PHASE_READING)
        connection_run(k);
    else
        conn_pause(c); /* a request sent ahead: until the reply before it has gone */
}

static void on_ended(struct conn *c) {
    struct connection *k = conn_user(c);
    if ((k->phase == PHASE_WAITING && k->later->ends_with_peer) ||
        (k->phase == PHASE_STREAMING && k->stream->ends_with_peer))
        conn_close(c, CLOSE_PEER);
    else
        connection_run(k);
}

static void on_drained(struct conn *c) {
    struct connection *k = conn_user(c);
    if (k->phase == PHASE_STREAMING)
        k->stream->more(k->stream);
    else
        connection_run(k);
}

static void on_expired(struct conn *c) {
    struct connection *k = conn_user(c);
    if (k->phase == PHASE_STREAMING) {
        if (stream_is_stuck(k->stream))
            conn_close(c, CLOSE_TIMEOUT);
        else
            conn_set_deadline(c, k->server->limits.idle_timeout_ms);
        return;
    }
    if (k->phase == PHASE_STALLED) /* the request must still time out once reading resumes */
        conn_set_deadline(c, k->server->limits.request_timeout_ms);
    if (k->phase != PHASE_READING)
        return; /* it is ours that takes long */
    if (k->is_refused) {
        refuse_over_limit(k);
        return;
    }
    if (!k->has_begun) {
        conn_close(c, CLOSE_TIMEOUT);
        return;
    }
    struct reply r;
    if (waits_for_memory(k)) {
        refusal_note(conn_loop(c), SERVER_LIMIT_REQUEST_MEMORY, conn_peer(c));
        begin_refusal(k, &r, 503, "too many uploads",
                      "other requests are using all memory for request bodies");
        r.retry_after_s = 1;
    } else {
        begin_refusal(k, &r, 408, "request timeout", "the complete request did not arrive in time");
    }
    refuse(k, &r, CLOSE_TIMEOUT);
}

static void on_closed(struct conn *c, enum close_reason reason) {
    struct connection *k = conn_user(c);
    struct http_server *h = k->server;
    if (k->phase == PHASE_HELD || k->phase == PHASE_WAITING)
        h->inflight--;
    else if (k->phase == PHASE_STREAMING)
        --*stream_counter(k);
    if (k->later != NULL)
        k->later->closed(k->later);
    if (k->stream != NULL) {
        k->stream->was_closed_by_peer = reason == CLOSE_PEER;
        k->stream->closed(k->stream);
    }
    h->handler->closed(k->user);
    for (unsigned i = 0; i < h->guest_count; i++) {
        if (k->guests[i] != NULL)
            h->guests[i].handler->closed(k->guests[i]);
    }

    *k->link = k->next;
    if (k->next != NULL)
        k->next->link = k->link;
    h->connection_count--;
    h->refused_count -= k->is_refused ? 1 : 0;
    request_parser_free(k->parser);
    release_reservation(&k->reservation);
    buf_release(&k->held);
    buf_release(&k->body);
    free(k);
}

const struct protocol http_protocol = {
    .name = "http",
    .answers_probes = true,
    .opened = on_opened,
    .readable = on_readable,
    .ended = on_ended,
    .drained = on_drained,
    .expired = on_expired,
    .closed = on_closed,
};
