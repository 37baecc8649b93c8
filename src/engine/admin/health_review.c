/* Keeps the parts of each queue's verdict that depend on earlier moments: the trend of its backlog, the end of a refusal, and the state
 * of its objectives, which it also stores. */
#include "engine/admin/health.h"
#include "engine/admin/incidents.h"
#include "engine/admin/lateness.h"
#include "engine/admin/triage.h"
#include "engine/admin/unseen_failures.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/held_back.h"
#include "engine/delivery/reports/acked_failures.h"
#include "engine/health.h"
#include "engine/inspect/objective_facts.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/queue_records.h"

#include <assert.h>
#include <sys/param.h>

static bool has_objective_state(const struct queue *q) {
    const struct objective_state *state = &q->objective_state;
    return objectives_are_set(&q->effective.objectives) || q->schedules != NULL ||
           state->digest != 0 || state->incidents.open_count > 0 || state->hold.is_on;
}

/* Without room, the next review tries again. */
static void store_objective_state(struct engine *e, struct queue *q, struct time_budget *budget) {
    if (objective_state_digest(q) == q->objective_state.digest)
        return;
    struct record_queue r = queue_image(q);
    struct buf storage = {.max = SIZE_MAX};
    objective_state_write(q, &r, &storage);
    if (check_alert_state(e, &r) == OK) {
        objective_state_mark_stored(q, &r);
        if (!span_equal(r.alert_state, q->alert_state))
            emit_queue(e, &r);
    }
    buf_release(&storage);
    budget_charge(budget, COST_READ);
}

static void review_objectives(struct engine *e, struct queue *q, int64_t now,
                              struct time_budget *budget) {
    struct objective_state *state = &q->objective_state;
    held_back_review(q, now);
    triage_end_acknowledgements(e, q, now);
    if (!has_objective_state(q))
        return;
    if (state->must_resume_acked)
        acked_failures_resume(e, q, now);
    lateness_review_drops(e, q, now);
    review_incidents(e, q, now);
    const struct objective_facts facts = objective_facts_of(e, q, now);
    assert(facts.excess.failing_since != 0 ||
           incidents_count_active(&state->incidents, INCIDENT_DYING) == 0);
    state->late_since = facts.late_since;
    if (death_limit_is_share(facts.limit))
        excess_advance(&state->excess, facts.limit.allowed, q->retrying, now);
    else /* for a change to a share */
        state->excess = facts.excess;
    store_objective_state(e, q, budget);
}

static void review_backlog(struct engine *e, struct queue *q, int64_t now) {
    /* A time without workers says nothing about their rate. */
    const bool has_workers = q->watchers > 0 || q->count[STATE_PROCESSING] > 0 ||
                             now - MAX(q->claimed_at, e->first_tick_at) < HEALTH_STALL_MS;
    struct backlog_sample sample = {now, q->paused_at == 0 && has_workers ? q->ready : 0,
                                    q->deliveries};
    trend_add(&q->trend, sample, HEALTH_STALL_MS / 4);
    if (!trend_is_known(&q->trend)) /* a batch may still be arriving */
        sample.ready = 0;
    trend_add(&q->long_trend, sample, HEALTH_STALL_MS);
    limits_note_holding(q, now, q->watchers > 0);
    if (!trend_is_known(&q->trend) || q->guard == NULL) {
        q->has_fallen_behind = false;
        return;
    }
    struct health_facts f = {.now = now, .evidence = &q->guard->health, .ready = q->ready};
    health_add_backlog(e, q, &f);
    q->has_fallen_behind = health_falls_behind(&f);
}

static bool is_reviewed(const struct queue *q) {
    return q != NULL && q->name != NULL && !q->dropping;
}

/* Returns false if the budget is spent. */
static bool review_changed(struct engine *e, int64_t now, struct time_budget *budget) {
    struct queue_numbers *changed = &e->st.changed_health;
    while (changed->count > 0) {
        if (!budget_take(budget, COST_VISIT))
            return false;
        struct queue *q = queue_by_number(&e->st, changed->items[--changed->count]);
        if (!is_reviewed(q))
            continue;
        review_objectives(e, q, now, budget);
        review_unseen_failures(e, q, now, budget);
        q->on_health_list = false; /* only now, because its own record notes it again */
    }
    return true;
}

void engine_store_health(struct engine *e) {
    const struct queue_numbers *changed = &e->st.changed_health;
    struct time_budget budget = engine_budget(e);
    for (size_t i = 0; i < changed->count && budget_take(&budget, COST_VISIT); i++) {
        struct queue *q = queue_by_number(&e->st, changed->items[i]);
        if (is_reviewed(q) && has_objective_state(q))
            store_objective_state(e, q, &budget);
    }
}

bool engine_review_health(struct engine *e, int64_t now) {
    struct health_review *review = &e->health_review;
    /* By the clock, so that a review follows the end of each minute at once. */
    const bool is_due = now / REVIEW_INTERVAL_MS != review->began_at / REVIEW_INTERVAL_MS;
    if (is_due && review->queues_left == 0)
        *review = (struct health_review){.began_at = now, .queues_left = e->st.queue_count};
    if (review->queues_left == 0 && e->st.changed_health.count == 0)
        return false;
    struct time_budget budget = engine_budget(e);
    if (!review_changed(e, now, &budget))
        return true;
    for (; review->queues_left > 0; review->queues_left--) {
        if (!budget_take(&budget, COST_VISIT))
            return true;
        struct queue *q = queue_at(&e->st, review->queues_left);
        if (!is_reviewed(q))
            continue;
        review_objectives(e, q, now, &budget);
        review_unseen_failures(e, q, now, &budget);
        review_backlog(e, q, now);
        q->refusal = health_refusal_of(e, q, now);
    }
    return false;
}
