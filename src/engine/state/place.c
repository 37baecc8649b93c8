/* Where a message belongs, following its image: the set and the counts of its queue, and its timer.
 */
#include "engine/state/place.h"

#include "base/clock.h"
#include "engine/state/pause_bypass.h"
#include "engine/state/retention_hold.h"
#include "engine/state/state.h"

#include <assert.h>

enum { LONG_DELAY_MS = 15 * 60 * 1000 };

enum set slot_set(const struct slot *s) {
    switch ((enum state)s->state) {
    case STATE_PENDING:
        return s->held ? SET_HELD : s->aside ? SET_WAITING : SET_READY;
    case STATE_PROCESSING:
        return s->aside ? SET_UNSENT : SET_PROCESSING;
    case STATE_SUCCEEDED:
        return s->is_kept_copy ? SET_SENT : s->aside ? SET_KEPT : SET_SUCCEEDED;
    case STATE_DEAD:
        return s->aside ? SET_DEAD_ASIDE : SET_DEAD;
    case STATE_PARKED:
        return SET_PARKED;
    case STATE_DISCARDED:
        return SET_DISCARDED;
    }
    assert(false && "not a state");
    return SET_DEAD;
}

bool slot_is_succeeded(const struct slot *s) {
    return s->state == STATE_SUCCEEDED && !s->is_kept_copy;
}

int64_t kept_copy_expiry(const struct engine_state *st, const struct slot *s) {
    return (int64_t)s->updated_at + queue_at(st, s->queue)->effective.keep_sent_ms;
}

void queue_plan_kept_copies(struct engine_state *st, const struct queue *q) {
    for (uint32_t i = set_first(st, q, SET_SENT); i;
         i = set_after(st, q, SET_SENT, 0, slot_arrival(st, slot_at(st, i))))
        timers_set(&st->timers, i, kept_copy_expiry(st, slot_at(st, i)));
}

/* A delivery without a lease ends at its queue's time limit; 0 = never. */
static int64_t held_until(const struct engine_state *st, const struct slot *s) {
    const int64_t max_ms = effective_lease_total_ms(&queue_at(st, s->queue)->effective, false);
    return max_ms > 0 ? (int64_t)s->updated_at + max_ms : 0;
}

/* When the message wants to be looked at, 0 = never. */
static int64_t timer_at(const struct engine_state *st, const struct slot *s,
                        const struct extra *x) {
    switch (slot_set(s)) {
    case SET_SENT:
        return kept_copy_expiry(st, s);
    case SET_READY:
    case SET_HELD:
        return x->expires_at;
    case SET_WAITING:
        if (x->is_deferred)
            return 0;
        return x->expires_at && x->expires_at < x->next_at ? x->expires_at : x->next_at;
    case SET_PROCESSING:
        return x->next_at || x->is_outbound ? x->next_at : held_until(st, s);
    case SET_KEPT:
        return idempotency_until(x);
    case SET_DISCARDED:
        return x->next_at < idempotency_until(x) ? idempotency_until(x) : x->next_at;
    case SET_DEAD:
    case SET_DEAD_ASIDE: /* letter_lease_set starts the timer of a lease */
    case SET_SUCCEEDED:
    case SET_PARKED:
    case SET_UNSENT:
    case SET_COUNT:
        break;
    }
    return 0;
}

void slot_plan_timer(struct engine_state *st, uint32_t i) {
    const struct slot *s = slot_at(st, i);
    int64_t at = s->extra ? timer_at(st, s, extra_at(st, s->extra)) : 0;
    if (at)
        timers_set(&st->timers, i, at);
}

void queue_plan_deliveries(struct engine_state *st, const struct queue *q) {
    for (uint32_t i = set_first(st, q, SET_PROCESSING); i;
         i = set_after(st, q, SET_PROCESSING, 0, slot_arrival(st, slot_at(st, i)))) {
        timers_clear(&st->timers, i);
        slot_plan_timer(st, i);
    }
}

static bool slot_is_moved_letter(const struct slot *s, const struct letter *l) {
    return s->state == STATE_PENDING && slot_is_letter_copy(s, l) && !l->is_spare;
}

bool slot_is_letter(const struct slot *s, const struct letter *l) {
    return s->state == STATE_DEAD || slot_is_moved_letter(s, l);
}

bool slot_has_deferred_move(const struct engine_state *st, const struct slot *s) {
    return s->state == STATE_DEAD && slot_extra(st, s)->next_at && !s->aside;
}

/* A letter is counted by its cause group, a dead one by its reason, too; one that was sent again, or that a
 * worker has, is open in its group until its outcome is known. */
static void enter_group(struct engine_state *st, struct queue *q, const struct slot *s) {
    struct letter *l = slot_letter(st, s);
    if (!l)
        return;
    struct group *g = l->group ? group_at(st, l->group) : NULL;
    q->unsent += slot_set(s) == SET_UNSENT;
    q->not_returned += s->is_kept_copy;
    if (g)
        group_count_version(g, l->version, slot_is_letter(s, l), 1);
    if (slot_is_letter(s, l)) {
        assert(g);
        g->count++;
        g->count_by[extra_at(st, s->extra)->reason]++;
    }
    if (s->state == STATE_DEAD) {
        letters_add(st, &g->dead, extra_at(st, s->extra)->letter);
        q->dead_by[extra_at(st, s->extra)->reason]++;
        st->letter_arrivals += !s->aside;
        if (slot_has_deferred_move(st, s) &&
            (!q->deferred_from || slot_arrival(st, s) < q->deferred_from))
            q->deferred_from = slot_arrival(st, s);
        queue_plan_dead(q, l->died_at);
        queue_plan_upkeep(st, q);
    } else if (slot_is_moved_letter(s, l)) {
        moved_letters_add(st, g, extra_at(st, s->extra)->letter);
        q->moved_letters++;
        queue_plan_dead(q, l->died_at);
        queue_plan_upkeep(st, q);
    } else if (g && l->is_spare) {
        g->spares++;
        st->copies.spares++;
    } else if (g && s->state == STATE_DISCARDED) {
        g->discarded++;
    } else if (g) {
        g->open++;
        g->in_flight += s->state == STATE_PROCESSING && l->dead_seq;
    }
    if (g)
        group_index_update_counts(st, g);
}

static void leave_group(struct engine_state *st, struct queue *q, const struct slot *s) {
    struct letter *l = slot_letter(st, s);
    if (!l)
        return;
    struct group *g = l->group ? group_at(st, l->group) : NULL;
    q->unsent -= slot_set(s) == SET_UNSENT;
    q->not_returned -= s->is_kept_copy;
    if (g)
        group_count_version(g, l->version, slot_is_letter(s, l), -1);
    if (slot_is_letter(s, l)) {
        assert(g);
        g->count--;
        g->count_by[extra_at(st, s->extra)->reason]--;
    }
    if (s->state == STATE_DEAD) {
        letters_remove(st, &g->dead, extra_at(st, s->extra)->letter);
        q->dead_by[extra_at(st, s->extra)->reason]--;
        extra_at(st, s->extra)->next = 0; /* its lease */
    } else if (slot_is_moved_letter(s, l)) {
        moved_letters_remove(st, g, extra_at(st, s->extra)->letter);
        q->moved_letters--;
    } else if (g && l->is_spare) {
        g->spares--;
        st->copies.spares--;
    } else if (g && s->state == STATE_DISCARDED) {
        g->discarded--;
    } else if (g) {
        g->open--;
        g->in_flight -= s->state == STATE_PROCESSING && l->dead_seq;
    }
    if (g)
        group_index_update_counts(st, g);
    if (g && group_is_empty(g)) {
        st->emptied_groups++;
        g->emptied_seq = st->next_dead_seq;
    }
}

/* Turns a failure's dead letter into a spare copy, or the reverse. Accepts NULL. */
static void invert_spare(struct engine_state *st, struct letter *l) {
    if (!l)
        return;
    const struct slot *s = slot_at(st, l->slot);
    leave_group(st, queue_at(st, s->queue), s);
    l->is_spare = !l->is_spare;
    enter_group(st, queue_at(st, s->queue), s);
}

void letter_set_job_part(struct engine_state *st, struct letter *l, unsigned job_part) {
    const struct slot *s = slot_at(st, l->slot);
    struct queue *q = queue_at(st, s->queue);
    bool is_reordered = failure_is_shared(st, s);
    if (is_reordered) {
        leave_group(st, q, s);
        invert_spare(st, copies_remove(st, l));
    }
    l->job_part = job_part & 3;
    if (is_reordered) {
        invert_spare(st, copies_add(st, l));
        enter_group(st, q, s);
    }
}

void queue_index_copies(struct engine_state *st, struct queue *q, bool is_in_use) {
    static const enum set sets[] = {SET_READY, SET_WAITING, SET_HELD, SET_PROCESSING};
    if (is_in_use == queue_keeps_copies(q))
        return;
    q->has_stale_copies = !is_in_use && st->copies.spares == 0;
    if (q->has_stale_copies)
        return;
    uint64_t count = 0;
    for (uint32_t g = q->first_group; g; g = group_at(st, g)->next_of_queue)
        count +=
            group_at(st, g)->moved.count + group_at(st, g)->in_flight + group_at(st, g)->spares;
    for (size_t k = 0; k < sizeof sets / sizeof sets[0]; k++) {
        for (uint32_t i = set_first(st, q, sets[k]); i && count > 0;) {
            const struct slot *s = slot_at(st, i);
            struct letter *l = slot_letter(st, s);
            count -= slot_is_letter_copy(s, l);
            if (slot_is_letter_copy(s, l) && !(is_in_use && copies_contain(st, l))) {
                leave_group(st, q, s);
                invert_spare(st, is_in_use ? copies_add(st, l) : copies_remove(st, l));
                enter_group(st, q, s);
            }
            i = set_after(st, q, sets[k], slot_line(s), slot_arrival(st, s));
        }
    }
}

static bool is_resent(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    if (!l || l->redrive_count == 0)
        return false;
    const enum message_phase phase = slot_phase(st, s);
    return phase == PHASE_RESENT || phase == PHASE_UNSENT;
}

static void count_resent(struct engine_state *st, struct queue *q, const struct slot *s, int n) {
    q->resent += s->is_resent ? (uint64_t)n : 0;
    q->resent_bytes += s->is_resent ? (uint64_t)n * s->payload_bytes : 0;
    if (slot_set(s) == SET_PROCESSING && slot_is_followed(st, s))
        st->resent_in_flight += (uint64_t)n;
}

/* It was scheduled, or waited before it was tried again. One that a person hurries is due when that is done. */
static bool has_waited(const struct slot *s, const struct extra *x) {
    return x->next_at > 0 && x->next_at >= (int64_t)s->updated_at;
}

static bool is_scheduled(const struct engine_state *st, const struct slot *s, enum set set) {
    return set == SET_WAITING && !slot_extra(st, s)->is_retry && !slot_extra(st, s)->is_deferred;
}

bool slot_is_delayed(const struct engine_state *st, const struct slot *s) {
    return s->returned && slot_set(s) == SET_WAITING && !slot_extra(st, s)->is_deferred &&
           !slot_extra(st, s)->is_unroutable;
}

static void count_delayed(struct queue *q, const struct slot *s, int64_t n) {
    const uint64_t bytes = (uint64_t)(n * s->payload_bytes);
    q->delayed += (uint64_t)n;
    q->delayed_bytes += bytes;
    if (s->is_resent) {
        q->delayed_resent += (uint64_t)n;
        q->delayed_resent_bytes += bytes;
    }
}

bool slot_awaits_long_delay(const struct engine_state *st, const struct slot *s) {
    if (!s->is_resent || !is_scheduled(st, s, slot_set(s)))
        return false;
    const struct letter *l = slot_letter(st, s);
    return l != NULL && l->job_part == JOB_PART_OPEN && tries_of(st, s) == 0 &&
           slot_extra(st, s)->next_at - (int64_t)s->updated_at > LONG_DELAY_MS;
}

static void enter_set(struct engine_state *st, struct queue *q, uint32_t i) {
    struct slot *s = slot_at(st, i);
    enum set set = slot_set(s);
    set_add(st, q, set, i);
    if (s->extra)
        due_times_add(st, q, s);
    footprint_add(&st->footprint, st, s);
    q->held += set == SET_HELD;
    q->scheduled += is_scheduled(st, s, set);
    if (slot_awaits_long_delay(st, s))
        job_of_record(st, slot_letter(st, s)->job)->delayed++;
    if (set == SET_READY) {
        q->ready++;
        q->ready_bytes += s->payload_bytes;
        q->ready_in[slot_lane(s)]++;
        if (s->is_resent) {
            q->ready_resent++;
            q->ready_resent_bytes += s->payload_bytes;
        } else if (slot_is_retry(s)) {
            q->ready_retries++;
            q->ready_retry_bytes += s->payload_bytes;
        }
        queue_wake(st, q);
        queue_note_length(st, q);
    } else if (slot_is_delayed(st, s)) {
        count_delayed(q, s, 1);
        if (q->effective.ready.counts_delayed)
            queue_note_length(st, q);
    }
    int64_t at = s->extra ? timer_at(st, s, extra_at(st, s->extra)) : 0;
    if (at)
        timers_set(&st->timers, i, at);
    if (slot_is_succeeded(s)) {
        int64_t over_at = (int64_t)s->updated_at + q->effective.base.keep_succeeded_ms;
        if (over_at < q->trim_at)
            q->trim_at = over_at;
        if (over_at < q->trim_next_at)
            q->trim_next_at = over_at; /* the walk may have passed it */
        queue_plan_upkeep(st, q);
    }
}

static void leave_set(struct engine_state *st, struct queue *q, uint32_t i) {
    struct slot *s = slot_at(st, i);
    enum set set = slot_set(s);
    if (slot_awaits_long_delay(st, s))
        job_of_record(st, slot_letter(st, s)->job)->delayed--;
    set_remove(st, q, set, i);
    if (s->is_suspended)
        suspended_remove(st, i);
    footprint_remove(&st->footprint, st, s);
    q->held -= set == SET_HELD;
    q->scheduled -= is_scheduled(st, s, set);
    if (set == SET_READY) {
        q->ready--;
        q->ready_bytes -= s->payload_bytes;
        q->ready_in[slot_lane(s)]--;
        if (s->is_resent) {
            q->ready_resent--;
            q->ready_resent_bytes -= s->payload_bytes;
        } else if (slot_is_retry(s)) {
            q->ready_retries--;
            q->ready_retry_bytes -= s->payload_bytes;
        }
    } else if (slot_is_delayed(st, s)) {
        count_delayed(q, s, -1);
    }
    if (s->extra) {
        timers_clear(&st->timers, i);
        due_times_remove(st, q, s);
    }
}

bool is_unrouted(const struct slot *s, const struct extra *x) {
    return s->state == STATE_PENDING && x->is_unroutable;
}

void slot_attach(struct engine_state *st, uint32_t i) {
    slot_attach_again(st, i, false);
}

void slot_attach_again(struct engine_state *st, uint32_t i, bool was_on_time) {
    struct slot *s = slot_at(st, i);
    struct queue *q = queue_at(st, s->queue);
    const struct extra *x = slot_extra(st, s);
    int64_t updated_at = (int64_t)s->updated_at;
    s->aside = !was_on_time && ((s->state == STATE_PENDING && x->next_at > updated_at) ||
                                (s->state == STATE_SUCCEEDED && idempotency_until(x) > updated_at));
    const struct letter *l = slot_letter(st, s);
    s->is_kept_copy = l && x->is_outbound && s->state == STATE_SUCCEEDED;
    if (l && x->is_outbound && s->state == STATE_PROCESSING)
        s->aside = x->next_at == 0;
    if (l && s->state == STATE_DEAD)
        s->aside = x->next || x->is_deferred || l->edited_to;
    else if (x->is_deferred && s->state == STATE_PENDING)
        s->aside = 1;
    s->behind = l && l->job_part == JOB_PART_OPEN;
    s->again = x->retry_count > 0;
    if (!was_on_time)
        s->was_suspended = false;
    s->returned = s->deliveries > (l ? l->deliveries_before : 0);
    s->is_resent = l && is_resent(st, s);
    if (l)
        count_resent(st, q, s, 1);
    s->stays = s->is_resent || has_waited(s, x);
    s->held = line_holds(st, s);
    q->count[s->state]++;
    q->bytes[s->state] += s->payload_bytes;
    if (s->is_shared)
        payload_count_reference(st, i, 1);
    if (slot_is_succeeded(s))
        st->succeeded_bytes += slot_record_bytes(s) + x->history_bytes;
    q->unrouted += is_unrouted(s, x);
    if (q->unrouted)
        queue_note_unrouted(st, q);
    enter_set(st, q, i);
    if (l && slot_is_letter_copy(s, l) && queue_keeps_copies(q))
        invert_spare(st, copies_add(st, slot_letter(st, s)));
    enter_group(st, q, s);
    if (x->retry_cause)
        retry_causes_enter(st, s);
    line_follow(st, i);
    if (l && l->is_in_fan_out)
        hash_index_add(&st->fan_outs, x->letter);
    if (l && s->behind)
        pause_bypass_track(st, l->job, s->id);
    if (l && l->key_hold)
        key_hold_update(st, i);
    if (q->deleted_at) {
        st->letters_version++;
        queue_plan_upkeep(st, q);
    }
}

void slot_detach(struct engine_state *st, uint32_t i) {
    struct slot *s = slot_at(st, i);
    struct queue *q = queue_at(st, s->queue);
    if (st->uids.watches.count > 0)
        uids_notify(&st->uids, s->id);
    leave_group(st, q, s);
    if (s->extra && slot_is_letter_copy(s, slot_letter(st, s)) &&
        (queue_keeps_copies(q) || copies_contain(st, slot_letter(st, s))))
        invert_spare(st, copies_remove(st, slot_letter(st, s)));
    leave_set(st, q, i);
    if (slot_extra(st, s)->retry_cause)
        retry_causes_leave(st, s);
    if (s->extra)
        count_resent(st, q, s, -1);
    if (s->behind && slot_letter(st, s)->is_in_fan_out)
        hash_index_remove(&st->fan_outs, slot_extra(st, s)->letter);
    q->unrouted -= is_unrouted(s, slot_extra(st, s));
    q->count[s->state]--;
    q->bytes[s->state] -= s->payload_bytes;
    if (s->is_shared)
        payload_count_reference(st, i, -1);
    if (slot_is_succeeded(s))
        st->succeeded_bytes -= slot_record_bytes(s) + slot_extra(st, s)->history_bytes;
    /* It was the last one that the limit allows: those who wait may have another. */
    if (s->state == STATE_PROCESSING && q->ready > 0 &&
        q->count[STATE_PROCESSING] + 1 == q->effective.base.processing_max)
        queue_wake(st, q);
    if (q->deleted_at) {
        st->letters_version++;
        queue_plan_upkeep(st, q);
    }
}

void slot_set_held(struct engine_state *st, uint32_t i, bool held) {
    struct slot *s = slot_at(st, i);
    struct queue *q = queue_at(st, s->queue);
    leave_set(st, q, i);
    s->held = held;
    enter_set(st, q, i);
}

static void set_aside(struct engine_state *st, uint32_t i, bool aside) {
    struct slot *s = slot_at(st, i);
    assert(s->aside != aside);
    struct queue *q = queue_at(st, s->queue);
    leave_set(st, q, i);
    s->aside = aside;
    s->held = line_holds(st, s);
    enter_set(st, q, i);
    line_review(st, i);
}

void slot_begin_aside(struct engine_state *st, uint32_t i) {
    set_aside(st, i, true);
}

void slot_end_aside(struct engine_state *st, uint32_t i) {
    set_aside(st, i, false);
}

void queue_plan_dead(struct queue *q, int64_t died_at) {
    int64_t over_at = died_at + q->effective.base.keep_dead_ms;
    if (!q->effective.base.keep_dead_ms)
        return;
    if (over_at < q->dead_trim_at)
        q->dead_trim_at = over_at;
    if (over_at < q->dead_trim_next_at)
        q->dead_trim_next_at = over_at; /* the walk may have passed it */
}

int64_t queue_expires_at(const struct engine_state *st, const struct queue *q) {
    int64_t at = q->effective.archive.expires_at;
    bool expires = at && !q->deleted_at && !q->dropping && !retention_is_held(st, q->created_at);
    return expires ? at : TIME_NEVER;
}

/* Upkeep is due at once when the queue is being emptied or there are too many succeeded messages,
 * else when the next walk over them is, or over the dead ones, or the oldest of the idempotency keys,
 * or the breaker's or the rate's time. */
void queue_plan_upkeep(struct engine_state *st, struct queue *q) {
    uint32_t owner = TIMER_OF_QUEUE | q->place;
    int64_t at = q->sets[SET_SUCCEEDED] ? q->trim_at : TIME_NEVER;
    if (queue_is_emptying(q) ||
        (q->sets[SET_SUCCEEDED] &&
         q->count[STATE_SUCCEEDED] - q->not_returned > q->effective.base.keep_succeeded_max))
        at = INT64_MIN;
    if (q->count[STATE_DEAD] + q->moved_letters > 0 && q->effective.base.keep_dead_ms &&
        q->dead_trim_at < at)
        at = q->dead_trim_at;
    if (q->moved_trim_at && q->moved_trim_at < at)
        at = q->moved_trim_at;
    if (q->breaker == BREAKER_OPEN && q->breaker_until < at)
        at = q->breaker_until;
    if (q->guard && q->guard->token_due && q->guard->token_due < at)
        at = q->guard->token_due;
    if (q->guard && q->guard->review_at && q->guard->review_at < at)
        at = q->guard->review_at;
    const struct timer_entry *key = timers_first(&q->key_expiry);
    if (key && key->at < at && !grace_is_active(st))
        at = key->at;
    if (q->backlog_change.is_pending && q->backlog_resume_at < at)
        at = q->backlog_resume_at;
    if (q->deferred_from && q->deferred_resume_at < at)
        at = q->deferred_resume_at;
    if (q->effective.archive.expires_at && queue_expires_at(st, q) < at)
        at = queue_expires_at(st, q);
    if (q->schedules_due_at < at)
        at = q->schedules_due_at;
    if (queue_has_keys_to_follow(q))
        at = INT64_MIN;
    if (at != TIME_NEVER)
        timers_set(&st->timers, owner, at);
    else
        timers_clear(&st->timers, owner);
}
