/* Heartbeats, and what else is looked at now and then in every session. On the loop's clock: the
 * test clock has nothing to say here. */
#include "protocols/amqp/front.h"

#include <inttypes.h>
#include <stddef.h>

enum { BEAT_MS = 1000, BEAT_FAST_MS = 250, FAST_BELOW_S = 4 };

/* After half an interval without output. A session whose output does not leave needs none. */
static void send_heartbeat(struct session *s, int64_t now) {
    if (now - s->sent_at < s->heartbeat_s * INT64_C(500) || conn_out_pending(s->conn) > 0 ||
        s->held_free > 0)
        return;
    /* Past what waits for the disk: it tells of nothing but life. */
    frame_end(conn_out(s->conn), frame_begin(conn_out(s->conn), FRAME_HEARTBEAT, 0));
    conn_flush(s->conn);
    s->sent_at = now;
}

/* It is no silence when our disk or our work keeps us from reading. A client that is not read because it does not
 * read lives by what it takes: one that has stopped, but whose system keeps the connection, would else
 * hold its messages for ever. */
static void notice_life(struct session *s, int64_t now) {
    size_t unsent = conn_out_pending(s->conn);
    if (unsent < s->unsent || session_waits_for_us(s))
        s->heard_at = now;
    s->unsent = unsent;
}

/* Two intervals and a half of silence. */
static bool is_dead(const struct session *s, int64_t now) {
    return now - s->heard_at > s->heartbeat_s * INT64_C(2500);
}

static void look_at(struct session *s, int64_t now) {
    send_window_decay(&s->amqp->service->bodies, &s->window, byte_queue_size(&s->held));
    byte_queue_trim(&s->held, 4 * s->window.bytes);
    if (s->phase != OPEN || s->heartbeat_s == 0)
        return;
    notice_life(s, now);
    if (is_dead(s, now))
        conn_close(s->conn, CLOSE_TIMEOUT);
    else
        send_heartbeat(s, now);
}

/* Time that passes for clients: not what the server was away for, with its machine or for its own work. */
static void count_time(struct amqp *a, int64_t now) {
    int64_t passed = now - a->beat_at;
    a->awake_ms += passed < 2 * BEAT_MS ? passed : 2 * BEAT_MS;
    a->awake_s = (uint32_t)(a->awake_ms / 1000);
    a->beat_at = now;
}

/* Of the channel's oldest delivery. */
static int64_t ack_timeout_ms(const struct amqp *a, const struct channel *c) {
    const struct delivery *d = unsettled_oldest(&c->unacked);
    return d != NULL ? consumers_ack_timeout_ms(a->service->consumers, d->source->name,
                                                c->session->has_no_ack_timeout)
                     : a->config.ack_timeout_ms;
}

static void look_at_channel(struct channel *c) {
    const struct amqp *a = c->session->amqp;
    int64_t timeout_ms = ack_timeout_ms(a, c),
            timeout_s = timeout_ms / 1000 + (timeout_ms % 1000 > 0);
    if (timeout_s == 0 || a->awake_s - c->session->unread_s <= timeout_s ||
        !deliveries_are_late(c, a->awake_s - (uint32_t)timeout_s))
        return;
    channel_fail(
        c, CODE_PRECONDITION_FAILED, 0,
        "delivery acknowledgement on channel %u timed out. Timeout value used: %" PRId64
        " ms. It is set by the queue's x-consumer-timeout, or --amqp-ack-timeout, and capped by max_attempt_seconds",
        c->number, timeout_ms);
}

/* Ends channels that have held a delivery for too long. Acknowledgements that were not read are not late. */
static void look_for_late(struct session *s) {
    if (session_waits_for_us(s) || conn_in(s->conn).n > 0)
        s->unread_s = s->amqp->awake_s;
    for (uint32_t i = 0; i < s->channel_cap && s->phase == OPEN; i++) {
        struct channel *c = s->channels[i];
        if (c != NULL && !c->is_closing && c->unacked.count > 0)
            look_at_channel(c);
    }
}

static void on_beat(struct loop_timer *t) {
    struct amqp *a = (struct amqp *)(void *)((char *)t - offsetof(struct amqp, beat));
    int64_t now = loop_now(a->service->loop), after = BEAT_MS;
    struct session *following;
    count_time(a, now);
    session_look_at_disk(a);
    for (struct session *s = a->sessions; s != NULL; s = following) {
        following = s->next;
        look_for_late(s);
        buffered_check_timeout(s);
        if (s->heartbeat_s > 0 && s->heartbeat_s < FAST_BELOW_S)
            after = BEAT_FAST_MS;
        look_at(s, now); /* may close it */
    }
    a->is_beating = a->sessions != NULL;
    if (a->is_beating)
        loop_timer_start(t, after);
}

void heartbeat_start(struct amqp *a) {
    if (a->is_beating)
        return;
    a->is_beating = true;
    a->beat_at = loop_now(a->service->loop);
    loop_timer_start(&a->beat, BEAT_FAST_MS);
}

void heartbeat_init(struct amqp *a) {
    loop_timer_init(a->service->loop, &a->beat, on_beat);
}

void heartbeat_release(struct amqp *a) {
    loop_timer_close(&a->beat);
}
