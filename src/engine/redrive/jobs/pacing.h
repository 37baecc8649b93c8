/* Paces a redrive by its outcomes: applies its window (state/job_window.h), and computes its share of failures and its duration.
 * Internal to src/engine/.
 *
 * By default, the window only gives `stop_if` the time to act: it changes no order, and never waits for a consumer indefinitely.
 * An adaptive job has neither restriction (src/engine/redrive/README.md#pacing). */
#pragma once

#include "engine/letters.h"
#include "engine/redrive/jobs/decision.h"
#include "engine/store/context.h"

bool job_is_adaptive(const struct record_job *r);
bool job_is_paced(const struct record_job *r);
/* True until the first sample has passed, and during a later one. */
bool job_is_sampling(const struct record_job *r);
/* True if its sent letters have their outcomes, except those with a long delay, and those that are parked after one has died again. */
bool job_sample_is_settled(const struct engine *e, const struct job *j);
/* True if all resent messages in the job's destinations are parked, so that none of its open letters can get an outcome. */
bool job_is_parked(const struct engine *e, const struct job *j);
/* The same, and one of them waits for a letter that only this job can send. It examines a bounded number of them. */
bool job_sample_is_blocked(const struct engine *e, const struct job *j);

/* Starts the window, unless it has started. */
void pacing_start(struct job *j, int64_t now);
/* Forgets the window and the recent outcomes, and resets the share of failures in `r`, the job's next image. */
void pacing_restart(struct job *j, struct record_job *r);
/* The open letters whose outcome is far off, because their destination is stalled or they have a long delay. */
uint64_t pacing_set_aside(const struct job *j);
/* The open letters, without those that are set aside or known to be consumed. */
uint64_t pacing_awaited(const struct job *j);
/* True if the sample must not pass before all its letters have an outcome. */
bool pacing_needs_all_outcomes(const struct engine *e, const struct job *j);
/* True for a redrive with a destination whose pause began after the job. */
bool pacing_is_held_by_pause(const struct engine *e, const struct job *j);
/* For a running job whose share of failures is too high: true if another sample could show that the rest is healthy. */
bool pacing_may_resample(const struct engine *e, const struct job *j);
/* The number of letters that the sample, the check or the window admits now. */
uint64_t pacing_room(const struct engine *e, int64_t now, const struct job *j);
/* True if a full window can get room without an outcome, which would wake the job. */
bool pacing_needs_polling(const struct engine *e, const struct job *j);

/* Both count from the job's start, its resumption after a stop, or its latest sample. */
uint64_t job_outcomes(const struct record_job *r);
struct failure_share job_failure_share(const struct engine *e, const struct job *j);
/* Makes them count from now. */
void job_reset_share(struct record_job *r);

/* Sets the view's window, estimate and reason for waiting. */
void pacing_view(struct engine *e, int64_t now, const struct job *j, struct job_view *v);
/* The expected time from a send to this queue until the outcome. */
int64_t pacing_round_ms(const struct queue *q);
/* The time that the queue's consumers need for `count` letters behind their live backlog; 0 without one, or if it is unknown.
 * `persists`: new messages keep refilling the backlog. */
int64_t pacing_backlog_ms(const struct queue *q, uint64_t count, bool persists);
/* The time that they need for `count` ready messages. An attempt of unknown duration counts as one second. */
int64_t pacing_drain_ms(const struct queue *q, uint64_t count);
