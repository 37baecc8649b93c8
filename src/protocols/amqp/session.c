/* A connection: its frames in, its output in order, its end.
 *
 *   AWAIT_... --handshake.c--> OPEN --connection.close: gives all back, close-ok--> done
 *       \                       \--an error: connection.close--> CLOSING --close-ok--> done
 *        \--an error------------------------------------------/     \--LIMIT_AMQP_GRACE_MS--> gone
 *
 * "done" closes when all output was sent; the peer or the socket may be gone at any time. After our close-ok, the client has
 * LIMIT_AMQP_GRACE_MS to close the socket first: some clients take its end for an error while they process that frame.
 *
 * Invariants, beside those of front.h:
 * S1 A session is freed in closed() only, and nothing that a frame's handler calls closes it at once:
 *    they fail it or finish it. So a handler may go on looking at it.
 * S2 `held` is empty, or `commit` waits, or it is dirty, or it waits for the connection to drain,
 *    possibly behind a body (bodies.c): nothing is held and forgotten.
 * S3 It is paused for a reason that ends: the disk (stall), its output (commit, drained), room on the
 *    disk or in memory (session_look_at_disk), the body budget (on_reserved), much to settle
 *    (session_settled), a prefetch (on_retry). Each end calls resume(), which looks at all reasons anew. */
#include "protocols/amqp/front.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/memory.h"
#include "engine/prefetch.h"
#include "net/refusals.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    HELD_KEEP_BYTES = 256 * 1024,
    WRITE_BYTES =
        256 * 1024, /* per write; the connection copies the part that the socket refuses */
    BODIES_UNSENT =
        8, /* large ones, when it is not read any more: it asked for them by basic.get */
};

struct span session_vhost(const struct session *s) {
    return span_str(s->vhost);
}

/* -- output ---------------------------------------------------------------------------------- */

static void make_dirty(struct session *s) {
    if (s->link_dirty != NULL)
        return;
    s->next_dirty = s->amqp->dirty;
    if (s->next_dirty != NULL)
        s->next_dirty->link_dirty = &s->next_dirty;
    s->link_dirty = &s->amqp->dirty;
    s->amqp->dirty = s;
}

static void make_clean(struct session *s) {
    if (s->link_dirty == NULL)
        return;
    *s->link_dirty = s->next_dirty;
    if (s->next_dirty != NULL)
        s->next_dirty->link_dirty = s->link_dirty;
    s->link_dirty = NULL;
}

static bool holds_output(const struct session *s) {
    return byte_queue_size(&s->held) > 0 || s->bodies != NULL;
}

static struct buf *out_of(struct session *s, bool after_commit) {
    make_dirty(s);
    s->held_is_new |= after_commit;
    return after_commit || holds_output(s) ? &s->held.back : conn_out(s->conn);
}

struct buf *session_out(struct session *s, bool after_commit) {
    if (s->phase != CLOSING)
        return out_of(s, after_commit);
    buf_clear(&s->amqp->sink);
    return &s->amqp->sink;
}

void session_send(struct session *s, uint32_t id, void *decoded) {
    method_write(session_out(s, false), 0, id, decoded);
}

/* Sends the next piece of the first n held bytes. */
static void send_held(struct session *s, size_t n) {
    struct span piece = byte_queue_take(&s->held, n < WRITE_BYTES ? n : WRITE_BYTES);
    s->sent_at = loop_now(s->amqp->service->loop);
    conn_write(s->conn, piece);
    byte_queue_trim(&s->held, HELD_KEEP_BYTES + 4 * s->window.bytes);
    s->held_free -= piece.n;
    s->held_covered -= piece.n < s->held_covered ? piece.n : s->held_covered;
    bodies_moved(s, piece.n);
}

/* Of what is held, the first n bytes are on disk. */
static void set_free(struct session *s, size_t n) {
    s->held_free = n;
    bodies_on_disk(s, n);
}

/* Sends the durable output and the bodies within it. If the socket is full, on_drained continues. */
static void send_free(struct session *s) {
    while (conn_out_pending(s->conn) <= CONN_OUT_HIGH) {
        size_t first = bodies_first(s), n = first < s->held_free ? first : s->held_free;
        if (n > 0)
            send_held(s, n);
        else if (first > 0 || !bodies_send(s))
            return;
    }
}

/* Sends what may go, and has the rest wait. */
static void send_ready(struct session *s) {
    struct service *service = s->amqp->service;
    size_t held = byte_queue_size(&s->held);
    if (s->held_is_new)
        s->held_position = service_position(service);
    s->held_is_new = false;
    if (held > s->held_free && service_is_committed(service, s->held_position)) {
        barrier_cancel(&service->barrier, &s->commit);
        set_free(s, held);
    } else if (held > s->held_free && s->commit.link == NULL) {
        s->held_covered = held;
        service_wait(service, &s->commit);
    }
    send_free(s);
    session_charge(s);
    if (conn_out(s->conn)->n > 0) {
        s->sent_at = loop_now(service->loop);
        conn_flush(s->conn);
    }
    if (s->awaits_body) {
        loop_timer_start(&s->retry, PREFETCH_RETRY_MS);
    } else if ((s->held_free > 0 || bodies_first(s) == 0) &&
               conn_out_pending(s->conn) <= CONN_OUT_HIGH) {
        make_dirty(s); /* else drained() comes */
        loop_again(service->loop);
    }
    if (s->is_done && !s->awaits_disconnect && !holds_output(s))
        conn_close_after_flush(s->conn, CLOSE_DONE);
}

static size_t unsent_bytes(const struct session *s) {
    return byte_queue_size(&s->held) + conn_out_pending(s->conn);
}

size_t session_backlog(const struct session *s) {
    return send_window_excess(&s->window, unsent_bytes(s));
}

bool session_is_congested(struct session *s, bool is_pressed) {
    bool is_over = is_pressed ? session_backlog(s) > LIMIT_AMQP_PRESSED
                              : send_window_overrun(&s->window, unsent_bytes(s)) > CONN_OUT_HIGH;
    bool is_so = s->bodies != NULL || is_over;
    s->is_starved |= is_so;
    return is_so;
}

/* -- reading stops and goes on ----------------------------------------------------------------- */

size_t session_unsent_max(const struct amqp *a) {
    size_t payload = a->service->limits.payload_bytes_most;
    return LIMIT_AMQP_UNSENT +
           (payload > LIMIT_PAYLOAD_OF_AMQP ? payload - LIMIT_PAYLOAD_OF_AMQP : 0);
}

/* It sends without reading what it is told. */
static bool is_clogged(const struct session *s) {
    return session_backlog(s) > session_unsent_max(s->amqp) || s->body_count > BODIES_UNSENT;
}

static bool is_blocked(const struct session *s) {
    return s->phase == OPEN && (s->no_room != NULL || (s->amqp->is_blocked && s->has_published));
}

static bool is_stalled(struct session *s) {
    struct service *service = s->amqp->service;
    if (s->stall.link != NULL)
        return true;
    if (!service_is_behind(service))
        return false;
    service_wait(service, &s->stall);
    return true;
}

/* What it asked for takes several turns, and nothing may overtake that. */
static bool is_at_work(const struct session *s) {
    return s->is_settling || s->is_postponed || s->leaving > 0;
}

bool session_waits_for_us(const struct session *s) {
    return s->is_paused &&
           (is_blocked(s) || s->stall.link != NULL || byte_queue_size(&s->held) > s->held_free ||
            is_at_work(s) || reservation_is_waiting(&s->reservation));
}

static void tell_blocked(struct session *s) {
    if (!s->can_blocked || s->was_told_blocked)
        return;
    s->was_told_blocked = true;
    bool is_memory = engine_memory_is_full(s->amqp->service->engine);
    amqp_connection_blocked_t blocked = {
        .reason = method_str(is_memory ? "low on memory" : "low on disk")};
    session_send(s, AMQP_CONNECTION_BLOCKED_METHOD, &blocked);
}

/* True when nothing is read now; S3. */
static inline bool must_wait(struct session *s) {
    if (is_blocked(s)) {
        tell_blocked(s);
        s->is_paused = true;
        if (conn_is_ended(s->conn)) /* nobody would hear what becomes of the rest */
            session_finish(s, CLOSE_PEER);
    } else {
        s->is_paused = is_at_work(s) || reservation_is_waiting(&s->reservation) || is_clogged(s) ||
                       is_stalled(s);
    }
    if (s->is_paused)
        conn_pause(s->conn);
    return s->is_paused;
}

/* A reason to wait has ended. */
static void resume(struct session *s) {
    if (s->is_starved && !session_is_congested(s, false)) {
        s->is_starved = false;
        consumer_group_wake(&s->group);
    }
    if (!s->is_paused || is_blocked(s) || is_at_work(s) || s->stall.link != NULL || is_clogged(s) ||
        reservation_is_waiting(&s->reservation))
        return;
    s->is_paused = false;
    s->heard_at = loop_now(s->amqp->service->loop);
    conn_resume(s->conn);
}

static void on_commit(struct barrier_waiter *w) {
    struct session *s = (struct session *)(void *)((char *)w - offsetof(struct session, commit));
    if (s->is_starved && s->bodies == NULL && conn_out_pending(s->conn) == 0)
        send_window_grow(&s->amqp->service->bodies, &s->window);
    /* What was held later may be covered by now; send_ready() knows. Else it waits on. */
    if (!service_is_committed(s->amqp->service, s->held_position))
        set_free(s, s->held_covered);
    send_ready(s);
    resume(s);
}

void session_flush(struct session *s) {
    make_clean(s);
    send_ready(s);
    resume(s);
}

void session_settled(struct session *s) {
    if (is_at_work(s))
        return;
    if (conn_is_ended(s->conn) && conn_in(s->conn).n == 0)
        session_finish(s, CLOSE_PEER); /* it left meanwhile */
    else
        resume(s);
}

void session_postpone(struct session *s) {
    s->is_postponed = true;
    loop_timer_start(&s->retry, PREFETCH_RETRY_MS);
}

static void on_retry(struct loop_timer *t) {
    struct session *s = (struct session *)(void *)((char *)t - offsetof(struct session, retry));
    s->is_postponed = s->awaits_body = false;
    reply_wait_cancel(&s->memory);
    session_flush(s);
}

static void on_stall(struct barrier_waiter *w) {
    resume((struct session *)(void *)((char *)w - offsetof(struct session, stall)));
}

static void on_reserved(void *ctx) {
    struct session *s = ctx;
    make_dirty(s); /* session_flush resumes it */
    loop_again(s->amqp->service->loop);
}

void session_wait_for_room(struct channel *c) {
    struct amqp *a = c->session->amqp;
    a->awaits_disk_space |= !service_has_room(a->service);
    c->session->no_room = c;
    (void)must_wait(c->session);
}

/* What waits for room is tried again. */
static void try_again(struct session *s) {
    struct channel *c = s->no_room;
    s->no_room = NULL;
    if (c != NULL && !publish_again(c))
        tx_again(c);
}

void session_look_at_disk(struct amqp *a) {
    bool is_full = !service_has_room(a->service);
    bool has_changed = is_full != a->is_blocked;
    a->is_blocked = a->awaits_disk_space = is_full;
    for (struct session *s = a->sessions; s != NULL; s = s->next) {
        publish_report_blocked(s);
        if (s->phase != OPEN || !s->has_published || (!has_changed && s->no_room == NULL))
            continue;
        if (!is_full)
            try_again(s);
        if (is_blocked(s)) {
            (void)must_wait(s);
            continue;
        }
        if (s->was_told_blocked)
            session_send(s, AMQP_CONNECTION_UNBLOCKED_METHOD, NULL);
        s->was_told_blocked = false;
        resume(s);
    }
}

/* -- the end --------------------------------------------------------------------------------- */

void session_wind_up(struct session *s) {
    if (s->is_wound_up)
        return;
    s->is_wound_up = true;
    deliveries_forget(s);
    s->had_several = s->group.in_flight > 1;
    for (uint32_t i = 0; i < s->channel_cap; i++)
        if (s->channels[i] != NULL)
            channel_free(s->channels[i]);
    consumer_group_end(&s->group);
}

void session_finish(struct session *s, enum close_reason reason) {
    if (s->is_done)
        return;
    log_debug("amqp %s: %s", conn_peer(s->conn), close_reason_text(reason));
    s->was_dropped = s->phase == OPEN && reason == CLOSE_PEER;
    s->phase = CLOSING;
    s->is_done = true;
    conn_set_deadline(s->conn, LIMIT_AMQP_GRACE_MS); /* of what is held */
    make_dirty(s);
}

/* Confirms that are due are said before the last word. */
static void write_confirms(struct session *s) {
    for (uint32_t i = 0; i < s->channel_cap; i++)
        if (s->channels[i] != NULL)
            confirms_write(s->channels[i]);
}

static void link_failed(struct session *s) {
    s->next_failed = s->amqp->failed;
    if (s->next_failed != NULL)
        s->next_failed->link_failed = &s->next_failed;
    s->link_failed = &s->amqp->failed;
    s->amqp->failed = s;
}

static void unlink_failed(struct session *s) {
    if (s->link_failed == NULL)
        return;
    *s->link_failed = s->next_failed;
    if (s->next_failed != NULL)
        s->next_failed->link_failed = s->link_failed;
    s->link_failed = NULL;
}

void session_fail(struct session *s, enum code code, uint32_t method, const char *format, ...) {
    if (s->phase == CLOSING)
        return;
    char why[512], text[640];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why, sizeof why, format, arguments);
    va_end(arguments);
    int n = snprintf(text, sizeof text, "%s - %s", code_name(code), why);
    struct span cut = span_cut_utf8(span_of(text, n > 0 ? (size_t)n : 0), UINT8_MAX);
    text[cut.n] = 0;
    session_mend_text(text);
    if (!s->is_told)
        session_tell_failed(s, span_str(s->user), code, method, why);

    write_confirms(s);
    amqp_connection_close_t close = {
        .reply_code = (uint16_t)code,
        .reply_text = method_bytes(cut),
        .class_id = METHOD_CLASS(method),
        .method_id = METHOD_NUMBER(method),
    };
    session_send(s, AMQP_CONNECTION_CLOSE_METHOD, &close);
    s->phase = CLOSING;
    s->is_paused = false; /* its answer is heard, whatever it waited for */
    s->is_postponed = false;
    conn_resume(s->conn);
    conn_set_deadline(s->conn, LIMIT_AMQP_GRACE_MS);
    link_failed(s);
}

static void tell_closed(struct session *s) {
    s->is_asked_to_end = false;
    method_write(out_of(s, true), 0, AMQP_CONNECTION_CLOSE_OK_METHOD, NULL);
    session_finish(s, CLOSE_DONE);
    s->awaits_disconnect = !conn_is_ended(s->conn) && !s->amqp->is_draining;
}

static void stop_awaiting_disconnect(struct session *s) {
    s->awaits_disconnect = false;
    make_dirty(s);
}

void session_answer_close(struct session *s) {
    if (s->phase == CLOSING) {
        tell_closed(s);
        return;
    }
    for (uint32_t i = 0; i < s->channel_cap; i++) {
        if (s->channels[i] != NULL && !deliveries_prefetch_return(s->channels[i])) {
            session_postpone(s);
            return;
        }
    }
    service_serve(s->amqp->service);
    write_confirms(s);
    s->phase = CLOSING;
    s->was_closed = s->is_asked_to_end = true;
    link_failed(s);
}

/* -- frames ---------------------------------------------------------------------------------- */

/* The next whole piece of input; false: there is none. */
static bool take_next(struct session *s, struct span in) {
    struct frame f;
    const char *why;
    if (s->phase == AWAIT_HEADER) {
        size_t n = handshake_header(s, in);
        conn_consume(s->conn, n);
        return n > 0;
    }
    switch (frame_read(in, s->frame_max, &f, &why)) {
    case FRAME_WHOLE:
        session_take_frame(s, &f);
        if (!s->is_postponed)
            conn_consume(s->conn, f.bytes);
        return true;
    case FRAME_MORE:
        return false;
    case FRAME_BAD:
        /* Where the next frame begins, nobody knows: no close-ok can be waited for. */
        session_fail(s, CODE_FRAME_ERROR, 0, "%s", why);
        session_finish(s, CLOSE_PROTOCOL);
        return true;
    }
    return false;
}

/* Works on what has come in. */
static void run(struct session *s) {
    for (unsigned frames = 1; frames <= LIMIT_AMQP_FRAMES; frames++) {
        struct span in = conn_in(s->conn);
        if (s->is_done) {
            conn_consume(s->conn, in.n);
            in.n = 0;
        }
        if (in.n > 0 && s->phase != CLOSING && must_wait(s))
            return;
        if (in.n > 0 && frames % AMQP_FRAMES_PER_YIELD == 0 && conn_yield(s->conn))
            return;
        if (queue_declare_waits(s, in))
            break;
        if (in.n == 0 || !take_next(s, in)) {
            if (conn_is_ended(s->conn) && !is_at_work(s))
                session_finish(s, CLOSE_PEER);
            return;
        }
    }
    conn_resume(s->conn); /* the rest in another turn */
}

/* -- what the connection tells --------------------------------------------------------------- */

static bool on_opened(struct conn *c, void *listener_ctx) {
    struct amqp *a = listener_ctx;
    const bool is_full = a->session_count >= a->service->limits.connections_max;
    if (is_full)
        refusal_note_connection(c, false);
    if (is_full || a->is_draining)
        return false;
    struct session *s = mem_alloc(sizeof *s);
    s->amqp = a;
    s->conn = c;
    s->frame_max = FRAME_MAX_FIRST;
    s->heard_at = s->sent_at = loop_now(a->service->loop);
    consumer_group_init(&s->group);
    buf_init(&s->consumed_queue, SIZE_MAX);
    s->commit.done = on_commit;
    s->stall.done = on_stall;
    loop_timer_init(a->service->loop, &s->retry, on_retry);
    s->reservation =
        (struct reservation){.budget = &a->service->bodies, .granted = on_reserved, .ctx = s};
    byte_queue_init(&s->held, CONN_OUT_MAX);
    s->next = a->sessions;
    if (s->next != NULL)
        s->next->link = &s->next;
    s->link = &a->sessions;
    a->sessions = s;
    a->session_count++;
    conn_set_user(c, s);
    conn_set_in_max(c, (size_t)2 * FRAME_MAX_FIRST);
    conn_set_deadline(c, LIMIT_AMQP_HANDSHAKE_MS);
    return true;
}

static void on_readable(struct conn *c) {
    enum { HEADER_BYTES = 8 };
    struct session *s = conn_user(c);
    const struct amqp_guest *guest = &s->amqp->service->amqp_guest;
    if (s->phase == AWAIT_HEADER && guest->protocol != NULL && conn_in(c).n >= HEADER_BYTES &&
        guest->accepts(span_of(conn_in(c).p, HEADER_BYTES))) {
        conn_hand_over(c, guest->protocol, guest->ctx);
        return;
    }
    s->heard_at = loop_now(s->amqp->service->loop);
    s->amqp->service->is_streamed |= s->commit.link != NULL;
    run(s);
}

static void on_ended(struct conn *c) {
    struct session *s = conn_user(c);
    if (s->awaits_disconnect)
        stop_awaiting_disconnect(s);
    /* What it sent before it left still counts, unless that may take for ever. */
    if (is_blocked(s))
        session_finish(s, CLOSE_PEER);
    else if (!s->is_paused)
        run(s);
}

static void on_drained(struct conn *c) {
    struct session *s = conn_user(c);
    s->heard_at = loop_now(s->amqp->service->loop); /* it read all there was */
    if (s->bodies != NULL || s->held_free > 0) {
        if (s->phase == CLOSING)
            conn_set_deadline(s->conn, LIMIT_AMQP_GRACE_MS);
        send_ready(s);
    }
    resume(s);
}

static void on_expired(struct conn *c) {
    struct session *s = conn_user(c);
    if (s->awaits_disconnect && !holds_output(s))
        conn_close_after_flush(c, CLOSE_TIMEOUT);
    else
        conn_close(c, CLOSE_TIMEOUT);
}

static void on_closed(struct conn *c, enum close_reason reason) {
    struct session *s = conn_user(c);
    struct amqp *a = s->amqp;
    log_debug("amqp %s: %s%s%s: gone: %s", conn_peer(c), s->user != NULL ? s->user : "-",
              s->name != NULL ? " " : "", s->name != NULL ? s->name : "",
              close_reason_text(reason));
    s->was_dropped |= s->phase == OPEN && reason == CLOSE_PEER;
    s->phase = CLOSING; /* what is still said to it is lost */
    session_wind_up(s);
    make_clean(s);
    unlink_failed(s);
    barrier_cancel(&a->service->barrier, &s->commit);
    barrier_cancel(&a->service->barrier, &s->stall);
    loop_timer_close(&s->retry);
    *s->link = s->next;
    if (s->next != NULL)
        s->next->link = s->link;
    a->session_count--;
    bodies_release(s);
    byte_queue_release(&s->held);
    send_window_release(&a->service->bodies, &s->window);
    buf_release(&s->consumed_queue);
    free(s->channels);
    free(s->vhost);
    free(s->user);
    free(s->name);
    free(s->client);
    free(s->version);
    free(s->process);
    free(s);
}

const struct protocol amqp_protocol = {
    .name = "amqp",
    .opened = on_opened,
    .readable = on_readable,
    .ended = on_ended,
    .drained = on_drained,
    .expired = on_expired,
    .closed = on_closed,
};

/* -- for the turn ------------------------------------------------------------------------------ */

void session_end_failed(struct amqp *a) {
    for (unsigned n = 0; n < LIMIT_AMQP_ENDS && a->failed != NULL; n++) {
        struct session *s = a->failed;
        unlink_failed(s);
        session_wind_up(s);
        if (s->is_asked_to_end)
            tell_closed(s);
    }
}

void session_flush_dirty(struct amqp *a) {
    unsigned ends = 0;
    for (struct session *s = a->dirty, *next; s != NULL; s = next) {
        next = s->next_dirty;
        if (!s->is_done || ++ends <= LIMIT_AMQP_ENDS)
            session_flush(s); /* may free it, and make others dirty: they are in front */
    }
}

void session_drain(struct session *s) {
    if (s->phase == OPEN) {
        session_wind_up(s); /* with its confirms */
        session_fail(s, CODE_CONNECTION_FORCED, 0,
                     "broker forced connection closure with reason 'shutdown'");
    } else if (s->phase != CLOSING) {
        session_finish(s, CLOSE_SHUTDOWN);
    } else if (s->awaits_disconnect && unsent_bytes(s) == 0) {
        conn_close(s->conn, CLOSE_SHUTDOWN);
    } else if (s->awaits_disconnect) {
        stop_awaiting_disconnect(s);
    }
}
