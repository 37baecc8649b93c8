#include "engine/delivery/recovery.h"

#include "engine/delivery/guard.h"
#include "engine/store/append.h"
#include "engine/store/transition.h"

#include <sys/param.h>

enum {
    OUTAGE_MS_MIN = 60 * 1000, /* between the first and the last failure */
    EVIDENT_FAILURES = 20,
    SHORT_WAIT_MS = 5 * 60 * 1000,
    STEP_MESSAGES = 256,
    PROBE_WAIT_DIVISOR = 20, /* of the time for which its message has been failing */
};

struct ended_outage {
    int64_t from;
    bool is_evident;
    bool has_retry_succeeded;
};

/* An outage that ends during the search for another one joins it. */
static void begin_search(struct engine *e, struct queue *q, int64_t now,
                         struct ended_outage outage) {
    struct recovery *r = &q->guard->recovery;
    if (!q->effective.has_webhook_backoff)
        return;
    if (r->until != 0) {
        outage.from = MIN(outage.from, r->from);
        outage.is_evident |= r->is_evident;
        outage.has_retry_succeeded |= r->has_retry_succeeded;
    }
    r->from = outage.from;
    r->is_evident = outage.is_evident;
    r->has_retry_succeeded = outage.has_retry_succeeded;
    r->until = now;
    r->cursor = 0;
    guard_plan_review(e, q, now);
}

void recovery_note_end(struct engine *e, struct queue *q, const struct delivery_end *end) {
    struct recovery *r = &guard_of(q)->recovery;
    const bool is_late =
        end->repeated_since != 0 && end->now - end->repeated_since >= OUTAGE_MS_MIN;
    if (end->result == DELIVERY_FAILED) {
        /* The backoff may far exceed a short Retry-After, for which the whole queue waits anyway. */
        end->delivery->has_own_wait = end->has_rule || end->wait_ms > SHORT_WAIT_MS;
        r->first_failure_at = r->failures++ == 0 ? end->now : r->first_failure_at;
        r->last_failure_at = end->now;
        r->late_failure_at = is_late ? end->now : r->late_failure_at;
        recovery_plan_probe(e, q, end->now);
    }
    if (end->result != DELIVERY_SUCCEEDED)
        return;
    if (r->failures > 0 && r->last_failure_at - r->first_failure_at >= OUTAGE_MS_MIN)
        begin_search(e, q, end->now,
                     (struct ended_outage){.from = r->succeeded_at,
                                           .is_evident = r->failures >= EVIDENT_FAILURES,
                                           .has_retry_succeeded = is_late});
    /* Other calls succeed throughout a partial outage, so only its own messages show its end. */
    if (is_late && end->now - r->late_failure_at >= OUTAGE_MS_MIN &&
        end->now - r->late_success_at >= SHORT_WAIT_MS) {
        begin_search(
            e, q, end->now,
            (struct ended_outage){.from = r->late_success_at, .has_retry_succeeded = true});
        r->late_success_at = end->now;
    }
    r->succeeded_at = end->now;
    r->failures = 0;
}

/* A bad message on a quiet endpoint looks the same, so unless the outage is evident, only a message's first one brings it forward. */
static bool failed_in_outage(const struct engine_state *st, const struct recovery *r,
                             const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    const struct tracked_delivery *d = delivery_find(st, s);
    if (!x->is_retry || x->is_deferred || (d != NULL && d->has_own_wait))
        return false;
    /* Otherwise each new message that succeeds would cost a rejected batch an attempt. */
    if (d != NULL && d->was_retried_early && !r->has_retry_succeeded)
        return false;
    const int64_t failed_at = (int64_t)s->updated_at;
    return failed_at <= r->until && (r->is_evident ? failed_at : x->first_failed_at) >= r->from;
}

static void make_due(struct engine *e, const struct slot *s, int64_t now) {
    struct record_state change = change_of(e, s, now, EVENT_NONE);
    change.image.next_at = now;
    emit_state(e, &change);
}

/* -- probes ------------------------------------------------------------------------------------ */

/* A delivery limit would count the probes. */
static bool may_probe(const struct queue *q) {
    const struct effective_policy *p = &q->effective;
    return p->has_webhook_backoff && p->base.order != ORDER_NONE &&
           effective_delivery_limit(p, false) == UNLIMITED;
}

void recovery_plan_probe(struct engine *e, struct queue *q, int64_t now) {
    if (may_probe(q) && q->retrying > 0)
        guard_plan_review(e, q, now + SHORT_WAIT_MS);
}

/* True if messages wait behind others, and nothing calls the endpoint. */
static bool is_blocked(const struct queue *q) {
    return q->held > 0 && q->ready + q->count[STATE_PROCESSING] == 0 && q->paused_at == 0 &&
           q->breaker == BREAKER_CLOSED;
}

/* A message that has failed since before a success is bad, and shows nothing about the endpoint. */
static bool is_due_as_probe(const struct engine_state *st, const struct recovery *r,
                            const struct slot *s, int64_t now) {
    const struct extra *x = slot_extra(st, s);
    const struct tracked_delivery *d = delivery_find(st, s);
    if (!x->is_retry || x->is_deferred || (d != NULL && d->has_own_wait) ||
        s->has_own_max_retries || x->first_failed_at < r->succeeded_at ||
        x->next_at <= now + SHORT_WAIT_MS)
        return false;
    const int64_t failed_at = MAX(r->last_failure_at, (int64_t)s->updated_at);
    return now - failed_at >= MAX(SHORT_WAIT_MS, (now - x->first_failed_at) / PROBE_WAIT_DIVISOR);
}

static void probe_if_due(struct engine *e, struct queue *q, int64_t now) {
    struct recovery *r = &q->guard->recovery;
    if (!may_probe(q) || !is_blocked(q) || !log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM))
        return;
    uint32_t i = set_first(&e->st, q, SET_WAITING);
    for (unsigned n = 0; i != 0 && n < STEP_MESSAGES; n++) {
        const struct slot *s = slot_at(&e->st, i);
        if (is_due_as_probe(&e->st, r, s, now)) {
            r->probe_id = s->id;
            r->attempt_at = slot_extra(&e->st, s)->next_at;
            make_due(e, s, now);
            return;
        }
        i = set_after(&e->st, q, SET_WAITING, 0, slot_arrival(&e->st, s));
    }
}

int64_t recovery_end_probe(struct queue *q, const struct slot *s, int64_t now) {
    struct recovery *r = q->guard != NULL ? &q->guard->recovery : NULL;
    if (r == NULL || r->probe_id != s->id)
        return 0;
    r->probe_id = 0;
    return r->attempt_at > now ? r->attempt_at : 0;
}

/* -- the review -------------------------------------------------------------------------------- */

void recovery_step(struct engine *e, struct queue *q, int64_t now) {
    struct recovery *r = &q->guard->recovery;
    probe_if_due(e, q, now);
    recovery_plan_probe(e, q, now);
    for (unsigned n = 0; r->until != 0 && n < STEP_MESSAGES; n++) {
        const uint32_t i = set_after(&e->st, q, SET_WAITING, 0, r->cursor);
        if (i == 0 || !log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM)) {
            r->until = 0;
            break;
        }
        const struct slot *s = slot_at(&e->st, i);
        r->cursor = slot_arrival(&e->st, s);
        if (slot_extra(&e->st, s)->next_at > now + SHORT_WAIT_MS &&
            failed_in_outage(&e->st, r, s)) {
            delivery_need(&e->st, s)->was_retried_early = true;
            make_due(e, s, now);
        }
    }
    if (r->until != 0)
        guard_plan_review(e, q, now);
}
