#include "engine/redrive/jobs/decision.h"

#include "base/limits.h"

#include <assert.h>
#include <sys/param.h>

enum {
    MILLION = 1000000,
    STRAGGLERS_MAX = 2, /* open letters, such as long retries, that a check does not wait for */
};

bool job_phase_is_at_work(enum job_phase phase) {
    return phase < JOB_PHASE_PAUSED;
}

bool failure_share_exceeds(struct failure_share share, uint32_t limit_ppm) {
    return limit_ppm < MILLION && share.total > 0 &&
           share.failed * MILLION > limit_ppm * share.total;
}

uint32_t job_outage_ppm(uint32_t stop_if_ppm) {
    return stop_if_ppm + (MILLION - MIN(stop_if_ppm, MILLION)) / 4;
}

static struct job_decision act(enum job_action action) {
    return (struct job_decision){.action = action};
}

static struct job_decision stop(enum job_stop cause) {
    return (struct job_decision){.action = JOB_DO_STOP, .stop = cause};
}

static struct job_decision enter(enum job_phase phase) {
    return (struct job_decision){.action = JOB_DO_ENTER_PHASE, .phase = phase};
}

static bool has_too_many_failures(const struct job_facts *f) {
    return f->share.total >= LIMIT_STOP_OUTCOMES && failure_share_exceeds(f->share, f->stop_if_ppm);
}

static struct job_decision send_if_possible(const struct job_facts *f) {
    switch (f->obstacle) {
    case JOB_OBSTACLE_PAUSE:
        return act(JOB_DO_AWAIT_RESUME);
    case JOB_OBSTACLE_DEPLOYMENT:
        return act(JOB_DO_NOTHING);
    case JOB_OBSTACLE_TARGET_GONE:
        return stop(JOB_STOP_TARGET_GONE);
    case JOB_OBSTACLE_SOURCE_GONE:
        return stop(JOB_STOP_SOURCE_GONE);
    case JOB_OBSTACLE_NONE:
        break;
    }
    return act(JOB_DO_SEND);
}

static struct job_decision after_last_letter(const struct job_facts *f) {
    if (f->open == 0)
        return act(JOB_DO_FINISH);
    return f->can_hold_open && has_too_many_failures(f) ? stop(JOB_STOP_FAILURES)
                                                        : act(JOB_DO_NOTHING);
}

/* -- trials ------------------------------------------------------------------------------------ */

struct trial trial_of(enum job_phase phase, uint32_t stop_if_ppm, bool repeats) {
    struct trial t = {TRIAL_OF_ALL, stop_if_ppm, JOB_PHASE_RUNNING, JOB_STOP_FAILURES, repeats};
    if (phase == JOB_PHASE_PROBING) {
        t.limit_ppm = repeats ? 0 : stop_if_ppm;
        t.next = JOB_PHASE_SAMPLING;
    } else if (phase == JOB_PHASE_RESAMPLING) {
        t.source = TRIAL_OF_REST;
        t.is_repeated = false;
    } else if (phase == JOB_PHASE_CHECKING) {
        t = (struct trial){TRIAL_OF_LAST, job_outage_ppm(stop_if_ppm), JOB_PHASE_RUNNING,
                           JOB_STOP_OUTAGE, false};
    } else if (phase != JOB_PHASE_SAMPLING && phase != JOB_PHASE_FAILED_VERSION) {
        t.source = TRIAL_NONE;
    }
    return t;
}

/* J3. Until one letter has an outcome, the whole trial could still be discarded. */
static bool can_pass(const struct job_facts *f, struct failure_share share, uint32_t limit_ppm) {
    if (f->is_settled)
        return true;
    const bool has_outcome = f->awaited == 0 || f->awaited < share.total;
    share.failed += f->awaited + f->unproven;
    return has_outcome && !f->needs_all_outcomes && !failure_share_exceeds(share, limit_ppm);
}

static struct job_decision pass(const struct job_facts *f, struct trial t,
                                struct failure_share share) {
    const struct failure_share at_worst = {share.failed + f->unproven, share.total};
    if (f->lacks_evidence || failure_share_exceeds(at_worst, t.limit_ppm))
        return stop(JOB_STOP_NO_EVIDENCE);
    if (share.total == 0 && f->has_discards)
        return stop(f->obstacle == JOB_OBSTACLE_TARGET_GONE ? JOB_STOP_TARGET_GONE
                                                            : JOB_STOP_DISCARDED);
    const bool holds = f->holds && t.source == TRIAL_OF_ALL && t.next == JOB_PHASE_RUNNING;
    return holds ? stop(JOB_STOP_HOLD) : enter(t.next);
}

static struct job_decision step_trial(const struct job_facts *f) {
    const struct trial t = trial_of(f->phase, f->stop_if_ppm, f->retries_sample);
    const struct failure_share share = t.source == TRIAL_OF_LAST ? f->recent : f->share;
    const bool has_failed = f->is_trial_sent && failure_share_exceeds(share, t.limit_ppm);
    /* A retry takes back all failures of the sample, so it waits for them. */
    if (has_failed && t.is_repeated)
        return act(f->is_settled ? JOB_DO_RETRY_SAMPLE : JOB_DO_AWAIT_OUTCOMES);
    if (f->remaining == 0)
        return after_last_letter(f);
    if (has_failed)
        return stop(t.failure);
    if (t.is_repeated && f->is_out_of_retries)
        return stop(JOB_STOP_NO_FIX);
    if (!f->is_trial_sent)
        return send_if_possible(f);
    if (f->is_blocked && !f->is_settled)
        return stop(JOB_STOP_BLOCKED);
    return can_pass(f, share, t.limit_ppm) ? pass(f, t, share) : act(JOB_DO_AWAIT_OUTCOMES);
}

/* -- the rest ---------------------------------------------------------------------------------- */

/* The failures may be a run of bad letters, so a sample of the rest decides if it can. */
static struct job_decision resample_or_stop(const struct job_facts *f) {
    if (!f->may_resample)
        return stop(JOB_STOP_FAILURES);
    return f->open <= f->stalled ? enter(JOB_PHASE_RESAMPLING) : act(JOB_DO_AWAIT_OUTCOMES);
}

static struct job_decision step_running(const struct job_facts *f) {
    if (f->remaining == 0)
        return after_last_letter(f);
    if (f->has_unproven_stall)
        return stop(JOB_STOP_NO_EVIDENCE);
    if (has_too_many_failures(f))
        return resample_or_stop(f);
    if (f->phase == JOB_PHASE_CHECKING)
        return step_trial(f);
    if (!failure_share_exceeds(f->recent, job_outage_ppm(f->stop_if_ppm)))
        return send_if_possible(f);
    return f->is_settled || f->awaited <= STRAGGLERS_MAX ? enter(JOB_PHASE_CHECKING)
                                                         : act(JOB_DO_AWAIT_OUTCOMES);
}

static struct job_decision step_stopped(const struct job_facts *f) {
    if (f->open > 0)
        return act(JOB_DO_NOTHING);
    if (f->remaining == 0)
        return act(JOB_DO_FINISH);
    const bool has_figures =
        f->stop == JOB_STOP_FAILURES && failure_share_exceeds(f->share, f->stop_if_ppm);
    return act(has_figures ? JOB_DO_UPDATE_REASON : JOB_DO_NOTHING);
}

static struct job_decision step(const struct job_facts *f) {
    switch (f->phase) {
    case JOB_PHASE_SELECTING:
        return act(JOB_DO_SELECT);
    case JOB_PHASE_RESELECTING:
        return act(JOB_DO_RESELECT);
    case JOB_PHASE_PROBING:
    case JOB_PHASE_SAMPLING:
    case JOB_PHASE_FAILED_VERSION:
    case JOB_PHASE_RESAMPLING:
        return step_trial(f);
    case JOB_PHASE_RUNNING:
    case JOB_PHASE_CHECKING:
        return step_running(f);
    case JOB_PHASE_HELD:
    case JOB_PHASE_STOPPED:
        return step_stopped(f);
    case JOB_PHASE_PAUSED:
    case JOB_PHASE_ENDED:
        break;
    }
    return act(JOB_DO_NOTHING);
}

static enum job_action resume(const struct job_facts *f) {
    if (f->phase == JOB_PHASE_HELD || f->phase == JOB_PHASE_STOPPED)
        return JOB_DO_OVERRULE_STOP;
    if (f->phase == JOB_PHASE_FAILED_VERSION)
        return JOB_DO_ACCEPT_VERSION;
    return f->phase == JOB_PHASE_PAUSED ? JOB_DO_CONTINUE : JOB_DO_NOTHING;
}

struct job_decision job_decide(const struct job_facts *f, enum job_event event) {
    assert(f->phase < JOB_PHASE_COUNT);
    switch (event) {
    case JOB_EVENT_PAUSE:
        return act(job_phase_is_at_work(f->phase) ? JOB_DO_PAUSE : JOB_DO_NOTHING);
    case JOB_EVENT_RESUME:
        return act(resume(f));
    case JOB_EVENT_CANCEL:
        return act(f->phase == JOB_PHASE_ENDED ? JOB_DO_NOTHING : JOB_DO_CANCEL);
    case JOB_EVENT_STEP:
        break;
    }
    const struct job_decision d = step(f);
    const bool trusts_successes =
        d.action == JOB_DO_FINISH || d.action == JOB_DO_ENTER_PHASE || d.stop == JOB_STOP_HOLD;
    return trusts_successes && f->may_revoke_success ? act(JOB_DO_AWAIT_COPIES) : d;
}
