/* What time does: leases and times to live that run out, retries that become due, retention, queues
 * on their way out, jobs. */
#include "base/clock.h"
#include "engine/admin/backlog.h"
#include "engine/admin/clock_guard.h"
#include "engine/admin/retention.h"
#include "engine/admin/schedules/scheduler.h"
#include "engine/admin/seek/archive.h"
#include "engine/delivery/attempt_time.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/dead_letters/deferred_moves.h"
#include "engine/delivery/dead_letters/set_aside.h"
#include "engine/delivery/dead_letters/unrouted.h"
#include "engine/delivery/failure.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/length.h"
#include "engine/delivery/park.h"
#include "engine/delivery/prefetch_delivery.h"
#include "engine/delivery/reports/acked_failures.h"
#include "engine/delivery/reports/reports.h"
#include "engine/delivery/rewind.h"
#include "engine/delivery/settle.h"
#include "engine/delivery/suspension.h"
#include "engine/delivery/ttl_hold.h"
#include "engine/inspect/parking_lot.h"
#include "engine/inspect/republish_index.h"
#include "engine/prefetch.h"
#include "engine/publish/forward.h"
#include "engine/publish/topic_keys.h"
#include "engine/publish/vacate.h"
#include "engine/redrive/jobs/control.h"
#include "engine/redrive/sources/outbound.h"
#include "engine/state/retention_hold.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/prefetch.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"
#include "engine/topology.h"
#include "engine/upkeep.h"
#include "log/log_prefetch.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

/* before looking again whether a full disk has room for what is due */
#define FULL_DISK_PAUSE_MS 500
#define BEHIND_PAUSE_MS 5

static bool has_room(const struct engine *e, size_t bytes) {
    return log_has_room(e->log, LOG_USE_SETTLE, bytes);
}

void engine_came_back(struct engine *e, int64_t now, int64_t away_ms) {
    e->back_at = now;
    e->away_ms = away_ms;
}

void engine_expire_dead_holders(struct engine *e, int64_t now) {
    struct engine_state *st = &e->st;
    for (uint32_t index = 1; index <= st->queue_count; index++) {
        const struct queue *q = st->queues[index];
        for (uint32_t i = q ? set_first(st, q, SET_PROCESSING) : 0; i;) {
            const struct slot *s = slot_at(st, i);
            if (holder_flags(st, s) & HOLDER_HAS_DIED)
                timers_set(&st->timers, i, now);
            i = set_after(st, q, SET_PROCESSING, slot_line(s), slot_arrival(st, s));
        }
    }
}

/* When a lease ends: not before whoever has it could report again. */
static int64_t lease_ends_at(const struct engine *e, const struct slot *s) {
    if (holder_flags(&e->st, s) & HOLDER_HAS_DIED)
        return 0;
    int64_t ends_at = slot_extra(&e->st, s)->next_at;
    if ((int64_t)s->updated_at >= e->back_at)
        return ends_at;
    int64_t soonest = e->back_at + LIMIT_REPORT_MS;
    return ends_at + e->away_ms > soonest ? ends_at + e->away_ms : soonest;
}

static bool moves_expired(const struct queue *q) {
    return q->effective.texts.target.n > 0 || dead_topic_takes(&q->effective, REASON_EXPIRED);
}

/* An expired message that should move to another queue waits for room instead of becoming a dead letter
 * here: its queue may only be a delay. */
static bool must_wait_to_move(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    size_t bytes = slot_record_bytes(s) + slot_extra(&e->st, s)->history_bytes;
    return moves_expired(q) && !e->is_lossless &&
           !space_allows_move(e, bytes + LOG_DEATH_ROOM + LIMIT_DETAIL, 0);
}

static void fail_expired(struct engine *e, struct slot *s, int64_t now) {
    const struct extra *x = slot_extra(&e->st, s);
    const unsigned holder = holder_flags(&e->st, s);
    const bool is_timeout = !(holder & HOLDER_HAS_DIED) && attempt_has_timed_out(e, s);
    struct failure f = {
        .outcome = OUTCOME_LEASE_EXPIRED,
        .is_generic = true,
        .may_be_untouched = true,
        .is_worker_lost = holder & HOLDER_IS_LOST,
        .delay_ms = -1,
        .error_class = span_str("lease_expired"),
        .error = span_str("the lease ran out before the message was settled"),
    };
    f.had_neighbors =
        (f.is_worker_lost || is_timeout) && holder & HOLDER_HAD_OTHERS && !x->is_alone;
    char text[64];
    if (is_timeout) {
        snprintf(text, sizeof text, "the attempt exceeded the time limit of %d s",
                 (int)(queue_at(&e->st, s->queue)->effective.attempt_max_ms / 1000));
        f.error_class = span_str("attempt_timeout");
        f.error = span_str(text);
    } else if (holder & HOLDER_HAS_DIED) {
        f.error_class = span_str("connection_lost");
        f.error = span_str(ERROR_CONNECTION_LOST);
    }
    fail_message(e, s, now, &f);
}

static void end_lease(struct engine *e, struct slot *s, int64_t now) {
    if (rewind_is_provisional(e, s)) {
        succeed_in_order(e, s, now, NULL);
        return;
    }
    if (renew_ended_lease(e, s, now))
        return;
    uint32_t successor = rewind_successor(e, s);
    if (slot_extra(&e->st, s)->is_excused && !message_counts_every_run(e, s))
        release_message(e, s, now, 0, false);
    else
        fail_expired(e, s, now);
    rewind_after_failure(e, successor, now);
}

/* True if a hold postpones what the message's timer would do. Leases end regardless. */
static bool postpone_if_held(struct engine *e, uint32_t i, int64_t now) {
    const struct slot *s = slot_at(&e->st, i);
    const struct extra *x = slot_extra(&e->st, s);
    if (s->state == STATE_PENDING)
        return x->expires_at && x->expires_at <= now && withhold_if_held(e, i);
    bool is_removal = s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED;
    bool is_observation = slot_is_outbound(&e->st, s) && grace_is_active(&e->st);
    if (!(is_removal || is_observation) || !retention_is_held(&e->st, (int64_t)s->updated_at))
        return false;
    timers_set(&e->st.timers, i, TIME_NEVER);
    return true;
}

/* True if the timer ends a lease or a time to live, which reads the message. */
static bool is_expiry(const struct engine *e, const struct slot *s, int64_t now) {
    const struct extra *x = slot_extra(&e->st, s);
    return s->state == STATE_PENDING
               ? x->expires_at && x->expires_at <= now
               : s->state == STATE_PROCESSING && !x->is_outbound && lease_ends_at(e, s) <= now;
}

/* False when it has to wait for room. The timer of an uncached message stays first, so that messages expire in order. */
static bool message_due(struct engine *e, uint32_t i, int64_t now, struct time_budget *budget) {
    struct slot *s = slot_at(&e->st, i);
    const struct extra *x = slot_extra(&e->st, s);
    if (is_expiry(e, s, now) &&
        !(budget_take(budget, message_read_cost(s)) && prefetch_death(e, s, REASON_EXPIRED)))
        return true;
    if (postpone_if_held(e, i, now))
        return true;
    switch (slot_set(s)) {
    case SET_WAITING:
        if (x->next_at <= now && !(x->expires_at && x->expires_at <= now)) {
            suspension_end_wait(e, i, now);
            return true;
        }
        break;
    case SET_KEPT:
        slot_end_aside(&e->st, i);
        return true;
    case SET_DEAD_ASIDE:
        letter_lease_set(&e->st, i, (struct letter_lease){0});
        return true;
    case SET_PROCESSING:
        if (!x->is_outbound && lease_ends_at(e, s) > now) {
            timers_set(&e->st.timers, i, lease_ends_at(e, s));
            return true;
        }
        break;
    case SET_READY:
    case SET_DISCARDED:
    case SET_SENT:
    case SET_HELD:
        break;
    case SET_DEAD:
    case SET_SUCCEEDED:
    case SET_PARKED:
    case SET_UNSENT:
    case SET_COUNT:
        assert(false && "nothing there has a time");
    }
    if (!has_room(e, LOG_DEATH_ROOM))
        return false;
    if (s->state == STATE_PENDING && must_wait_to_move(e, s)) {
        timers_set(&e->st.timers, i, now + FULL_DISK_PAUSE_MS);
    } else if (s->state == STATE_PENDING) {
        expire_message(e, s, now);
    } else if (slot_is_outbound(&e->st, s)) {
        outbound_due(e, i, now);
    } else if (s->state == STATE_PROCESSING) {
        end_lease(e, s, now);
    } else {
        message_remove(e, s, ON_RETENTION);
    }
    return true;
}

/* When there are many, a walk over them is not worth its time for each that is over: with N of them,
 * walks begin N / 10 ms apart (a million: 100 s), so that they take about one hundredth of it. */
static int64_t next_walk(const struct queue *q, int64_t now) {
    uint64_t n = q->count[STATE_SUCCEEDED] - q->not_returned;
    int64_t not_before = n < RECORD_GONE_IDS ? 0 : now + (int64_t)(n / 10);
    return q->trim_next_at > not_before ? q->trim_next_at : not_before;
}

/* Succeeded messages whose retention is over: while there are too many, the oldest by creation; then,
 * when a walk is due, whoever succeeded too long ago. Returns the number examined, at most RECORD_GONE_IDS. */
static uint32_t trim_succeeded(struct engine *e, struct queue *q, int64_t now) {
    struct engine_state *st = &e->st;
    const struct policy *p = &q->effective.base;
    uint64_t count = q->count[STATE_SUCCEEDED] - q->not_returned;
    uint64_t over = count > p->keep_succeeded_max ? count - p->keep_succeeded_max : 0;
    bool walks = over == 0 && q->trim_at <= now;
    if (walks && q->trim_after == 0)
        q->trim_next_at = TIME_NEVER;
    struct removal removal = {.trigger = ON_RETENTION};
    uint32_t slots[RECORD_GONE_IDS];
    const uint32_t max = walks ? RECORD_GONE_IDS : (uint32_t)MIN(over, RECORD_GONE_IDS);
    const uint32_t looked =
        set_list_after(st, q, SET_SUCCEEDED, walks ? q->trim_after : 0, max, slots);
    for (uint32_t i = 0; i < looked; i++) {
        const struct slot *s = slot_at(st, slots[i]);
        int64_t over_at = retention_is_held(st, (int64_t)s->updated_at)
                              ? TIME_NEVER
                              : (int64_t)s->updated_at + p->keep_succeeded_ms;
        if (!walks || over_at <= now)
            removal_add(e, &removal, s);
        else if (over_at < q->trim_next_at)
            q->trim_next_at = over_at;
        if (walks)
            q->trim_after = slot_arrival(st, s);
    }
    removal_finish(e, &removal);
    if (walks && !set_after(st, q, SET_SUCCEEDED, 0, q->trim_after)) {
        q->trim_at = q->sets[SET_SUCCEEDED] ? next_walk(q, now) : TIME_NEVER;
        q->trim_after = 0;
    }
    return looked;
}

/* False when it has to wait for room. */
static bool queue_due(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget) {
    if (!log_has_room(e->log, LOG_USE_REMOVE, RECORD_GONE_META_MAX + LOG_STATE_ROOM))
        return false;
    if (queue_is_emptying(q)) {
        const uint64_t misses = log_prefetch_misses(e->log);
        const uint32_t done = queue_empty_some(e, q, RECORD_GONE_IDS, true);
        budget_charge(budget, done * COST_CHANGE);
        return done > 0 || log_prefetch_misses(e->log) != misses;
    }
    if (queue_expires_at(&e->st, q) <= now)
        return archive_expire(e, q, now);
    if (q->schedules_due_at <= now)
        schedules_step(e, q, now, budget);
    if (q->backlog_change.is_pending && q->backlog_resume_at <= now) {
        (void)backlog_resume(e, q, now, budget);
        return true;
    }
    if (q->deferred_from && q->deferred_resume_at <= now)
        deferred_moves_resume(e, q, now, budget);
    follow_parked_keys(e, q, now, budget);
    keys_forget_until(&e->st, q, now);
    controller_due(e, q, now);
    rate_due(e, q, now);
    uint32_t n = trim_succeeded(e, q, now);
    if (n < RECORD_GONE_IDS)
        n += retention_step(e, q, now, RECORD_GONE_IDS - n);
    queue_plan_upkeep(&e->st, q);
    budget_charge(budget, n * COST_CHANGE);
    return true;
}

/* Goes on with what is longer than it may be; returns when there is more to do. */
static int64_t relieve_next(struct engine *e, int64_t now) {
    if (!state_over(&e->st))
        return TIME_NEVER;
    const uint64_t misses = log_prefetch_misses(e->log);
    if (relieve(e, now))
        return TIME_NEVER;
    if (log_prefetch_misses(e->log) != misses)
        return now + PREFETCH_RETRY_MS;
    if (is_disk_behind(e))
        return now + BEHIND_PAUSE_MS;
    return has_room(e, LOG_DEATH_ROOM) ? now : now + FULL_DISK_PAUSE_MS;
}

int64_t engine_trim(struct engine *e, int64_t now) {
    e->made_way = 0;
    state_over_was_offered(&e->st);
    return relieve_next(e, now);
}

/* Returns TIME_NEVER if no timer is due any more, or else when to continue. */
static int64_t fire_timers(struct engine *e, int64_t now) {
    struct engine_state *st = &e->st;
    struct time_budget budget = engine_budget(e);
    const uint64_t misses = log_prefetch_misses(e->log);
    for (const struct timer_entry *first;
         (first = timers_first(&st->timers)) && first->at <= now;) {
        if (log_prefetch_misses(e->log) != misses)
            return now + PREFETCH_RETRY_MS;
        if (!budget_take(&budget, COST_CHANGE))
            return now;
        if (is_disk_behind(e))
            return now + BEHIND_PAUSE_MS;
        const uint32_t owner = first->owner;
        bool ok;
        if (owner & TIMER_OF_QUEUE)
            ok = queue_due(e, queue_at(st, owner & ~TIMER_OF_QUEUE), now, &budget);
        else if (owner & TIMER_OF_JOB)
            ok = job_due(e, job_by_number(st, owner & ~TIMER_OF_JOB), now, &budget);
        else
            ok = message_due(e, owner, now, &budget);
        if (!ok)
            return now + FULL_DISK_PAUSE_MS;
    }
    return TIME_NEVER;
}

static int64_t first_timer_at(const struct engine *e) {
    const struct timer_entry *first = timers_first(&e->st.timers);
    return first ? first->at : TIME_NEVER;
}

static int64_t run_timers(struct engine *e, int64_t now) {
    if (!e->first_tick_at) {
        e->first_tick_at = now;
        parking_lots_restore(e);
    }
    retention_record_starts(e, now);
    const int64_t damage_at = damage_step(e, now);
    const int64_t resume_at = first_timer_at(e) <= now ? fire_timers(e, now) : TIME_NEVER;
    if (resume_at != TIME_NEVER &&
        resume_at > now + PREFETCH_RETRY_MS) /* nothing else can write either */
        return resume_at;
    const int64_t keys_at = topic_keys_expire(e, now), forward_at = forward_step(e, now);
    const int64_t reroute_at = reroute(e, now) ? TIME_NEVER : now + BEHIND_PAUSE_MS;
    const int64_t relieve_at = relieve_next(e, now);
    const int64_t timers_at = resume_at != TIME_NEVER ? resume_at : first_timer_at(e);
    return MIN(MIN(MIN(damage_at, timers_at), MIN(keys_at, forward_at)),
               MIN(reroute_at, relieve_at));
}

int64_t engine_tick(struct engine *e, int64_t now) {
    const int64_t guard_at = clock_guard_tick(e, now), timers_at = run_timers(e, now);
    const int64_t acked_at = acked_failures_step(e, now), reports_at = reports_step(e, now);
    const int64_t index_at = republish_index_step(e, now);
    return MIN(MIN(MIN(guard_at, timers_at), MIN(acked_at, reports_at)), index_at);
}
