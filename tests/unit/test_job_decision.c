/* Checks the job decision's invariants (engine/redrive/jobs/decision.h) for every combination of phase, event, obstacle and flags, with counts on
 * both sides of each threshold, and its verdict for every state of a sample. */
#include "check.h"
#include "engine/redrive/jobs/phase.h"

#include <stdlib.h>

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))
#define REQUIRE(condition) ((condition) ? (void)0 : reject(#condition, f))

enum { PERCENT = 10000, FLAGS = 13 };

static bool seen_actions[JOB_DO_CANCEL + 1], seen_stops[JOB_STOP_COUNT];
static bool seen_changes[JOB_PHASE_COUNT][JOB_PHASE_COUNT];

static void reject(const char *condition, const struct job_facts *f) {
    printf("# not so: %s\n# phase %d, obstacle %d, %d remaining, %d open, %d of %d failed\n",
           condition, f->phase, f->obstacle, (int)f->remaining, (int)f->open, (int)f->share.failed,
           (int)f->share.total);
    exit(1); /* millions of further reports would follow */
}

static bool is_sample(enum job_phase p) {
    return p == JOB_PHASE_PROBING || p == JOB_PHASE_SAMPLING || p == JOB_PHASE_FAILED_VERSION ||
           p == JOB_PHASE_RESAMPLING;
}

static bool is_halted(enum job_phase p) {
    return p == JOB_PHASE_HELD || p == JOB_PHASE_STOPPED;
}

static void check_stop(const struct job_facts *f, enum job_stop cause) {
    const bool exceeds = failure_share_exceeds(f->share, f->stop_if_ppm);
    REQUIRE(job_phase_is_at_work(f->phase) && cause != JOB_STOP_NONE);
    REQUIRE(f->remaining > 0 || (f->can_hold_open && cause == JOB_STOP_FAILURES));
    REQUIRE(cause != JOB_STOP_FAILURES || exceeds);
    REQUIRE(cause != JOB_STOP_FAILURES || is_sample(f->phase) || f->share.total >= 20);
    REQUIRE(cause != JOB_STOP_OUTAGE || (f->phase == JOB_PHASE_CHECKING && f->is_trial_sent &&
                                         f->recent.failed * 10 > f->recent.total * 4)); /* J4 */
    REQUIRE(cause != JOB_STOP_HOLD ||
            (f->holds && !exceeds && !f->lacks_evidence && f->phase != JOB_PHASE_RESAMPLING));
    REQUIRE(cause != JOB_STOP_DISCARDED || (f->has_discards && f->share.total == 0));
    REQUIRE(cause != JOB_STOP_BLOCKED || (f->is_blocked && is_sample(f->phase) && f->open > 0));
    REQUIRE(cause != JOB_STOP_NO_EVIDENCE || f->lacks_evidence ||
            (f->has_unproven_stall && !is_sample(f->phase)));
    REQUIRE(cause != JOB_STOP_NO_FIX || f->is_out_of_retries);
    REQUIRE(cause != JOB_STOP_TARGET_GONE || f->obstacle == JOB_OBSTACLE_TARGET_GONE);
    REQUIRE(cause != JOB_STOP_SOURCE_GONE || f->obstacle == JOB_OBSTACLE_SOURCE_GONE);
}

static void check_phase_change(const struct job_facts *f, enum job_phase next) {
    const bool exceeds = failure_share_exceeds(f->share, f->stop_if_ppm);
    seen_changes[f->phase][next] = true;
    if (next == JOB_PHASE_RESAMPLING) {
        REQUIRE(f->phase == JOB_PHASE_RUNNING || f->phase == JOB_PHASE_CHECKING);
        REQUIRE(exceeds && f->may_resample && f->open == f->stalled);
    } else if (next == JOB_PHASE_CHECKING) {
        REQUIRE(f->phase == JOB_PHASE_RUNNING && f->recent.failed * 10 > f->recent.total * 4);
    } else if (f->phase == JOB_PHASE_CHECKING) {
        REQUIRE(next == JOB_PHASE_RUNNING && f->is_trial_sent);
        REQUIRE(!failure_share_exceeds(f->recent, job_outage_ppm(f->stop_if_ppm)));
    } else {
        REQUIRE(is_sample(f->phase) && f->is_trial_sent && !exceeds && !f->lacks_evidence);
        REQUIRE(next == (f->phase == JOB_PHASE_PROBING ? JOB_PHASE_SAMPLING : JOB_PHASE_RUNNING));
        REQUIRE(f->is_settled || !f->needs_all_outcomes);
        REQUIRE(!f->holds || f->phase == JOB_PHASE_PROBING || f->phase == JOB_PHASE_RESAMPLING);
    }
}

static void check_step(const struct job_facts *f) {
    const struct job_decision d = job_decide(f, JOB_EVENT_STEP);
    const bool exceeds = failure_share_exceeds(f->share, f->stop_if_ppm);
    const bool is_running = f->phase == JOB_PHASE_RUNNING || f->phase == JOB_PHASE_CHECKING;
    seen_actions[d.action] = seen_stops[d.stop] = true;
    REQUIRE((d.action == JOB_DO_SELECT) == (f->phase == JOB_PHASE_SELECTING));
    REQUIRE((d.action == JOB_DO_RESELECT) == (f->phase == JOB_PHASE_RESELECTING));
    REQUIRE(d.action == JOB_DO_NOTHING ||
            (f->phase != JOB_PHASE_PAUSED && f->phase != JOB_PHASE_ENDED));
    REQUIRE(!f->may_revoke_success || (d.action != JOB_DO_FINISH &&
                                       d.action != JOB_DO_ENTER_PHASE && d.stop != JOB_STOP_HOLD));
    switch (d.action) {
    case JOB_DO_SEND: /* J1 */
        REQUIRE(f->remaining > 0 && f->obstacle == JOB_OBSTACLE_NONE);
        REQUIRE(f->phase == JOB_PHASE_RUNNING || !f->is_trial_sent);
        REQUIRE(is_sample(f->phase) || !f->has_unproven_stall);
        REQUIRE(is_sample(f->phase) || (is_running && (!exceeds || f->share.total < 20)));
        break;
    case JOB_DO_FINISH: /* J2 */
        REQUIRE(f->remaining == 0 && f->open == 0);
        break;
    case JOB_DO_ENTER_PHASE:
        check_phase_change(f, d.phase);
        break;
    case JOB_DO_RETRY_SAMPLE:
        REQUIRE(is_sample(f->phase) && f->retries_sample && f->is_settled && f->share.failed > 0);
        break;
    case JOB_DO_STOP:
        check_stop(f, d.stop);
        break;
    case JOB_DO_UPDATE_REASON:
        REQUIRE(is_halted(f->phase) && f->stop == JOB_STOP_FAILURES && exceeds && f->open == 0);
        break;
    case JOB_DO_AWAIT_OUTCOMES: /* J5 */
        REQUIRE(f->open > 0);
        break;
    case JOB_DO_AWAIT_COPIES:
        REQUIRE(f->may_revoke_success);
        break;
    case JOB_DO_AWAIT_RESUME:
        REQUIRE(f->obstacle == JOB_OBSTACLE_PAUSE);
        break;
    case JOB_DO_NOTHING:
        REQUIRE(!job_phase_is_at_work(f->phase) ||
                (f->remaining == 0 ? f->open > 0 : f->obstacle == JOB_OBSTACLE_DEPLOYMENT));
        REQUIRE(!is_halted(f->phase) || f->remaining + f->open > 0);
        break;
    case JOB_DO_SELECT:
    case JOB_DO_RESELECT:
        break;
    case JOB_DO_PAUSE:
    case JOB_DO_CONTINUE:
    case JOB_DO_OVERRULE_STOP:
    case JOB_DO_ACCEPT_VERSION:
    case JOB_DO_CANCEL:
        reject("only an operator does this", f);
    }
}

static void check_all_flags(struct job_facts f) {
    bool *const flags[FLAGS] = {
        &f.is_trial_sent,     &f.is_settled,    &f.needs_all_outcomes, &f.holds,
        &f.lacks_evidence,    &f.has_discards,  &f.retries_sample,     &f.is_out_of_retries,
        &f.may_resample,      &f.can_hold_open, &f.is_blocked,         &f.may_revoke_success,
        &f.has_unproven_stall};
    for (unsigned n = 1; n <= 1U << FLAGS; n++) {
        const bool is_possible = !f.is_blocked || f.phase != JOB_PHASE_CHECKING;
        if (is_possible && (f.is_settled || f.open > 0))
            check_step(&f);
        if (n < 1U << FLAGS)
            *flags[__builtin_ctz(n)] ^= true; /* a Gray code */
    }
}

static unsigned take_digit(unsigned *number, size_t base) {
    const unsigned digit = *number % (unsigned)base;
    *number /= (unsigned)base;
    return digit;
}

static void every_step_keeps_the_invariants(void) {
    static const struct failure_share shares[] = {{0, 0}, {0, 10}, {2, 10}, {3, 10}, {5, 20}};
    static const struct failure_share recents[] = {{4, 10}, {5, 10}};
    static const uint64_t open[][3] = {{0, 0, 0}, {2, 0, 0}, {3, 0, 0}, {3, 3, 0}, {3, 0, 1}};
    for (unsigned i = 0;; i++) {
        unsigned n = i;
        struct job_facts f = {0};
        f.phase = take_digit(&n, JOB_PHASE_COUNT);
        f.obstacle = take_digit(&n, JOB_OBSTACLE_COUNT);
        f.stop_if_ppm = take_digit(&n, 2) ? 20 * PERCENT : UINT32_MAX;
        f.remaining = take_digit(&n, 2);
        f.share = shares[take_digit(&n, COUNT_OF(shares))];
        f.recent = recents[take_digit(&n, COUNT_OF(recents))];
        const uint64_t *parts = open[take_digit(&n, COUNT_OF(open))];
        f.open = parts[0];
        f.stalled = parts[1];
        f.awaited = parts[0] - parts[1] - parts[2];
        f.stop = f.phase == JOB_PHASE_STOPPED ? JOB_STOP_FAILURES
                 : f.phase == JOB_PHASE_HELD  ? JOB_STOP_HOLD
                                              : JOB_STOP_NONE;
        if (n > 0)
            break;
        check_all_flags(f);
    }
    for (enum job_action action = 0; action <= JOB_DO_FINISH; action++)
        CHECK(seen_actions[action]);
    for (enum job_stop cause = 0; cause < JOB_STOP_COUNT; cause++)
        CHECK(seen_stops[cause]);
    CHECK(seen_changes[JOB_PHASE_PROBING][JOB_PHASE_SAMPLING] &&
          seen_changes[JOB_PHASE_SAMPLING][JOB_PHASE_RUNNING]);
    for (enum job_phase trial = JOB_PHASE_RESAMPLING; trial <= JOB_PHASE_CHECKING; trial++)
        CHECK(seen_changes[JOB_PHASE_RUNNING][trial] && seen_changes[trial][JOB_PHASE_RUNNING]);
}

static enum job_action verdict(uint32_t ppm, uint64_t size, uint64_t failed, uint64_t open) {
    const struct job_facts f = {.phase = JOB_PHASE_SAMPLING,
                                .stop_if_ppm = ppm,
                                .remaining = 1,
                                .open = open,
                                .awaited = open,
                                .share = {failed, size},
                                .is_trial_sent = true,
                                .is_settled = open == 0};
    return job_decide(&f, JOB_EVENT_STEP).action;
}

/* J3 */
static void a_sample_is_decided_once_all_its_endings_agree(void) {
    for (uint32_t percent = 0; percent <= 100; percent += 5)
        for (uint64_t size = 1; size <= 20; size++)
            for (uint64_t failed = 0; failed <= size; failed++)
                for (uint64_t open = 0; failed + open <= size; open++) {
                    const bool can_fail = 100 * (failed + open) > percent * size;
                    const bool can_pass = 100 * failed <= percent * size;
                    const bool can_be_discarded = open == size;
                    CHECK_EQ(verdict(percent * PERCENT, size, failed, open),
                             !can_pass                      ? JOB_DO_STOP
                             : can_fail || can_be_discarded ? JOB_DO_AWAIT_OUTCOMES
                                                            : JOB_DO_ENTER_PHASE);
                }
}

static void a_sample_passes_only_if_enough_of_it_is_proven(void) {
    for (uint64_t failed = 0; failed <= 2; failed++)
        for (uint64_t unproven = 0; unproven <= 4; unproven++)
            for (uint64_t open = 0; open <= 1; open++) {
                const struct job_facts f = {.phase = JOB_PHASE_SAMPLING,
                                            .stop_if_ppm = 20 * PERCENT,
                                            .remaining = 1,
                                            .open = open,
                                            .awaited = open,
                                            .unproven = unproven,
                                            .share = {failed, 10},
                                            .is_trial_sent = true,
                                            .is_settled = open == 0};
                const struct job_decision d = job_decide(&f, JOB_EVENT_STEP);
                const bool passes = failed + unproven + open <= 2;
                CHECK_EQ(d.action, passes ? JOB_DO_ENTER_PHASE
                                   : open ? JOB_DO_AWAIT_OUTCOMES
                                          : JOB_DO_STOP);
                CHECK_EQ(d.stop, passes || open ? JOB_STOP_NONE : JOB_STOP_NO_EVIDENCE);
            }
}

static void every_phase_answers_an_operator(void) {
    static const enum job_action resumes[JOB_PHASE_COUNT] = {
        [JOB_PHASE_FAILED_VERSION] = JOB_DO_ACCEPT_VERSION,
        [JOB_PHASE_PAUSED] = JOB_DO_CONTINUE,
        [JOB_PHASE_HELD] = JOB_DO_OVERRULE_STOP,
        [JOB_PHASE_STOPPED] = JOB_DO_OVERRULE_STOP};
    for (enum job_phase p = 0; p < JOB_PHASE_COUNT; p++)
        for (enum job_stop cause = 0; cause < (is_halted(p) ? JOB_STOP_COUNT : 1); cause++) {
            const struct job_facts f = {.phase = p, .stop = cause};
            const bool is_idle = is_halted(p) || p == JOB_PHASE_PAUSED || p == JOB_PHASE_ENDED;
            CHECK_EQ(job_decide(&f, JOB_EVENT_PAUSE).action,
                     is_idle ? JOB_DO_NOTHING : JOB_DO_PAUSE);
            CHECK_EQ(job_decide(&f, JOB_EVENT_RESUME).action, resumes[p]);
            CHECK_EQ(job_decide(&f, JOB_EVENT_CANCEL).action,
                     p == JOB_PHASE_ENDED ? JOB_DO_NOTHING : JOB_DO_CANCEL);
        }
}

static void the_reasons_that_releases_stored_keep_their_causes(void) {
    static const struct {
        const char *reason;
        enum job_stop cause;
    } stored[] = {
        {"3 of 10 died again: 30 %, more than 20 %", JOB_STOP_FAILURES},
        {"the sample is through, the rest waits for somebody to go on", JOB_STOP_HOLD},
        {"the sample has finished; the rest waits for an operator to resume the job",
         JOB_STOP_HOLD},
        {"the sample was discarded before any of it was processed", JOB_STOP_DISCARDED},
        {"no evidence that the sample was processed: 3 died again", JOB_STOP_NO_EVIDENCE},
        {"the last probe or sample failed, so the fix has not arrived", JOB_STOP_NO_FIX},
        {"the target queue 3 died again is gone", JOB_STOP_TARGET_GONE},
        {"the queue's source was removed", JOB_STOP_SOURCE_GONE},
        {"recent letters failed, and in a sample of the rest 5 of 10 died again", JOB_STOP_OUTAGE},
    };
    for (size_t i = 0; i < COUNT_OF(stored); i++) {
        struct record_job r = {.state = JOB_STOPPED, .stop_reason = span_str(stored[i].reason)};
        CHECK_EQ(job_stop_of(&r), stored[i].cause);
        CHECK_EQ(job_phase_of(&r),
                 stored[i].cause == JOB_STOP_HOLD ? JOB_PHASE_HELD : JOB_PHASE_STOPPED);
        r.counts.died_again = 1; /* a late return */
        CHECK_EQ(job_phase_of(&r), JOB_PHASE_STOPPED);
    }
}

int main(void) {
    RUN(every_step_keeps_the_invariants);
    RUN(a_sample_is_decided_once_all_its_endings_agree);
    RUN(a_sample_passes_only_if_enough_of_it_is_proven);
    RUN(every_phase_answers_an_operator);
    RUN(the_reasons_that_releases_stored_keep_their_causes);
    return check_done();
}
