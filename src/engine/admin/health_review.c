/* Keeps the parts of each queue's verdict that depend on earlier moments: the trend of its backlog, the end of a refusal, and the state
 * of its objectives, which it also stores. */
#include "engine/admin/health.h"
#include "engine/delivery/guard.h"
#include "engine/health.h"
#include "engine/inspect/objective_facts.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"

#include <sys/param.h>

enum { REVIEW_INTERVAL_MS = 2000 };

/* Counts that leave no excess are not worth a record. */
static struct objective_state state_to_store(const struct queue *q) {
    struct objective_state state = q->objective_state;
    const double share = q->effective.objectives.dead_share;
    if (state.excess.amount == 0 && excess_projected(&state.excess, share) == 0)
        state.excess = (struct death_excess){0};
    return state;
}

static bool differs_from_stored(const struct queue *q, const struct objective_state *state) {
    const struct objective_state *stored = &q->stored_objective_state;
    const double share = q->effective.objectives.dead_share;
    return state->late_since != stored->late_since ||
           state->excess.amount != stored->excess.amount ||
           state->excess.failing_since != stored->excess.failing_since ||
           excess_projected(&state->excess, share) != excess_projected(&stored->excess, share);
}

/* Without room, the next review tries again. */
static void store_objective_state(struct engine *e, struct queue *q, struct time_budget *budget) {
    const struct objective_state current = q->objective_state, state = state_to_store(q);
    if (!differs_from_stored(q, &state) || !log_allows_format(e->log, 4))
        return;
    struct record_queue r = queue_image(q);
    struct buf storage = {.max = SIZE_MAX};
    objective_state_set(&r, &state, &storage);
    if (log_has_room(e->log, LOG_USE_ALERT, queue_bytes(&r)))
        emit_queue(e, &r);
    q->objective_state = current; /* with the counts that were left out */
    buf_release(&storage);
    budget_charge(budget, COST_READ);
}

static void review_objectives(struct engine *e, struct queue *q, int64_t now,
                              struct time_budget *budget) {
    const struct objective_facts facts = objective_facts_of(e, q, now);
    q->objective_state =
        (struct objective_state){.excess = facts.excess, .late_since = facts.late_since};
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
        q->on_health_list = false; /* only now, because its own record notes it again */
    }
    return true;
}

bool engine_review_health(struct engine *e, int64_t now) {
    struct health_review *review = &e->health_review;
    const bool is_due = now < review->began_at || now - review->began_at >= REVIEW_INTERVAL_MS;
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
        review_backlog(e, q, now);
        q->refusal = health_refusal_of(e, q, now);
    }
    return false;
}
