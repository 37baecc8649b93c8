#include "engine/redrive/jobs/redrive.h"

#include "base/logging.h"
#include "engine/memory.h"
#include "engine/prefetch.h"
#include "engine/redrive/jobs/deferral.h"
#include "engine/redrive/jobs/deployment.h"
#include "engine/redrive/jobs/destinations.h"
#include "engine/redrive/jobs/duplicates.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/order.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/resend.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/letter_source.h"
#include "engine/store/prefetch.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"
#include "log/log_prefetch.h"
#include "log/log_pressure.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define FRAME_LETTERS 100 /* that change in place, in one frame */
#define NS_PER_MS 1000000
#define CATCH_UP_NS 1000000000 /* a job that was held up catches up with its rate for so long */
#define SCARCE_OPEN_MAX                                                                            \
    100 /* unfinished messages at which a redrive waits if disk or memory is full */
#define BUSY_PAUSE_MS 5

static int64_t interval_ns(const struct record_job *r) {
    return (int64_t)(INT64_C(1000000000000) / (int64_t)r->rate_milli);
}

void job_schedule(struct engine *e, struct job *j, int64_t at) {
    timers_set(&e->st.timers, TIMER_OF_JOB | j->number, at);
}

/* -- sending --------------------------------------------------------------------------------- */

static bool is_remaining(const struct job *j, const struct letter *l) {
    return l && l->job == j->number && l->job_part == JOB_PART_REMAINING;
}

/* False if the transition table has no cell for what the job does to the message. */
static bool can_change(const struct engine *e, const struct job *j, const struct slot *s) {
    const enum trigger trigger = j->image.kind == JOB_PURGE     ? ON_PURGE
                                 : j->image.kind == JOB_DISCARD ? ON_DISCARD
                                 : job_sends_copies(&j->image)  ? ON_PATCH
                                                                : ON_REDRIVE;
    return trigger_is_possible(trigger, slot_phase(&e->st, s));
}

static void skip_impossible(struct engine *e, struct job *j, const struct slot *s, int64_t now) {
    char text[80];
    snprintf(text, sizeof text, "skipped message %" PRIu64 ", which is no longer a dead letter",
             (uint64_t)s->id);
    struct any_record skip = {RECORD_JOB_SKIP, .job_skip = {j->number, s->id, SKIP_UNSENDABLE}};
    struct audit_entry entry =
        job_entry(&j->image, now, AUDIT_JOB_CHANGED, &(struct act){.actor = j->image.actor});
    entry.result = span_str(text);
    entry.related = buf_span(&j->related);
    const size_t bytes = record_bytes(&skip) + audit_bytes(&entry);
    if (!log_has_room(e->log, LOG_USE_SETTLE, bytes))
        return;
    log_warn("job %" PRIu32 " %s", j->number, text);
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry);
    append_record(e, &skip);
    log_frame_end(e->log);
}

/* For a job that has remaining letters, but none in its order. After a restart, the order lacks a message that is no dead letter, so
 * this looks at all messages, a bounded number at a time. */
static void sweep_impossible(struct engine *e, struct job *j, int64_t now,
                             struct time_budget *budget) {
    while (j->swept_slots < e->st.slot_count) {
        if (!budget_take(budget, COST_VISIT))
            return;
        const struct slot *s = slot_at(&e->st, ++j->swept_slots);
        if (is_remaining(j, slot_letter(&e->st, s)) && !can_change(e, j, s))
            skip_impossible(e, j, s, now);
    }
    j->swept_slots = 0;
}

/* The next letter that still remains in the job; 0 = none, or many have gone that did: the next step goes on
 * behind them. */
static uint32_t next_letter(struct engine *e, struct job *j, struct time_budget *budget) {
    job_resume_deferred(e, j);
    while (j->order.next < j->order.count) {
        uint32_t i = slot_find(&e->st, send_order_peek(&j->order));
        const struct slot *s = i ? slot_at(&e->st, i) : NULL;
        bool remains = s && is_remaining(j, slot_letter(&e->st, s)) && can_change(e, j, s) &&
                       !goes_with_queue(queue_at(&e->st, s->queue), s->state != STATE_DEAD);
        enum admission admission = remains ? job_admit(e, j, s) : ADMIT_DEFERRED;
        if (admission != ADMIT_DEFERRED)
            return admission == ADMIT_NOW ? i : 0;
        j->order.next++;
        job_resume_deferred(e, j);
        if (!budget_take(budget, COST_VISIT))
            break;
    }
    return 0;
}

/* The next letter, unless it has spare copies, whose release takes frames of its own. */
static const struct slot *next_in_batch(struct engine *e, struct job *j,
                                        struct time_budget *budget) {
    const uint32_t i = next_letter(e, j, budget);
    budget_charge(budget, COST_CHANGE);
    return i && !copy_next(&e->st, slot_at(&e->st, i)) ? slot_at(&e->st, i) : NULL;
}

/* Opens a frame for up to `max` state records, and returns how many it takes. */
static uint32_t begin_batch(struct engine *e, const struct job *j, struct span actor,
                            uint32_t max) {
    const size_t one = log_record_bytes(STATE_RECORD_BYTES, actor.n + 32 + j->image.reason.n);
    max = space_step_size(e, max < FRAME_LETTERS ? max : FRAME_LETTERS, one);
    log_frame_begin(e->log, max * one);
    return max;
}

static void append_discard(struct engine *e, const struct job *j, const struct slot *s, int64_t now,
                           enum discard_reason why) {
    char text[24];
    struct record_state r = change_of(e, s, now, EVENT_DISCARDED);
    r.event.worker = job_actor(j->number, text);
    discard_change(e, &r, ON_DISCARD, now, why, j->image.reason);
    append_state(e, &r);
}

static uint32_t discard_some(struct engine *e, struct job *j, int64_t now, uint32_t max,
                             struct time_budget *budget) {
    char text[24];
    const struct span actor = job_actor(j->number, text);
    uint32_t n = 0;
    max = begin_batch(e, j, actor, max);
    for (const struct slot *s; n < max && (s = next_in_batch(e, j, budget)); n++, j->order.next++)
        append_discard(e, j, s, now, j->image.why);
    log_frame_end(e->log);
    return n;
}

static uint32_t purge_some(struct engine *e, struct job *j, uint32_t max,
                           struct time_budget *budget) {
    struct removal removal = {.trigger = ON_PURGE};
    uint32_t n = 0;
    for (const struct slot *s; n < max && (s = next_in_batch(e, j, budget)); n++, j->order.next++) {
        if (n > 0 && queue_at(&e->st, s->queue)->number != removal.run.queue)
            break; /* log space was checked for one record */
        removal_add(e, &removal, s);
    }
    removal_finish(e, &removal);
    return n;
}

/* Purges or discards `s`, which is the next letter, and those that follow it. */
static uint32_t remove_some(struct engine *e, struct job *j, const struct slot *s, int64_t now,
                            uint32_t max, struct time_budget *budget) {
    const enum log_use use = job_log_use(&j->image);
    if (!log_has_room(e->log, use, LOG_DEATH_ROOM) ||
        copies_release(e, s, now, use, LOG_DEATH_ROOM) != OK)
        return 0;
    return j->image.kind == JOB_PURGE ? purge_some(e, j, max, budget)
                                      : discard_some(e, j, now, max, budget);
}

static bool sends_one_by_one(const struct job *j) {
    return j->image.patch.n > 0 || j->image.to || j->image.home || j->image.clear_deaths ||
           j->image.sends_once;
}

/* A redrive is the only way to work off dead letters that fill the disk or the memory, so it then continues at the pace of the
 * consumers. */
static bool has_space_for(struct engine *e, const struct job *j, const struct slot *s,
                          bool is_rewritten) {
    size_t bytes =
        slot_extra(&e->st, s)->history_bytes + (is_rewritten ? slot_content_bytes(s) : 0);
    for (const struct slot *copy = s; (copy = copy_next(&e->st, copy));)
        bytes += LOG_STATE_ROOM; /* copies_release */
    bool is_copy = job_sends_copies(&j->image), is_ahead = j->image.counts.open >= SCARCE_OPEN_MAX;
    if (is_ahead && is_copy && engine_memory_is_full(e))
        return false;
    if (!is_ahead && job_log_use(&j->image) == LOG_USE_CLAIM)
        return space_allows_rewrite(e, bytes + LOG_DEATH_ROOM);
    return space_allows_move(e, bytes + LOG_DEATH_ROOM, is_copy ? bytes : 0);
}

struct redrive_step {
    struct job *job;
    int64_t now;
    struct span actor;
    struct resend_request request;
    struct resend_plan plan;
    struct time_budget *budget;
};

static enum resend_verdict plan_letter(struct engine *e, struct redrive_step *step,
                                       const struct slot *s) {
    return resend_plan(e, s, step->now, &step->request, &step->plan);
}

/* False if `s`, which is the next letter, has to wait for the disk or for the next iteration's budget. */
static bool may_read(struct engine *e, const struct redrive_step *step, const struct slot *s) {
    const struct job *j = step->job;
    const struct send_order *o = &j->order;
    if (!budget_take(step->budget, message_read_cost(s)))
        return false;
    const enum prefetch_parts parts =
        sends_one_by_one(j) || letter_is_moved(e, s) ? PREFETCH_ALL : PREFETCH_RECORD;
    if (engine_prefetch_next(e, o->ids + o->next, o->count - o->next, parts))
        return true;
    for (size_t i = 0; i < o->heap_count && prefetch_reaches(e, i); i++)
        (void)engine_prefetch(e, &o->heap[i].id, 1, parts);
    return false;
}

/* Sends the planned letter and the batchable ones that follow it, in one frame. */
static uint32_t redrive_batch(struct engine *e, struct redrive_step *step, uint32_t max) {
    struct job *j = step->job;
    uint64_t ids[FRAME_LETTERS];
    uint32_t n = 0, next;
    max = begin_batch(e, j, step->actor, max);
    do {
        resend_append(e, &step->plan, step->actor);
        ids[n++] = resend_id(&step->plan);
        destination_note_send(j, ids[n - 1], step->now);
        j->order.next++;
    } while (n < max && (next = next_letter(e, j, step->budget)) &&
             may_read(e, step, slot_at(&e->st, next)) &&
             plan_letter(e, step, slot_at(&e->st, next)) == RESEND_OK && step->plan.is_batchable);
    log_frame_end(e->log);
    /* Not only for an outbound job: the queue may have got its source after the selection. */
    for (uint32_t i = 0; i < n; i++)
        lanes_add(e, ids[i], false);
    return n;
}

static uint32_t plan_and_send(struct engine *e, struct redrive_step *step, const struct slot *s,
                              uint32_t max, bool expects_rewrite) {
    struct job *j = step->job;
    const enum resend_verdict verdict = plan_letter(e, step, s);
    enum job_skip why;
    if (resend_is_skipped(verdict, &why))
        emit_record(e, &(struct any_record){RECORD_JOB_SKIP, .job_skip = {j->number, s->id, why}});
    j->full = verdict == RESEND_NO_ROOM ? step->plan.to->number : 0;
    if (verdict != RESEND_OK)
        return 0;
    j->window.destination = step->plan.to->number;
    if (step->plan.is_batchable)
        return redrive_batch(e, step, max);
    if ((!expects_rewrite && !has_space_for(e, j, s, step->plan.is_rewritten)) ||
        resend_commit(e, &step->plan, step->actor, NULL) != OK)
        return 0;
    destination_note_send(j, resend_id(&step->plan), step->now);
    return 1;
}

static bool discard_duplicate(struct engine *e, const struct redrive_step *step,
                              const struct slot *s) {
    if (copies_release(e, s, step->now, job_log_use(&step->job->image), LOG_DEATH_ROOM) != OK)
        return false;
    (void)begin_batch(e, step->job, step->actor, 1);
    append_discard(e, step->job, s, step->now, DISCARD_DUPLICATE);
    log_frame_end(e->log);
    return true;
}

/* Sends `s`, which is the next letter, and perhaps more. 0 if it was skipped or discarded, or has to wait. */
static uint32_t redrive_some(struct engine *e, struct redrive_step *step, const struct slot *s,
                             uint32_t max) {
    struct job *j = step->job;
    /* Checked before the plan too, so that a job that waits for space reads nothing. */
    const bool expects_rewrite = sends_one_by_one(j) || letter_is_moved(e, s);
    if (!has_space_for(e, j, s, expects_rewrite) || !may_read(e, step, s))
        return 0;
    struct failure_key key;
    if (!j->image.sends_once || job_has_tried(&j->image, slot_letter(&e->st, s)) ||
        !failure_key_read(e, s, 0, &key))
        return plan_and_send(e, step, s, j->image.sends_once ? 1 : max, expects_rewrite);
    const bool is_duplicate = duplicates_contain(&j->sending.duplicates, key);
    const uint32_t sent = is_duplicate ? 0 : plan_and_send(e, step, s, 1, expects_rewrite);
    if (sent > 0 || (is_duplicate && discard_duplicate(e, step, s)))
        duplicates_add(&j->sending.duplicates, key);
    return sent;
}

static uint32_t send_some(struct engine *e, struct job *j, int64_t now, uint32_t most,
                          struct time_budget *budget) {
    char actor[24];
    struct redrive_step step = {.job = j,
                                .now = now,
                                .budget = budget,
                                .actor = job_actor(j->number, actor),
                                .request = resend_request_of_job(e, &j->image)};
    resend_plan_init(&step.plan);
    uint32_t sent = 0;
    while (sent < most && budget_take(budget, COST_VISIT) && j->image.counts.remaining > 0 &&
           !log_is_behind(e->log, LOG_WRITER_JOB)) {
        const uint32_t next = next_letter(e, j, budget);
        if (!next && j->order.next == j->order.count && j->sending.deferred_count == 0)
            sweep_impossible(e, j, now, budget);
        if (!next)
            break;
        const struct slot *s = slot_at(&e->st, next);
        uint64_t remained = j->image.counts.remaining;
        uint32_t n = j->image.kind == JOB_REDRIVE ? redrive_some(e, &step, s, most - sent)
                                                  : remove_some(e, j, s, now, most - sent, budget);
        sent += n;
        if (n == 0 && j->image.counts.remaining == remained)
            break; /* none was skipped, either */
    }
    resend_plan_release(&step.plan);
    return sent;
}

/* -- the rate -------------------------------------------------------------------------------- */

void job_restart_rate(struct job *j, int64_t now) {
    /* Before a restart, it may just have sent a letter. */
    const bool pauses = j->due_ns == 0 && j->image.rate_milli;
    j->due_ns = MAX(j->due_ns, now * NS_PER_MS + (pauses ? interval_ns(&j->image) : 0));
}

/* How many of `room` letters the rate admits now. */
static uint32_t quota(struct job *j, int64_t now, uint64_t room) {
    const struct record_job *r = &j->image;
    const uint64_t n = MIN(room, RECORD_GONE_IDS);
    if (r->rate_milli == 0)
        return (uint32_t)n;
    int64_t now_ns = now * NS_PER_MS;
    if (j->due_ns < now_ns - CATCH_UP_NS)
        j->due_ns = now_ns - CATCH_UP_NS;
    if (j->due_ns > now_ns)
        return 0;
    uint64_t by_rate = (uint64_t)((now_ns - j->due_ns) / interval_ns(r)) + 1;
    return (uint32_t)(by_rate < n ? by_rate : n);
}

void job_send_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    const struct record_job *r = &j->image;
    job_review_order(e, j);
    if (!j->is_loaded ||
        (r->is_outbound && !lanes_are_ready(e, queue_by_number(&e->st, r->queue)))) {
        job_schedule(e, j, now);
        return;
    }
    uint64_t remained = r->counts.remaining;
    j->full = 0;
    const uint64_t room = pacing_room(e, now, j);
    if (room == 0) {
        if (pacing_needs_polling(e, j))
            job_schedule(e, j, now + JOB_POLL_MS);
        return;
    }
    const uint64_t misses = log_prefetch_misses(e->log);
    uint32_t most = quota(j, now, room), sent = most ? send_some(e, j, now, most, budget) : 0;
    if (sent > 0)
        j->window.flight = pacing_awaited(j);
    if (r->rate_milli)
        j->due_ns += (int64_t)sent * interval_ns(r);
    bool is_held_up = most > 0 && remained > 0 && r->counts.remaining == remained;
    int64_t by_rate = j->due_ns / NS_PER_MS + (j->due_ns % NS_PER_MS != 0);
    if (is_held_up && !budget->is_spent && log_prefetch_misses(e->log) == misses)
        job_schedule(e, j, now + (j->full || j->sending.stalled ? JOB_POLL_MS : BUSY_PAUSE_MS));
    else
        job_schedule(e, j, r->rate_milli && by_rate > now ? by_rate : now);
}
