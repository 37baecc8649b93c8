/* Most messages are claimed once and succeed. Nothing else is to be told of them, so the changes of many are one
 * record, and each costs little. */
#include "engine/state/runs.h"

#include "engine/state/state.h"

bool slot_is_fresh(const struct engine_state *st, const struct slot *s) {
    if (s->state != STATE_PENDING || s->deliveries > 0)
        return false;
    if (!s->extra)
        return true;
    /* It may have a time to live or a delay. */
    const struct extra *x = slot_extra(st, s);
    return !x->history && !x->letter && !x->line && !x->is_unroutable && !x->is_retry;
}

bool slot_has_no_story(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    return s->state == STATE_PROCESSING && !x->has_story && !x->letter && !x->line &&
           !x->idempotency_until;
}

static void claim(struct engine_state *st, struct slot *s, const struct record_run *r,
                  uint64_t position) {
    const int64_t due_at = slot_due_at(st, s);
    struct extra *x = slot_need_extra(st, s);
    x->due_second = due_second_of(due_at);
    s->state = STATE_PROCESSING;
    s->deliveries = 1;
    x->next_at = r->until & EXTRA_TIME_MAX;
    x->in_company = r->in_company;
    x->history = position;
    x->history_bytes = (uint32_t)run_event_bytes(r);
    st->live_bytes += x->history_bytes;
}

static void succeed(struct engine_state *st, struct slot *s, const struct record_run *r) {
    s->state = STATE_SUCCEEDED;
    st->live_bytes -= slot_extra(st, s)->history_bytes;
    if (s->extra)
        holder_follow(st, s, r->event, r->at, false);
    slot_drop_extra(st, s);
}

/* The message stays in its set. Only a salvaged log has an extension for a message in another state. */
static void extend(struct engine_state *st, uint32_t i, const struct record_run *r) {
    struct slot *s = slot_at(st, i);
    if (s->state != STATE_PROCESSING || s->aside)
        return;
    struct extra *x = slot_need_extra(st, s);
    s->updated_at = (uint64_t)r->at & UPDATED_AT_MOST;
    x->next_at = r->until & EXTRA_TIME_MAX;
    x->is_excused = false;
    timers_set(&st->timers, i, r->until);
    holder_follow(st, s, EVENT_NONE, r->at, true);
}

void apply_run(struct engine_state *st, const struct record_run *r, uint64_t position) {
    struct queue *q = queue_of_record(st, r->queue);
    size_t n = r->ids.n / RUN_ID_BYTES;
    if (r->event == EVENT_CLAIMED) {
        q->deliveries += n;
    } else if (r->event == EVENT_SUCCEEDED) {
        q->ledger.succeeded += n;
        q->succeeded_at = r->at;
    }
    if (r->event == EVENT_SUCCEEDED && st->scheduled_runs.count > 0)
        schedules_follow_successes(st, r);
    for (size_t k = 0; k < n; k++) {
        uint32_t i = slot_find(st, run_id(r, k));
        if (!i) {
            st->orphans++;
            continue;
        }
        if (r->event == EVENT_NONE) {
            extend(st, i, r);
            continue;
        }
        struct slot *s = slot_at(st, i);
        slot_detach(st, i);
        if (s->by_hand)
            line_clear(st, i);
        if (r->event == EVENT_CLAIMED)
            claim(st, s, r, position);
        else
            succeed(st, s, r);
        s->updated_at = (uint64_t)r->at & UPDATED_AT_MOST;
        slot_attach(st, i);
    }
}
