#include "engine/delivery/suspension.h"

#include "base/clock.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/circuit.h"
#include "engine/delivery/claim.h"
#include "engine/delivery/guard.h"

#include <sys/param.h>

enum {
    REVIEW_MESSAGES = 256, /* of each list */
    REVIEW_DELAY_MS = 250,
    FEW_MESSAGES = 16, /* are reviewed without that delay */
};

struct protection *protection_of(struct queue *q) {
    struct guard *g = guard_of(q);
    if (g->protection == NULL) {
        g->protection = protection_new();
        queue_memory_update(q);
    }
    return g->protection;
}

bool queue_protects_now(struct queue *q, int64_t now) {
    const struct effective_policy *p = &q->effective;
    if (p->protects || !queue_may_protect(q) || q->breaker != BREAKER_CLOSED)
        return p->protects;
    return now < breaker_of(q)->stands_in_until ||
           protection_has_incident(protection_of(q), p, p->base.breaker.outcomes_min);
}

bool message_may_be_protected(const struct engine *e, const struct slot *s) {
    return queue_may_protect(queue_at(&e->st, s->queue)) && !s->is_resent &&
           !slot_is_letter_copy(s, slot_letter(&e->st, s));
}

struct retry_facts retry_facts_of(const struct engine *e, const struct slot *s,
                                  const struct tracked_delivery *d, int64_t now) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_at(st, s->queue);
    const struct extra *x = slot_extra(st, s);
    const uint64_t unfinished = q->count[STATE_PENDING] + q->count[STATE_PROCESSING];
    /* A message's own limit is as exact as a delivery limit. */
    const uint64_t used = x->retry_count + (uint64_t)(s->state == STATE_PROCESSING);
    const uint64_t own_left =
        s->has_own_max_retries ? MAX((uint64_t)s->max_retries, used) - used : UNLIMITED;
    return (struct retry_facts){.policy = &q->effective,
                                .delivery = d,
                                .now = now,
                                .first_failed_at = x->first_failed_at,
                                .failed_at = (int64_t)s->updated_at,
                                .expires_at = x->expires_at,
                                .retrying = q->retrying,
                                .blocked = q->suspended_in[SUSPENDED_BLOCKED],
                                .is_queue_filling = queue_is_over_half_full(q),
                                .is_ordered = slot_is_ordered(st, s),
                                .blocks_key = slot_blocks_key(st, s),
                                .has_other_work = unfinished > q->held + 1,
                                .is_blocked = line_would_hold(st, s),
                                .has_own_limit = s->has_own_max_retries,
                                .is_last_attempt = x->retry_count + 1U >= s->max_retries,
                                .deliveries_left =
                                    MIN(deliveries_left(st, s, d->is_lost), own_left)};
}

static void make_ready(struct engine_state *st, uint32_t i) {
    struct slot *s = slot_at(st, i);
    const struct tracked_delivery *d = delivery_find(st, s);
    s->was_suspended = d != NULL && d->was_suspended;
    slot_end_aside(st, i);
}

static enum suspended_list list_for(const struct protection *p, const struct retry_facts *m) {
    if (m->is_blocked)
        return SUSPENDED_BLOCKED;
    return protection_holds_by_key(p, m) ? SUSPENDED_BY_KEY : SUSPENDED_GENERAL;
}

/* Returns false if the message need not wait. */
static bool suspend(struct engine *e, uint32_t i, int64_t now) {
    struct engine_state *st = &e->st;
    const struct slot *s = slot_at(st, i);
    struct queue *q = queue_at(st, s->queue);
    const struct extra *x = slot_extra(st, s);
    if (!x->is_retry || !x->first_failed_at || !message_may_be_protected(e, s) ||
        !queue_protects_now(q, now))
        return false;
    struct tracked_delivery *d = delivery_need(st, s);
    const struct retry_facts facts = retry_facts_of(e, s, d, now);
    if (d->is_unprotected || !protection_suspends(protection_of(q), &facts))
        return false;
    d->was_suspended = true;
    if (!s->is_suspended)
        suspended_add(st, i, list_for(protection_of(q), &facts));
    timers_set(&st->timers, i, protection_deadline(&facts));
    suspension_note_change(e, q, now, q->suspended <= FEW_MESSAGES);
    return true;
}

void suspension_end_wait(struct engine *e, uint32_t i, int64_t now) {
    if (!suspend(e, i, now))
        make_ready(&e->st, i);
}

void suspension_note_change(struct engine *e, struct queue *q, int64_t now, bool is_urgent) {
    guard_plan_review(e, q, is_urgent ? now : now + REVIEW_DELAY_MS);
}

/* Returns the next time at which a review can resume one of the examined messages. */
static int64_t review_list(struct engine *e, struct queue *q, enum suspended_list list,
                           int64_t now) {
    const bool protects = queue_protects_now(q, now);
    const bool has_more = q->suspended_in[list] > REVIEW_MESSAGES;
    int64_t next_at = TIME_NEVER;
    for (uint32_t n = MIN(q->suspended_in[list], REVIEW_MESSAGES); n > 0; n--) {
        const uint32_t i = suspended_rotate(&e->st, q, list);
        const struct slot *s = slot_at(&e->st, i);
        int64_t at = now;
        /* After its limit was lowered, a message may only have to die, which is no probe. */
        if (protects && deliveries_left(&e->st, s, false) > 0) {
            const struct retry_facts facts = retry_facts_of(e, s, delivery_find(&e->st, s), now);
            const bool may_probe = q->ready_in[LANE_RESUMED] == 0;
            at = protection_resume(protection_of(q), &facts, may_probe);
        }
        if (at <= now)
            make_ready(&e->st, i);
        if (at > now || has_more)
            next_at = MIN(next_at, at);
    }
    return next_at;
}

void suspension_review(struct engine *e, struct queue *q, int64_t now) {
    if (q->guard->protection == NULL)
        return;
    queue_memory_update(q); /* a review follows every failure */
    int64_t next_at = now + PROBE_INTERVAL_MAX_MS;
    for (enum suspended_list list = 0; list < SUSPENDED_LISTS; list++) {
        const int64_t at = review_list(e, q, list, now);
        next_at = MIN(next_at, at);
    }
    if (next_at <= now || protection_review(q->guard->protection, now, q->suspended,
                                            q->suspended_in[SUSPENDED_BY_KEY]))
        guard_plan_review(e, q, next_at);
}

void suspension_reset(struct engine *e, struct queue *q, int64_t now) {
    if (q->guard->protection == NULL)
        return;
    protection_reset(q->guard->protection, now);
    queue_memory_update(q);
    if (q->suspended > 0)
        guard_plan_review(e, q, now);
}
