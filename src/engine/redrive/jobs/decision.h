/* The job decision: what a job does next, given its phase, its counts and an event. A pure function; any thread.
 *
 *   SELECTING --> SAMPLING ----passes----> RUNNING <--passes-- RESAMPLING (the job's share of failures was too high)
 *                  ^    \--> HELD --resume--^   ^------passes-- CHECKING  (its recent share was)
 *   PROBING -------'
 *
 * Each of the four phases around RUNNING is a trial. One that fails leads to STOPPED. If the job waits for deployments, it tries
 * again instead, by way of FAILED_VERSION or RESELECTING.
 * An operator can pause a job that is at work, and cancel one that has not ended.
 *
 * J1 Only a job that is at work sends, and not while it awaits a deployment or a pause holds it.
 * J2 A job finishes only when no letter remains or is open.
 * J3 A trial passes as soon as it would pass even if all its open and unproven letters failed, and no earlier.
 * J4 Recent failures never stop a job. They only start a check.
 * J5 A job waits only for an open letter, an overtaken copy, a deployment or an operator. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum job_phase {
    JOB_PHASE_SELECTING,
    JOB_PHASE_RESELECTING, /* takes back the letters of a failed probe or sample */
    JOB_PHASE_PROBING,
    JOB_PHASE_SAMPLING,
    JOB_PHASE_FAILED_VERSION, /* shown as stopped until the next worker version gets a sample */
    JOB_PHASE_RUNNING,
    JOB_PHASE_RESAMPLING,
    JOB_PHASE_CHECKING, /* not stored */
    JOB_PHASE_PAUSED,
    JOB_PHASE_HELD, /* by `hold`, after a good sample */
    JOB_PHASE_STOPPED,
    JOB_PHASE_ENDED,
};
#define JOB_PHASE_COUNT (JOB_PHASE_ENDED + 1)

enum job_event { JOB_EVENT_STEP, JOB_EVENT_PAUSE, JOB_EVENT_RESUME, JOB_EVENT_CANCEL };

enum job_stop {
    JOB_STOP_NONE,
    JOB_STOP_FAILURES,
    JOB_STOP_OUTAGE, /* a failed check */
    JOB_STOP_HOLD,
    JOB_STOP_DISCARDED,
    JOB_STOP_BLOCKED,
    JOB_STOP_NO_EVIDENCE,
    JOB_STOP_NO_FIX,
    JOB_STOP_TARGET_GONE,
    JOB_STOP_SOURCE_GONE,
    JOB_STOP_COUNT
};

enum job_obstacle {
    JOB_OBSTACLE_NONE,
    JOB_OBSTACLE_PAUSE, /* of a destination, since the job began */
    JOB_OBSTACLE_DEPLOYMENT,
    JOB_OBSTACLE_TARGET_GONE,
    JOB_OBSTACLE_SOURCE_GONE,
};
#define JOB_OBSTACLE_COUNT (JOB_OBSTACLE_SOURCE_GONE + 1)

struct failure_share {
    uint64_t failed, total;
};

/* Sends some letters, waits for their outcomes, and compares their share of failures with a limit. */
struct trial {
    enum { TRIAL_NONE, TRIAL_OF_ALL, TRIAL_OF_REST, TRIAL_OF_LAST } source;
    uint32_t limit_ppm;
    enum job_phase next;   /* if it passes */
    enum job_stop failure; /* otherwise, unless it is repeated */
    bool is_repeated;
};
/* `repeats`: the job tries its first sample again for each deployment. */
struct trial trial_of(enum job_phase phase, uint32_t stop_if_ppm, bool repeats);

struct job_facts {
    enum job_phase phase;
    enum job_stop stop; /* of a held or stopped job */
    enum job_obstacle obstacle;
    uint32_t stop_if_ppm;

    uint64_t remaining, open;
    uint64_t stalled,
        awaited; /* parts of `open`: as in struct job_sending, and those that can still fail */
    uint64_t unproven; /* of the first sample: outcomes that are neither failures nor proven */
    struct failure_share share;  /* during a sample, the total includes its open letters */
    struct failure_share recent; /* and likewise during a check */

    bool is_trial_sent;
    bool is_blocked; /* all open letters are parked, some behind one that the job has not sent */
    bool is_settled; /* no letter is open, or all open ones are parked behind a failure */
    bool needs_all_outcomes; /* an open letter of the sample could change more than its share */
    bool holds, lacks_evidence, has_discards;
    bool has_unproven_stall;                /* D5 of destinations.h */
    bool retries_sample, is_out_of_retries; /* with `when_deployed` */
    bool may_resample;
    bool
        may_revoke_success; /* the failure that an acknowledgement has overtaken can still arrive */
    bool can_hold_open;     /* a stop would keep open letters from their broker */
};

enum job_action {
    JOB_DO_NOTHING,
    JOB_DO_AWAIT_OUTCOMES,
    JOB_DO_AWAIT_COPIES, /* that could revoke a success */
    JOB_DO_AWAIT_RESUME, /* of a destination */
    JOB_DO_SELECT,
    JOB_DO_RESELECT,
    JOB_DO_SEND,
    JOB_DO_ENTER_PHASE, /* a trial begins, or has passed */
    JOB_DO_RETRY_SAMPLE,
    JOB_DO_STOP,
    JOB_DO_UPDATE_REASON, /* with the final figures */
    JOB_DO_FINISH,
    /* For an operator: */
    JOB_DO_PAUSE,
    JOB_DO_CONTINUE,
    JOB_DO_OVERRULE_STOP,
    JOB_DO_ACCEPT_VERSION,
    JOB_DO_CANCEL,
};

struct job_decision {
    enum job_action action;
    enum job_stop stop;   /* with JOB_DO_STOP */
    enum job_phase phase; /* with JOB_DO_ENTER_PHASE */
};

struct job_decision job_decide(const struct job_facts *f, enum job_event event);

bool job_phase_is_at_work(enum job_phase phase);
/* A limit of a million or more is never exceeded. */
bool failure_share_exceeds(struct failure_share share, uint32_t limit_ppm);
/* The limit for recent outcomes and for a check: a quarter of the way from `stop_if` to all. */
uint32_t job_outage_ppm(uint32_t stop_if_ppm);
