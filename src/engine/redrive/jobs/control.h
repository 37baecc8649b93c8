/* Drives a job: collects the facts for its decision (decision.h) and carries out the action, a bounded step at a time. */
#pragma once

#include "engine/redrive/jobs/decision.h"
#include "engine/store/context.h"

/* Does what the job has to do now: a bounded step. Sets its timer. False when it has to wait for room
 * on the disk. */
bool job_due(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);

/* The decision for this event, from the job's current facts. */
struct job_decision job_next(const struct engine *e, const struct job *j, enum job_event event);
/* Applies the action for an operator's event to `r`, the job's next image. */
void job_obey(struct record_job *r, int64_t now, enum job_action action);
/* Why the job's unverified letters have no proof. Valid until the next engine call. */
struct span job_missing_proof(const struct job *j);
