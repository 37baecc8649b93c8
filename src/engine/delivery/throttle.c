#include "engine/delivery/throttle.h"

#include "engine/delivery/guard.h"
#include "engine/delivery/selection.h"
#include "engine/queues.h"
#include "model/policy/push_policy.h"

#include <sys/param.h>

#define BACKOFF_MS_MIN 100
#define BACKOFF_MS_MAX 60000
#define THROTTLE_GRACE_MS 3600000 /* throttling that lasts longer is treated as failure */
#define THROTTLE_GAP_MS                                                                            \
    900000 /* longer than any call: after such a break, throttling starts anew */

static const struct throttle *throttle_of(const struct queue *q) {
    static const struct throttle none;
    return q->guard ? &q->guard->throttle : &none;
}

static void throttle_lift(struct engine *e, struct queue *q) {
    struct throttle *t = &guard_of(q)->throttle;
    t->until = 0;
    t->is_requested = t->has_tried_new = false;
    if (q->ready > 0)
        queue_wake(&e->st, q);
}

/* After a round without a success, the messages at the front may be the cause, so the next round probes others. */
void throttle_due(struct engine *e, struct queue *q, int64_t now) {
    const struct throttle *t = throttle_of(q);
    if (!t->until || t->until > now)
        return;
    throttle_lift(e, q);
    if (t->is_stalled && q->breaker == BREAKER_CLOSED) {
        guard_of(q)->probe_search.failed_rounds++;
        probe_round_begin(e, q);
    }
}

static void throttle_end(struct engine *e, struct queue *q) {
    struct guard *g = guard_of(q);
    struct throttle *t = &g->throttle;
    t->since = t->backoff_ms = 0;
    t->is_stalled = false;
    if (q->breaker == BREAKER_CLOSED)
        g->probe_search.failed_rounds = 0;
    if (t->until && !t->is_requested)
        throttle_lift(e, q);
}

void throttle_note_success(struct engine *e, struct queue *q) {
    if (throttle_of(q)->since)
        throttle_end(e, q);
}

void throttle_cancel(struct engine *e, struct queue *q) {
    if (throttle_of(q)->until || throttle_of(q)->since) {
        throttle_lift(e, q);
        throttle_end(e, q);
    }
}

/* The start of the current period of throttling, or 0. A queue that had nothing to deliver was not throttled. */
static int64_t throttled_since(const struct throttle *t, int64_t now) {
    return now - t->last_until <= THROTTLE_GAP_MS ? t->since : 0;
}

/* With a `wait_ms` of 0 it backs off. The failures of concurrent deliveries double the backoff only once. */
static void throttle(struct engine *e, struct queue *q, int64_t now, int64_t wait_ms,
                     struct span cause) {
    throttle_due(e, q, now);
    struct guard *g = guard_of(q);
    struct throttle *t = &g->throttle;
    t->since = throttled_since(t, now);
    if (!t->until) {
        t->is_stalled = t->since != 0;
        t->backoff_ms = MIN(MAX(2 * t->backoff_ms, BACKOFF_MS_MIN), BACKOFF_MS_MAX);
        t->until = now + (wait_ms > 0 ? wait_ms : t->backoff_ms);
        throttle_count(q);
    }
    t->until = t->last_until = MAX(t->until, now + wait_ms);
    t->is_requested |= wait_ms > 0;
    t->since = t->since ? t->since : now;
    cause = span_cut_utf8(cause, sizeof t->cause);
    t->cause_bytes = (uint8_t)cause.n;
    if (cause.n > 0)
        memcpy(t->cause, cause.p, cause.n);
    g->token_due = t->until;
    queue_plan_upkeep(&e->st, q);
}

/* Repeated failures of the same messages say nothing about a new one, so one may interrupt the backoff. */
bool throttle_blocks(const struct queue *q) {
    const struct throttle *t = throttle_of(q);
    return t->until && (t->is_requested || t->has_tried_new || q->ready_in[LANE_NEW] == 0);
}

bool throttle_is_waiting(const struct queue *q) {
    return q->effective.is_push && throttle_of(q)->until;
}

bool throttle_is_stalled(const struct queue *q) {
    return q->effective.is_push && throttle_of(q)->is_stalled;
}

void throttle_note_delivery(struct queue *q, const struct slot *s) {
    if (s->deliveries == 1 || throttle_of(q)->until)
        guard_of(q)->throttle.has_tried_new = true;
}

struct throttle_view throttle_view_of(const struct queue *q) {
    const struct throttle *t = throttle_of(q);
    return (struct throttle_view){t->until, t->since, span_of(t->cause, t->cause_bytes)};
}

/* The start of a failing message's grace period. `first_failed_at` outlasts a redrive and a move to a dead-letter queue, and
 * a message has no room for a second time, so the former dead letters of a queue share one. */
static int64_t note_failure(const struct engine *e, const struct slot *s, int64_t now) {
    const struct letter *l = slot_letter(&e->st, s);
    if (l == NULL)
        return slot_extra(&e->st, s)->first_failed_at;
    struct throttle *t = &guard_of(queue_at(&e->st, s->queue))->throttle;
    if (!t->resent_at || s->deliveries == l->deliveries_before + 1)
        t->resent_at = now;
    return t->resent_at;
}

bool pushback_excuses(const struct engine *e, const struct slot *s, int64_t now,
                      enum pushback pushback) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const int64_t message_since = q->effective.is_push ? note_failure(e, s, now) : 0;
    if (pushback == PUSHBACK_GONE) /* a sample that bypassed the pause would be repeated at once */
        return !q->paused_at || (int64_t)s->updated_at <= q->paused_at;
    if (pushback != PUSHBACK_THROTTLED)
        return false;
    const int64_t queue_since = throttled_since(throttle_of(q), now);
    return (!queue_since || now - queue_since <= THROTTLE_GRACE_MS) &&
           (!message_since || now - message_since <= THROTTLE_GRACE_MS);
}

void pushback_apply(struct engine *e, struct queue *q, int64_t now, const struct failure *f,
                    bool has_rule) {
    const struct act act = {.actor = span_str("nixie"), .reason = span_str(PUSH_GONE_REASON)};
    if (f->pushback == PUSHBACK_THROTTLED || (f->pushback == PUSHBACK_BACK_OFF && !has_rule))
        throttle(e, q, now, f->delay_min_ms, f->error_class);
    else if (f->pushback == PUSHBACK_GONE && !has_rule && !q->paused_at &&
             engine_queue_pause(e, now, span_of(q->name, q->name_bytes), true, &act) != OK)
        throttle(e, q, now, BACKOFF_MS_MAX, f->error_class);
}
