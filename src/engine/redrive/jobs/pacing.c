#include "engine/redrive/jobs/pacing.h"

#include "engine/lanes.h"
#include "engine/letters.h"
#include "engine/redrive/jobs/control.h"
#include "engine/redrive/jobs/decision.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/trial.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/state/pause_bypass.h"
#include "engine/store/job_feedback.h"

#include <sys/param.h>

#define DESTINATION_PAUSED "a destination is paused"

enum { WAITING_EXAMINED_MAX = 100 };

/* Probes must take different letters, and may have to wait for days. */
bool job_is_adaptive(const struct record_job *r) {
    return r->is_adaptive || r->lacks_versions;
}

bool job_is_paced(const struct record_job *r) {
    return r->sample > 0 && !r->without_evidence &&
           (r->stop_if_ppm != STOP_NEVER || job_is_adaptive(r));
}

static bool starts_slowly(const struct record_job *r) {
    return job_is_adaptive(r) || r->is_outbound;
}

static uint64_t window_min(const struct record_job *r) {
    /* A job of this size would not even have a sample. */
    return starts_slowly(r) ? r->sample : MAX(r->sample, LIMIT_SAMPLE_FROM);
}

bool job_is_sampling(const struct record_job *r) {
    return !r->sample_passed || r->state == JOB_SAMPLING;
}

/* -- the window -------------------------------------------------------------------------------- */

void pacing_start(struct job *j, int64_t now) {
    if (!job_is_paced(&j->image) || j->window.size > 0)
        return;
    job_window_start(&j->window, window_min(&j->image), now);
    j->window.flight = j->image.counts.open;
}

void pacing_restart(struct job *j, struct record_job *r) {
    job_reset_share(r);
    j->sending.suspects = 0;
    j->window = (struct job_window){0};
    j->recent = (struct job_recent){0};
}

uint64_t pacing_set_aside(const struct job *j) {
    return j->sending.stalled + j->delayed;
}

uint64_t pacing_awaited(const struct job *j) {
    const uint64_t open = j->image.counts.open;
    return open - MIN(open, pacing_set_aside(j) + j->sending.consumed);
}

static const struct queue *destination_of(const struct engine *e, const struct job *j) {
    const uint64_t planned = j->image.to ? j->image.to : j->image.queue;
    return queue_by_number(&e->st, j->window.destination ? j->window.destination : planned);
}

bool job_is_parked(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    const struct queue *q = queue_by_number(&e->st, r->to ? r->to : r->queue);
    uint64_t resent = q ? q->resent : 0, parked = q ? q->parked_resent : 0;
    for (struct span rest = buf_span(&j->related), name;
         !r->to && audit_related_next(&rest, &name);) {
        q = queue_by_name(&e->st, name);
        resent += q ? q->resent : 0;
        parked += q ? q->parked_resent : 0;
    }
    return parked == resent && parked >= r->counts.open;
}

bool job_sample_is_settled(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    return r->counts.open <= j->delayed ||
           (r->counts.died_again > 0 && job_outcomes(r) > 0 && job_is_parked(e, j));
}

bool job_sample_is_blocked(const struct engine *e, const struct job *j) {
    const struct engine_state *st = &e->st;
    const struct queue *q = destination_of(e, j);
    uint32_t i =
        q && j->image.counts.open > 0 && job_is_parked(e, j) ? set_first(st, q, SET_HELD) : 0;
    for (unsigned n = 0; i && n < WAITING_EXAMINED_MAX; n++) {
        const struct slot *s = slot_at(st, i);
        const struct line *line = s->behind ? line_of(st, s) : NULL;
        const struct letter *head =
            line ? slot_letter(st, slot_at(st, line_place_at(st, line->first)->slot)) : NULL;
        if (head && head->job == j->number && head->job_part == JOB_PART_REMAINING)
            return true;
        i = set_after(st, q, SET_HELD, 0, slot_arrival(st, s));
    }
    return false;
}

static bool any_destination(const struct engine *e, const struct job *j,
                            bool (*matches)(const struct job *j, const struct queue *q)) {
    const struct queue *q = destination_of(e, j);
    bool found = q && matches(j, q);
    struct span rest = buf_span(&j->related), name;
    while (!found && j->image.home && audit_related_next(&rest, &name))
        found = (q = queue_by_name(&e->st, name)) && matches(j, q);
    return found;
}

/* The candidates of a job with `home` include the queues that only store its letters. */
static bool is_paused(const struct job *j, const struct queue *q) {
    return q->paused_at && (q->resent > 0 || !j->image.home);
}

static bool was_paused_during_job(const struct job *j, const struct queue *q) {
    return is_paused(j, q) &&
           (q->paused_at > j->image.created_at || q->next_job_at_pause > j->number);
}

bool pacing_is_held_by_pause(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    if (job_bypasses_pause(r) && (r->sample == 0 || r->state == JOB_SAMPLING))
        return false;
    return r->kind == JOB_REDRIVE && any_destination(e, j, was_paused_during_job);
}

static bool is_unattended(const struct job *j, const struct queue *q, int64_t now) {
    /* After a restart or a pause, the workers need time to reconnect. */
    const bool is_overdue =
        now - MAX(j->window.round.started_at, j->held_at) > LIMIT_WORKER_SEEN_MS;
    return q && q->resent > 0 && (q->paused_at || (is_overdue && !queue_has_worker(q, now)));
}

/* A script may start its consumers, or resume a queue that it paused before the job, only after the job has sent everything. */
static bool has_unattended_destination(const struct engine *e, int64_t now, const struct job *j) {
    bool found = is_unattended(j, destination_of(e, j), now);
    struct span rest = buf_span(&j->related), name;
    while (!found && j->image.home && audit_related_next(&rest, &name))
        found = is_unattended(j, queue_by_name(&e->st, name), now);
    return found;
}

uint64_t pacing_room(const struct engine *e, int64_t now, const struct job *j) {
    const struct record_job *r = &j->image;
    if (r->state == JOB_SAMPLING || j->recent.is_checking)
        return trial_unsent(j);
    if (!job_is_paced(r) || (!starts_slowly(r) && has_unattended_destination(e, now, j)))
        return UINT64_MAX;
    const uint64_t size = j->window.size;
    /* Parked letters get no outcome, and must not block those of other keys. */
    if (job_is_parked(e, j))
        return size;
    /* Nor must a failing destination block the others. */
    const uint64_t awaited = pacing_awaited(j);
    const uint64_t open = awaited - MIN(awaited, lanes_count_failing(e, j->number));
    return size - MIN(size, open);
}

bool pacing_needs_polling(const struct engine *e, const struct job *j) {
    const struct queue *q = destination_of(e, j);
    return !starts_slowly(&j->image) || (q && q->parked > 0) || lanes_count(e, j->number) > 0;
}

/* -- the share of failures --------------------------------------------------------------------- */

uint64_t job_outcomes(const struct record_job *r) {
    return r->counts.succeeded + r->counts.died_again - r->succeeded_before - r->died_before;
}

struct failure_share job_failure_share(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    const uint64_t failed = r->counts.died_again - r->died_before + j->sending.suspects;
    const bool awaits_sample = job_is_sampling(r) && !job_sample_is_settled(e, j);
    uint64_t open = awaits_sample || r->is_outbound ? r->counts.open : 0;
    open -= MIN(open, pacing_set_aside(j));
    /* From a broker, failures return long before successes are known. */
    if (r->is_outbound && !job_is_sampling(r)) {
        const uint64_t younger =
            lanes_count(e, j->number) + send_times_count_younger(&j->send_times);
        open -= MIN(open, younger);
    }
    return (struct failure_share){failed, MAX(failed, job_outcomes(r) + open)};
}

bool pacing_needs_all_outcomes(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    if (j->recent.is_checking)
        return false;
    /* A broker's open letters may still turn out to lack evidence. */
    if (r->is_outbound && j->sending.consumed == 0 && !j->sending.has_single_proofs &&
        pacing_awaited(j) > 0)
        return true;
    if (r->sample_passed)
        return false;
    /* The operator wants to see every outcome, and a pause lets the sample through only until the rest is sent. */
    return r->hold || j->sending.sample_obstacle ||
           (r->bypass_pause && any_destination(e, j, is_paused));
}

bool pacing_may_resample(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    /* The sample must neither be parked behind the failures nor pass a pause again. */
    const struct queue *q = destination_of(e, j);
    if ((q && q->effective.base.order == ORDER_PARK) ||
        (r->counts.open > 0 && job_is_parked(e, j)) || r->bypass_pause)
        return false;
    const struct failure_share at_worst = {r->counts.died_again + r->sample, r->counts.selected};
    return job_is_paced(r) && (job_is_adaptive(r) || r->rate_milli == 0) &&
           r->counts.remaining > r->sample && !failure_share_exceeds(at_worst, r->stop_if_ppm);
}

void job_reset_share(struct record_job *r) {
    r->succeeded_before = r->counts.succeeded;
    r->died_before = r->counts.died_again;
}

/* -- the view ---------------------------------------------------------------------------------- */

static int64_t time_at_rate_ms(uint64_t count, uint64_t rate_milli) {
    return rate_milli ? (int64_t)(count * 1000000 / rate_milli) : 0;
}

/* For consumers that keep up. */
static int64_t sending_duration_ms(const struct job_view *plan) {
    const uint64_t count = plan->counts.remaining, sample = MIN(plan->sample, count);
    const int64_t last_round_ms = count > sample ? plan->round_ms : 0;
    const bool is_adaptive = plan->is_adaptive || plan->lacks_versions;
    if (sample == 0 || plan->without_evidence || (plan->stop_if_ppm == STOP_NEVER && !is_adaptive))
        return (sample ? plan->round_ms : 0) + time_at_rate_ms(count, plan->rate_milli) +
               last_round_ms;
    /* The window doubles until the rate becomes the limit. */
    int64_t ms = 0;
    for (uint64_t left = count, size = sample; left > 0; left -= MIN(left, size), size *= 2) {
        const int64_t sending_ms = time_at_rate_ms(MIN(left, size), plan->rate_milli);
        ms += left > size ? MAX(sending_ms, plan->round_ms) : sending_ms + plan->round_ms;
    }
    return ms;
}

int64_t job_plan_duration_ms(const struct job_view *plan, int64_t backlog_ms) {
    /* Only a backlog shows how much a local queue's consumers can do. */
    if (!plan->is_outbound && plan->rate_milli == 0 && plan->backlog_ms == 0)
        return 0;
    const int64_t sending_ms =
        sending_duration_ms(plan) + MAX(plan->first_round_ms - plan->round_ms, 0);
    return MAX(sending_ms, backlog_ms);
}

static int64_t median_attempt_ms(const struct guard *g) {
    uint64_t total = 0;
    for (size_t i = 0; g && i < sizeof g->durations / sizeof *g->durations; i++)
        total += g->durations[i];
    unsigned exponent = 0;
    for (uint64_t below = 0; 2 * below < total; exponent++)
        below += g->durations[exponent];
    return (INT64_C(1) << exponent) / 4; /* the lower bound of its bucket */
}

int64_t pacing_round_ms(const struct queue *q) {
    return median_attempt_ms(q->guard) + (has_live_backlog(q) ? WAIT_BEHIND_MS : 0);
}

static double mean_attempt_ms(const struct guard *g) {
    double count = 0, total_ms = 0;
    for (size_t i = 0; g && i < sizeof g->durations / sizeof *g->durations; i++) {
        count += (double)g->durations[i];
        total_ms += (double)g->durations[i] * 0.75 * (double)(UINT64_C(1) << i); /* mid-bucket */
    }
    return count > 0 ? total_ms / count : 0;
}

int64_t pacing_backlog_ms(const struct queue *q, uint64_t count, bool persists) {
    if (!has_live_backlog(q))
        return 0;
    const uint64_t live = persists ? UINT64_MAX : q->ready - q->ready_in[LANE_BEHIND];
    const uint64_t deliveries = count + MIN(live, count * (SHARE_OF_THOSE_BEHIND - 1));
    const uint64_t busy = q->count[STATE_PROCESSING];
    /* With a backlog, every consumer is busy, so Little's law gives their throughput. */
    const double ms = busy > 0 ? (double)deliveries * mean_attempt_ms(q->guard) / (double)busy : 0;
    return MAX((int64_t)ms, time_at_rate_ms(deliveries, q->effective.base.rate_milli));
}

int64_t pacing_drain_ms(const struct queue *q, uint64_t count) {
    const double attempt_ms = mean_attempt_ms(q->guard);
    const double ms = (double)count * (attempt_ms > 0 ? attempt_ms : 1000) /
                      (double)MAX(q->count[STATE_PROCESSING], 1);
    return MAX((int64_t)ms, time_at_rate_ms(count, q->effective.base.rate_milli));
}

static bool has_delayed_letter(const struct engine_state *st, const struct job *j,
                               const struct queue *q) {
    uint32_t i = set_first(st, q, SET_WAITING);
    for (unsigned n = 0; i && n < WAITING_EXAMINED_MAX; n++) {
        const struct letter *l = slot_letter(st, slot_at(st, i));
        if (l && l->job == j->number && l->job_part == JOB_PART_OPEN)
            return true;
        i = set_after(st, q, SET_WAITING, 0, slot_arrival(st, slot_at(st, i)));
    }
    return false;
}

/* NULL if nothing unusual holds up the job's letters in this queue. */
static const char *obstacle_in(const struct engine *e, int64_t now, const struct job *j,
                               const struct queue *q) {
    if (!q || q->resent == 0)
        return NULL;
    if (q->paused_at)
        return DESTINATION_PAUSED;
    if (q->breaker != BREAKER_CLOSED)
        return "a destination's circuit breaker is open";
    if (!queue_has_worker(q, now))
        return "a destination has no active consumer";
    if (q->ready_resent == 0 && has_delayed_letter(&e->st, j, q))
        return "letters that were sent are waiting for a retry or a delay";
    return NULL;
}

static const char *local_wait_reason(const struct engine *e, int64_t now, const struct job *j) {
    const char *reason = obstacle_in(e, now, j, destination_of(e, j));
    struct span rest = buf_span(&j->related), name;
    while (!reason && j->image.home && audit_related_next(&rest, &name))
        reason = obstacle_in(e, now, j, queue_by_name(&e->st, name));
    return reason ? reason : "the consumers have not finished the letters that were sent";
}

void pacing_view(struct engine *e, int64_t now, const struct job *j, struct job_view *v) {
    const struct record_job *r = &j->image;
    if (r->kind != JOB_REDRIVE || r->selecting || job_has_ended(j))
        return;
    const bool is_running = v->state == JOB_RUNNING;
    if (job_is_paced(r) && r->sample_passed)
        v->window = MAX(j->window.size, window_min(r));
    const int64_t ms =
        job_window_estimate_ms(&j->window, now, r->counts.remaining + r->counts.open);
    if (is_running && ms >= 0)
        v->estimated_ms = MAX(ms, time_at_rate_ms(r->counts.remaining, r->rate_milli));

    const enum job_action action = job_next(e, j, JOB_EVENT_STEP).action;
    const bool is_blocked = r->counts.remaining == 0 || j->sending.stalled > 0 ||
                            action == JOB_DO_AWAIT_OUTCOMES ||
                            (is_running ? v->window > 0 && r->counts.open >= v->window + j->delayed
                                        : trial_unsent(j) == 0);
    if (action == JOB_DO_AWAIT_RESUME) {
        v->waiting_for = span_str(DESTINATION_PAUSED);
        v->estimated_ms = 0;
    } else if (action == JOB_DO_AWAIT_COPIES && j->sending.late_retries.n > 0) {
        v->waiting_for = span_str("the consumers are retrying letters that they had acknowledged");
    } else if (v->state == JOB_WAITING || (r->is_outbound && r->counts.open > 0)) {
        const char *error = v->unsent > 0 ? engine_lanes_error(e, r->queue_name) : NULL;
        error = error ? error : lanes_obstacle(e, j->number);
        v->waiting_for = span_str(error ? error : j->sending.waiting_for);
        const bool is_observed = j->sending.cohorts != NULL && j->sending.ignores_timers;
        v->wait_ms = is_observed && !error && v->state != JOB_WAITING ? j->sending.wait_ms : 0;
        if (is_observed)
            v->taken = r->counts.open - MIN(r->counts.open, v->unsent + j->sending.untaken);
    } else if (r->counts.open > 0 && is_blocked && (is_running || v->state == JOB_SAMPLING)) {
        v->waiting_for = span_str(local_wait_reason(e, now, j));
    }
}
