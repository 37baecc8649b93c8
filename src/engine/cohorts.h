/* A cohort is the letters that a job sent to one destination at about the same time. The source's observer reads the broker
 * for each cohort, and its reports decide when the letters stop being open. Loop thread.
 *
 * C1 After a proof, a cohort closes when the known retries are over. If a failure could still go unseen, it is unverified.
 * C2 Otherwise it closes after one observation period with an active consumer. It is unverified, unless the broker's counters then show
 *    that the consumers have settled it.
 * C3 It does not close while the source cannot collect returns, or while its consumer is behind. Unless the job is adaptive, a consumer
 *    that makes no progress for too long ends that wait: the cohort is unverified, and a sample fails.
 * C4 A job without a sample needs no evidence. Its letters keep their timers only while no observer runs.
 * C5 Cohorts are not durable. After a restart, the sent letters of each destination form a new one.
 * C6 A queue with N messages has at most N of the letters. The others are consumed: they stay open, because it is unknown which they
 *    are, but the window counts them as successes, and as many close with a proof.
 * C7 If the broker proves single letters, they form a cohort of their own, and do not wait for the others.
 * C8 No letter closes or counts as consumed before the time that a late return of its topic has taken (return_time.h).
 *
 * `clock_ms` is the monotonic clock of struct round_request. */
#pragma once

#include "engine/send_targets.h"
#include "model/evidence.h"

/* The id of the source's cohort whose reading is most overdue, or 0. No further letter joins it. The upper half
 * of an id is the job's number. */
uint64_t engine_cohort_next(struct engine *e, int64_t clock_ms, struct span name);
/* False once the cohort needs no further readings. */
bool engine_cohort_is_undecided(const struct engine *e, uint64_t id);

struct cohort_view {
    struct send_targets targets; /* one, with the job's death times; the caller releases it */
    struct span sent_ids; /* the broker's, each with a NUL. Valid until the next engine call */
    int64_t sent_at;      /* of its first open letter, in server time */
    bool needs_evidence;  /* the job has a sample */
    bool follows_sample;  /* and that sample has passed */
    bool is_last;         /* the job has no further letters to send */
};
/* For the cohort that engine_cohort_next has just returned. */
struct cohort_view engine_cohort_view(struct engine *e, uint64_t id);

struct cohort_report {
    enum evidence evidence;
    struct span reason;     /* unless proven; UTF-8 */
    int64_t wait_ms;        /* proven: the time for retries; otherwise the observation period */
    const char *wait_basis; /* a static noun phrase, or NULL */
    bool is_settled;        /* C2 */
    struct span doubt;      /* C1: why a failure could go unseen, or empty; UTF-8 */
    uint64_t depth;         /* as in struct source_cohort */
    int64_t
        return_ms; /* the time for retries of a letter that has left the queue, or is in `proven` */
    bool has_advanced;  /* the consumer, since the previous reading */
    struct span proven; /* unless all are: a flag for each of the view's sent ids; or empty */
};
void engine_cohort_report(struct engine *e, int64_t clock_ms, uint64_t id,
                          const struct cohort_report *report);
/* The source has lost records, so its open samples cannot pass. */
void engine_cohorts_report_loss(struct engine *e, struct span name);
/* Closes a bounded number of the letters that are due, and updates the jobs' `waiting_for`. True if more may be due. */
bool engine_cohorts_close(struct engine *e, int64_t now, int64_t clock_ms, struct span name);
