/* What a job does, a bounded step at a time, from engine_tick:
 *
 *   selecting: looks for letters up to the fence and marks them as its own ("remaining")
 *   waiting:   with `when_deployed`, sends nothing until the workers run a fix (deployment.c)
 *   sampling:  sends a sample (order.c), and waits for its outcomes
 *   running:   sends (or discards) the rest, within its window (pacing.h) and rate; samples again if too many fail
 *
 * A letter goes in one frame: it is either still dead and remaining, or on its way and open. */
#include "base/clock.h"
#include "base/logging.h"
#include "base/number.h"
#include "engine/dead_letters/copies.h"
#include "engine/dead_letters/letter_source.h"
#include "engine/jobs/destinations.h"
#include "engine/jobs/job_audit.h"
#include "engine/jobs/jobs.h"
#include "engine/jobs/pacing.h"
#include "engine/records/types.h"
#include "engine/storage/memory.h"
#include "engine/storage/prefetch_int.h"
#include "engine/storage/space.h"
#include "log/log_pressure.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define FRAME_LETTERS 100 /* that change in place, in one frame */
#define NS_PER_MS 1000000
#define CATCH_UP_NS 1000000000 /* a job that was held up catches up with its rate for so long */
#define SCARCE_OPEN_MAX                                                                            \
    100 /* unfinished messages at which a redrive waits if disk or memory is full */
#define BUSY_PAUSE_MS 5
#define REVIEW_PAUSE_MS 1000 /* of a stopped job on a full disk */
#define FULL_PAUSE_MS 50     /* before looking again whether a full queue has room */

static int64_t interval_ns(const struct record_job *r) {
    return (int64_t)(INT64_C(1000000000000) / (int64_t)r->rate_milli);
}

static void plan_next(struct engine *e, struct job *j, int64_t at) {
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
                                 : j->image.patch.n > 0         ? ON_PATCH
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

static uint32_t discard_some(struct engine *e, struct job *j, int64_t now, uint32_t max,
                             struct time_budget *budget) {
    char text[24];
    const struct span actor = job_actor(j->number, text);
    uint32_t n = 0;
    max = begin_batch(e, j, actor, max);
    for (const struct slot *s; n < max && (s = next_in_batch(e, j, budget)); n++, j->order.next++) {
        struct record_state r = change_of(e, s, now, EVENT_DISCARDED);
        r.event.worker = actor;
        discard_change(e, &r, ON_DISCARD, now, j->image.why, j->image.reason);
        append_state(e, &r);
    }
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
    return j->image.patch.n > 0 || j->image.to || j->image.home || j->image.clear_deaths;
}

static bool is_closed(const struct job *j, const struct queue *to) {
    return to && to->deleted_at && j->image.only_in_use;
}

/* A redrive is the only way to work off dead letters that fill the disk or the memory, so it then continues at the pace of the
 * consumers. */
static bool has_space_for(struct engine *e, const struct job *j, const struct slot *s,
                          bool is_rewritten) {
    size_t bytes =
        slot_extra(&e->st, s)->history_bytes + (is_rewritten ? slot_content_bytes(s) : 0);
    for (const struct slot *copy = s; (copy = copy_next(&e->st, copy));)
        bytes += LOG_STATE_ROOM; /* copies_release */
    bool is_copy = j->image.patch.n > 0, is_ahead = j->image.counts.open >= SCARCE_OPEN_MAX;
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
        lanes_add(e, ids[i]);
    return n;
}

/* Sends `s`, which is the next letter, and perhaps more. 0 if it was skipped or has to wait. */
static uint32_t redrive_some(struct engine *e, struct redrive_step *step, const struct slot *s,
                             uint32_t max) {
    struct job *j = step->job;
    /* Checked before the plan too, so that a job that waits for space reads nothing. */
    const bool expects_rewrite = sends_one_by_one(j) || letter_is_moved(e, s);
    if (!has_space_for(e, j, s, expects_rewrite) || !may_read(e, step, s))
        return 0;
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

/* -- deciding -------------------------------------------------------------------------------- */

bool job_state_is_over(enum job_state s) {
    return s == JOB_CANCELLED || s == JOB_DONE;
}

static void change_state(struct engine *e, struct job *j, int64_t now, enum job_state state,
                         enum audit_action action, const char *result) {
    struct record_job r = job_image(j);
    r.state = state;
    r.changed_at = now;
    r.sample_passed |= state == JOB_RUNNING;
    if (state == JOB_SAMPLING) {
        r.sent_before = r.sent;
        pacing_restart(j, &r);
    }
    if (state == JOB_DONE)
        r.ended_at = now;
    if (state == JOB_STOPPED)
        r.stop_reason = span_str(result);
    const struct act who = {.actor = r.actor};
    struct audit_entry entry = job_entry(&r, now, action, &who);
    entry.result = span_str(result);
    entry.related = buf_span(&j->related);
    emit_job(e, &r, &entry);
}

static void finish(struct engine *e, struct job *j, int64_t now) {
    const struct job_counts *c = &j->image.counts;
    char result[160];
    snprintf(result, sizeof result, "%s %s, %s died again, %s discarded, %s skipped",
             number_grouped(c->succeeded).text, j->image.is_outbound ? "not returned" : "succeeded",
             number_grouped(c->died_again).text, number_grouped(c->discarded).text,
             number_grouped(job_skipped(c)).text);
    change_state(e, j, now, JOB_DONE, AUDIT_JOB_DONE, result);
}

#define DIED_AGAIN " died again"
#define FAILURE_TEXT_MAX 192

/* True if the share is too high. */
static bool describe_failures(const struct job *j, struct failure_share share,
                              char ret[static FAILURE_TEXT_MAX]) {
    const struct record_job *r = &j->image;
    if (!job_exceeds_stop_if(r, share.failed, share.total))
        return false;
    const char *others = " or led to a new dead letter";
    snprintf(ret, FAILURE_TEXT_MAX, "%s of %s" DIED_AGAIN "%s: %.3g %%, more than %.3g %%",
             number_grouped(share.failed).text, number_grouped(share.total).text,
             j->sending.suspects > 0 ? others : "",
             100.0 * (double)share.failed / (double)share.total, (double)r->stop_if_ppm / 10000);
    return true;
}

static void stop(struct engine *e, struct job *j, int64_t now, const char *reason) {
    change_state(e, j, now, JOB_STOPPED, AUDIT_JOB_CHANGED, reason);
}

/* The failures of a running job may be a cluster of bad letters, so a new sample of the rest decides if it can. */
static bool stops_for_failures(struct engine *e, struct job *j, int64_t now, uint64_t total_min) {
    const struct failure_share share = job_failure_share(e, j);
    char reason[FAILURE_TEXT_MAX];
    if (share.total < total_min || !describe_failures(j, share, reason))
        return false;
    if (j->image.state != JOB_RUNNING || !pacing_may_resample(e, j)) {
        stop(e, j, now, reason);
    } else if (j->image.counts.open <= j->sending.stalled) {
        change_state(e, j, now, JOB_SAMPLING, AUDIT_JOB_CHANGED, reason);
        job_unload(j);
    }
    return true;
}

/* Once all outcomes are known, the job ends or its reason gets the final figures. */
static void review_stopped(struct engine *e, struct job *j, int64_t now) {
    struct record_job r = job_image(j);
    char reason[FAILURE_TEXT_MAX];
    if (r.counts.remaining == 0) {
        finish(e, j, now);
    } else if (memmem(r.stop_reason.p, r.stop_reason.n, DIED_AGAIN, strlen(DIED_AGAIN)) &&
               describe_failures(j, job_failure_share(e, j), reason) &&
               !span_equal_str(r.stop_reason, reason)) {
        r.stop_reason = span_str(reason);
        emit_record(e, &(struct any_record){RECORD_JOB, .job = r});
    }
}

/* True if the target queue is gone: the job is stopped. */
static bool stops_without_target(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    struct queue *to = r->to ? queue_by_number(&e->st, r->to) : NULL;
    if (!r->to || (to && !to->dropping && !is_closed(j, to)))
        return false;
    char result[LIMIT_QUEUE_NAME + 32];
    snprintf(result, sizeof result, "the target queue %.*s is gone", (int)r->to_name.n,
             (const char *)r->to_name.p);
    stop(e, j, now, result);
    return true;
}

/* For a sample that was sent completely. True if it has failed. */
static bool sample_fails(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    if (!r->when_deployed || r->sample_passed || !log_allows_format(e->log, PROBE_FORMAT))
        return r->counts.remaining > 0 && stops_for_failures(e, j, now, 0);
    const struct failure_share share = job_failure_share(e, j);
    char reason[FAILURE_TEXT_MAX] = "the probe" DIED_AGAIN;
    if (!job_sample_is_settled(e, j) ||
        !(r->is_probing ? share.failed > 0 : describe_failures(j, share, reason)))
        return false;
    deployment_retry(e, j, now, reason);
    return true;
}

/* For a sample or probe that is decided and has not failed. */
static void end_sample(struct engine *e, struct job *j, int64_t now) {
    struct record_job r = job_image(j);
    char reason[SAMPLE_REASON_MAX];
    if (sample_lacks_evidence(j, reason)) {
        stop(e, j, now, reason);
    } else if (job_outcomes(&r) == 0 && r.counts.discarded > 0) {
        if (!stops_without_target(e, j, now))
            stop(e, j, now, JOB_DISCARDED_REASON);
    } else if (r.is_probing) {
        r.is_probing = false;
        emit_record(e, &(struct any_record){RECORD_JOB, .job = r});
    } else if (r.hold && !r.sample_passed) {
        stop(e, j, now, JOB_HOLD_REASON);
    } else {
        change_state(e, j, now, JOB_RUNNING, AUDIT_JOB_CHANGED, "the sample is good");
    }
}

/* Whether the job goes on to send. */
static bool goes_on(struct engine *e, struct job *j, int64_t now) {
    const struct record_job *r = &j->image;
    const bool is_sample_sent = r->state == JOB_SAMPLING &&
                                (job_sample_unsent(r) == 0 || r->counts.remaining == 0) &&
                                (r->sample > 0 || !r->awaits_deployment);
    if (is_sample_sent && sample_fails(e, j, now))
        return false;
    if (r->counts.remaining == 0) {
        if (r->counts.open == 0)
            finish(e, j, now);
        else if (r->is_outbound && !job_is_paced(r) && lanes_count(e, j->number) > 0)
            (void)stops_for_failures(e, j, now,
                                     LIMIT_STOP_OUTCOMES); /* which holds the unsent letters */
        return false;
    }
    if (r->state == JOB_SAMPLING && r->failed_samples >= LIMIT_PROBES)
        stop(e, j, now, "the last probe or sample failed, so the fix has not arrived");
    else if (is_sample_sent && pacing_sample_is_decided(e, j))
        end_sample(e, j, now);
    else if (is_sample_sent && r->counts.died_again > 0 && pacing_needs_polling(e, j))
        plan_next(e, j, now + FULL_PAUSE_MS);
    return r->state == JOB_RUNNING ? !stops_for_failures(e, j, now, LIMIT_STOP_OUTCOMES)
                                   : r->state == JOB_SAMPLING && !is_sample_sent;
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

static void send_now(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    const struct record_job *r = &j->image;
    if (stops_without_target(e, j, now))
        return;
    if (r->is_outbound && !source_definition(e, r->queue_name)) {
        stop(e, j, now, "the queue's source was removed");
        return;
    }
    job_review_order(e, j);
    if (!j->is_loaded ||
        (r->is_outbound && !lanes_are_ready(e, queue_by_number(&e->st, r->queue)))) {
        plan_next(e, j, now);
        return;
    }
    uint64_t remained = r->counts.remaining;
    j->full = 0;
    const uint64_t room = pacing_room(e, now, j);
    if (room == 0) {
        if (pacing_needs_polling(e, j))
            plan_next(e, j, now + FULL_PAUSE_MS);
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
        plan_next(e, j, now + (j->full || j->sending.stalled ? FULL_PAUSE_MS : BUSY_PAUSE_MS));
    else
        plan_next(e, j, r->rate_milli && by_rate > now ? by_rate : now);
}

bool job_due(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    timers_clear(&e->st.timers, TIMER_OF_JOB | j->number);
    const bool is_settled = j->image.state == JOB_STOPPED && j->image.counts.open == 0;
    if (j->image.state != JOB_SAMPLING && j->image.state != JOB_RUNNING && !is_settled)
        return true;
    /* Waiting here blocks all timers, so a redrive waits for its own class in send_some. */
    enum log_use use = j->image.kind == JOB_PURGE ? LOG_USE_REMOVE : LOG_USE_SETTLE;
    if (!log_has_room(e->log, use, 2 * RECORD_JOB_LETTERS_META_MAX + LIMIT_PATCH)) {
        plan_next(e, j, is_settled ? now + REVIEW_PAUSE_MS : now);
        return is_settled;
    }
    if (is_settled) {
        review_stopped(e, j, now);
        return true;
    }
    if (j->image.is_reselecting) {
        job_reselect_some(e, j, budget);
        plan_next(e, j, now);
        return true;
    }
    if (!j->is_loaded) {
        job_load_some(e, j, budget);
        /* Before a restart, it may just have sent a letter. */
        const bool pauses = j->due_ns == 0 && j->image.rate_milli;
        j->due_ns = MAX(j->due_ns, now * NS_PER_MS + (pauses ? interval_ns(&j->image) : 0));
        if (!j->is_loaded) {
            plan_next(e, j, now);
            return true;
        }
    }
    const int64_t stall_at = destinations_review(e, j, now);
    if (stall_at != TIME_NEVER)
        plan_next(e, j, stall_at);
    if (!j->image.selecting && !j->image.awaits_deployment)
        pacing_start(j, now);
    if (j->image.selecting) {
        if (j->image.kind == JOB_CANCEL || j->image.takes_plain)
            change_waiting(e, j, now, budget);
        else
            job_select_some(e, j, now, budget);
        if (!job_has_ended(j))
            plan_next(e, j, now); /* behind what was due before */
    } else if (goes_on(e, j, now) && !j->image.awaits_deployment) {
        send_now(e, j, now, budget);
    }
    return true;
}
