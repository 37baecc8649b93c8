#include "engine/redrive/jobs/control.h"

#include "base/clock.h"
#include "base/number.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/republish.h"
#include "engine/redrive/jobs/cancel.h"
#include "engine/redrive/jobs/decision.h"
#include "engine/redrive/jobs/deployment.h"
#include "engine/redrive/jobs/destinations.h"
#include "engine/redrive/jobs/jobs.h"
#include "engine/redrive/jobs/order.h"
#include "engine/redrive/jobs/pacing.h"
#include "engine/redrive/jobs/phase.h"
#include "engine/redrive/jobs/redrive.h"
#include "engine/redrive/jobs/selection.h"
#include "engine/redrive/jobs/trial.h"
#include "engine/redrive/sources/cohorts.h"
#include "engine/redrive/sources/lanes.h"
#include "engine/store/append.h"
#include "engine/store/source_records.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

enum {
    REVIEW_PAUSE_MS = 1000, /* of a stopped job on a full disk */
    FAILURE_TEXT_MAX = 192,
};

/* -- facts ------------------------------------------------------------------------------------- */

static bool is_target_gone(const struct engine *e, const struct record_job *r) {
    if (!r->to)
        return false;
    const struct queue *to = queue_by_number(&e->st, r->to);
    return !to || to->dropping || (to->deleted_at && r->only_in_use);
}

static enum job_obstacle obstacle_of(const struct engine *e, const struct job *j) {
    const struct record_job *r = &j->image;
    if (r->awaits_deployment)
        return JOB_OBSTACLE_DEPLOYMENT;
    if (is_target_gone(e, r))
        return JOB_OBSTACLE_TARGET_GONE;
    if (r->is_outbound && !source_definition(e, r->queue_name))
        return JOB_OBSTACLE_SOURCE_GONE;
    return pacing_is_held_by_pause(e, j) ? JOB_OBSTACLE_PAUSE : JOB_OBSTACLE_NONE;
}

static bool is_trial_sent(const struct job *j) {
    const struct record_job *r = &j->image;
    /* Without a sample, nothing was sent before the deployment. */
    if (r->state != JOB_RUNNING && r->sample == 0 && r->awaits_deployment)
        return false;
    return trial_unsent(j) == 0 || r->counts.remaining == 0;
}

/* A suspect is unverified too, but already counts as a failure. */
static uint64_t count_unproven(const struct job *j) {
    const struct record_job *r = &j->image;
    if (r->sample_passed || r->without_evidence)
        return 0;
    return r->counts.unverified - MIN(r->counts.unverified, j->sending.suspects);
}

struct span job_missing_proof(const struct job *j) {
    const struct job_sending *s = &j->sending;
    const char *reason = s->missing_proof ? s->missing_proof : s->sample_obstacle;
    if (reason != NULL)
        return span_str(reason);
    if (s->equal_contents > 0)
        return span_str("new dead letters of another topic have their content");
    if (j->image.without_evidence)
        return span_str("the job did not wait for evidence");
    if (s->suspected_failure != NULL)
        return span_str(s->suspected_failure);
    return span_str(
        j->image.is_outbound
            ? "the source did not see a consumer take them"
            : "their consumer did not acknowledge them, or published them to another queue" PASSED_ON_ADVICE);
}

struct job_decision job_next(const struct engine *e, const struct job *j, enum job_event event) {
    const struct record_job *r = &j->image;
    const enum job_phase stored = job_phase_of(r);
    const bool is_settled = job_sample_is_settled(e, j);
    const struct job_facts facts = {
        .phase = stored == JOB_PHASE_RUNNING && j->recent.is_checking ? JOB_PHASE_CHECKING : stored,
        .stop = job_stop_of(r),
        .obstacle = obstacle_of(e, j),
        .stop_if_ppm = r->stop_if_ppm,
        .remaining = r->counts.remaining,
        .open = r->counts.open,
        .stalled = pacing_set_aside(j),
        .awaited = pacing_awaited(j),
        .unproven = count_unproven(j),
        .share = job_failure_share(e, j),
        .recent = block_share(j, is_settled),
        .is_trial_sent = is_trial_sent(j),
        .is_blocked = job_is_sampling(r) && job_sample_is_blocked(e, j),
        .is_settled = is_settled,
        .needs_all_outcomes = pacing_needs_all_outcomes(e, j),
        .holds = r->hold,
        .lacks_evidence = sample_obstacle(j) != NULL,
        .has_unproven_stall = j->sending.has_unproven_stall,
        .has_discards = r->counts.discarded > 0,
        .retries_sample = r->when_deployed,
        .is_out_of_retries = r->failed_samples >= LIMIT_PROBES,
        .may_resample = pacing_may_resample(e, j),
        .may_revoke_success = j->sending.copies_due_at != 0,
        .can_hold_open = r->is_outbound && !job_is_paced(r) && lanes_count(e, j->number) > 0,
    };
    return job_decide(&facts, event);
}

/* -- the job's own actions --------------------------------------------------------------------- */

static void change_state(struct engine *e, struct job *j, int64_t now, enum job_state state,
                         const char *result) {
    struct record_job r = job_image(j);
    job_set_state(&r, state, now);
    if (state == JOB_SAMPLING) {
        r.sent_before = r.sent;
        pacing_restart(j, &r);
    }
    if (state == JOB_STOPPED)
        r.stop_reason = span_str(result);
    const struct act who = {.actor = r.actor};
    struct audit_entry entry =
        job_entry(&r, now, state == JOB_DONE ? AUDIT_JOB_DONE : AUDIT_JOB_CHANGED, &who);
    entry.result = span_str(result);
    entry.related = buf_span(&j->related);
    emit_job(e, &r, &entry);
}

static void finish(struct engine *e, struct job *j, int64_t now) {
    const struct job_counts *c = &j->image.counts;
    const uint64_t locally_unverified = j->image.is_outbound ? 0 : c->unverified;
    char unverified[48] = "", result[208];
    if (locally_unverified > 0)
        snprintf(unverified, sizeof unverified, ", %s unverified",
                 number_grouped(locally_unverified).text);
    snprintf(result, sizeof result, "%s %s%s, %s died again, %s discarded, %s skipped",
             number_grouped(c->succeeded - locally_unverified).text,
             j->image.is_outbound ? "not returned" : "succeeded", unverified,
             number_grouped(c->died_again).text, number_grouped(c->discarded).text,
             number_grouped(job_skipped(c)).text);
    change_state(e, j, now, JOB_DONE, result);
}

static const char *describe_failures(const struct engine *e, const struct job *j,
                                     char ret[static FAILURE_TEXT_MAX]) {
    const struct failure_share share = job_failure_share(e, j);
    const char *others = j->image.is_outbound ? " or led to a new dead letter"
                                              : " or were passed on after a failure";
    snprintf(ret, FAILURE_TEXT_MAX, "%s of %s died again%s: %.3g %%, more than %.3g %%",
             number_grouped(share.failed).text, number_grouped(share.total).text,
             j->sending.suspects > 0 ? others : "",
             100.0 * (double)share.failed / (double)share.total,
             (double)j->image.stop_if_ppm / 10000);
    return ret;
}

static void stop(struct engine *e, struct job *j, int64_t now, enum job_stop cause) {
    static const char *const fixed[JOB_STOP_COUNT] = {
        [JOB_STOP_HOLD] = JOB_REASON_HOLD,
        [JOB_STOP_DISCARDED] = JOB_REASON_DISCARDED,
        [JOB_STOP_BLOCKED] = JOB_REASON_BLOCKED,
        [JOB_STOP_NO_FIX] = JOB_REASON_NO_FIX,
        [JOB_STOP_SOURCE_GONE] = JOB_REASON_SOURCE_GONE,
    };
    char text[SAMPLE_REASON_MAX] = "";
    if (cause == JOB_STOP_FAILURES) {
        describe_failures(e, j, text);
    } else if (cause == JOB_STOP_OUTAGE) {
        const struct failure_share check = block_share(j, job_sample_is_settled(e, j));
        snprintf(text, sizeof text, JOB_REASON_OUTAGE "%s of %s died again",
                 number_grouped(check.failed).text, number_grouped(check.total).text);
    } else if (cause == JOB_STOP_NO_EVIDENCE) {
        const struct span reason =
            span_cut_utf8(sample_obstacle(j) ? span_str(sample_obstacle(j)) : job_missing_proof(j),
                          sizeof text - sizeof NO_EVIDENCE);
        snprintf(text, sizeof text, NO_EVIDENCE "%.*s", (int)reason.n, (const char *)reason.p);
        j->sending.has_unproven_stall = false;
    } else if (cause == JOB_STOP_TARGET_GONE) {
        snprintf(text, sizeof text, JOB_REASON_TARGET_GONE "%.*s is gone", (int)j->image.to_name.n,
                 (const char *)j->image.to_name.p);
    }
    change_state(e, j, now, JOB_STOPPED, fixed[cause] ? fixed[cause] : text);
    assert(job_stop_of(&j->image) == cause);
}

static void update_reason(struct engine *e, const struct job *j) {
    char text[FAILURE_TEXT_MAX];
    struct record_job r = job_image(j);
    r.stop_reason = span_str(describe_failures(e, j, text));
    if (!span_equal(r.stop_reason, j->image.stop_reason))
        emit_record(e, &(struct any_record){RECORD_JOB, .job = r});
}

static void enter_phase(struct engine *e, struct job *j, int64_t now, enum job_phase phase) {
    char text[FAILURE_TEXT_MAX];
    if (phase == JOB_PHASE_RESAMPLING) {
        change_state(e, j, now, JOB_SAMPLING, describe_failures(e, j, text));
        job_unload(j);
    } else if (phase == JOB_PHASE_SAMPLING) {
        struct record_job r = job_image(j);
        r.is_probing = false;
        emit_record(e, &(struct any_record){RECORD_JOB, .job = r});
    } else if (j->image.state == JOB_SAMPLING) {
        change_state(e, j, now, JOB_RUNNING, "the sample is good");
    } else {
        block_set_checking(j, phase == JOB_PHASE_CHECKING);
        if (phase == JOB_PHASE_CHECKING)
            job_reload(j);
        job_schedule(e, j, now);
    }
}

static void select_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    if (j->image.kind == JOB_CANCEL || j->image.takes_plain)
        change_waiting(e, j, now, budget);
    else
        job_select_some(e, j, now, budget);
    if (!job_has_ended(j))
        job_schedule(e, j, now); /* behind what was due before */
}

/* An action that writes the job's record wakes the job for its next step. */
static void carry_out(struct engine *e, struct job *j, int64_t now, struct job_decision decision,
                      struct time_budget *budget) {
    char text[FAILURE_TEXT_MAX];
    switch (decision.action) {
    case JOB_DO_AWAIT_OUTCOMES:
        if ((j->image.counts.died_again > 0 && pacing_needs_polling(e, j)) ||
            (job_is_sampling(&j->image) && job_is_parked(e, j)))
            job_schedule(e, j, now + JOB_POLL_MS);
        break;
    case JOB_DO_AWAIT_COPIES:
        job_schedule(e, j, j->sending.copies_due_at);
        break;
    case JOB_DO_AWAIT_RESUME:
        j->held_at = now;
        job_schedule(e, j, now + JOB_POLL_MS);
        break;
    case JOB_DO_SELECT:
        select_some(e, j, now, budget);
        break;
    case JOB_DO_RESELECT:
        job_reselect_some(e, j, budget);
        job_schedule(e, j, now);
        break;
    case JOB_DO_SEND:
        job_send_some(e, j, now, budget);
        break;
    case JOB_DO_ENTER_PHASE:
        enter_phase(e, j, now, decision.phase);
        break;
    case JOB_DO_RETRY_SAMPLE:
        deployment_retry(e, j, now,
                         j->image.is_probing ? "the probe died again"
                                             : describe_failures(e, j, text));
        break;
    case JOB_DO_STOP:
        stop(e, j, now, decision.stop);
        break;
    case JOB_DO_UPDATE_REASON:
        update_reason(e, j);
        break;
    case JOB_DO_FINISH:
        finish(e, j, now);
        break;
    case JOB_DO_NOTHING:
    case JOB_DO_PAUSE:
    case JOB_DO_CONTINUE:
    case JOB_DO_OVERRULE_STOP:
    case JOB_DO_ACCEPT_VERSION:
    case JOB_DO_CANCEL:
        assert(decision.action == JOB_DO_NOTHING);
    }
}

/* Brings the in-memory state of a job that is at work up to date. False if that needs another step. */
static bool prepare(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    if (!j->is_loaded) {
        job_load_some(e, j, budget);
        job_restart_rate(j, now);
    }
    if (!j->is_loaded || !destinations_restore(e, j, now, budget)) {
        job_schedule(e, j, now);
        return false;
    }
    const int64_t stall_at = destinations_review(e, j, now);
    if (stall_at != TIME_NEVER)
        job_schedule(e, j, stall_at);
    if (!j->image.selecting && !j->image.awaits_deployment)
        pacing_start(j, now);
    block_advance(j);
    return true;
}

bool job_due(struct engine *e, struct job *j, int64_t now, struct time_budget *budget) {
    timers_clear(&e->st.timers, TIMER_OF_JOB | j->number);
    late_failure_review(e, &j->sending, now);
    const enum job_phase phase = job_phase_of(&j->image);
    const bool is_at_work = job_phase_is_at_work(phase);
    if (!is_at_work && job_next(e, j, JOB_EVENT_STEP).action == JOB_DO_NOTHING)
        return true;
    /* Waiting here blocks all timers, so a redrive waits for its own class in job_send_some. */
    const enum log_use use = j->image.kind == JOB_PURGE ? LOG_USE_REMOVE : LOG_USE_SETTLE;
    if (!log_has_room(e->log, use, 2 * RECORD_JOB_LETTERS_META_MAX + LIMIT_PATCH)) {
        job_schedule(e, j, is_at_work ? now : now + REVIEW_PAUSE_MS);
        return !is_at_work;
    }
    if (is_at_work && phase != JOB_PHASE_RESELECTING && !prepare(e, j, now, budget))
        return true;
    carry_out(e, j, now, job_next(e, j, JOB_EVENT_STEP), budget);
    return true;
}

/* -- an operator's actions --------------------------------------------------------------------- */

static void continue_job(struct record_job *r, int64_t now) {
    job_set_state(r, r->sample_passed ? JOB_RUNNING : JOB_SAMPLING, now);
    r->stop_reason = (struct span){0};
}

static void resume(struct record_job *r, int64_t now) {
    continue_job(r, now);
    r->awaits_deployment = r->when_deployed; /* the workers may have changed meanwhile */
}

static void overrule_stop(struct record_job *r, int64_t now) {
    r->sample_passed = true;
    r->is_probing = false;
    job_reset_share(r);
    resume(r, now);
}

void job_obey(struct record_job *r, int64_t now, enum job_action action) {
    if (action == JOB_DO_PAUSE) {
        job_set_state(r, JOB_PAUSED, now);
        r->stop_reason = (struct span){0}; /* of a failed version */
    } else if (action == JOB_DO_CANCEL) {
        job_set_state(r, JOB_CANCELLED, now);
    } else if (action == JOB_DO_CONTINUE) {
        resume(r, now);
    } else if (action == JOB_DO_OVERRULE_STOP) {
        overrule_stop(r, now);
    } else if (action == JOB_DO_ACCEPT_VERSION) {
        /* If nothing has succeeded yet, that version gets only another sample. */
        r->version_count--;
        r->failed_samples--;
        r->sample_passed = r->counts.succeeded > 0;
        continue_job(r, now);
    } else {
        assert(action == JOB_DO_NOTHING);
    }
}
