/* Messages that wait: taken back, one or many, or made letters for a redrive
 * that takes them, too. What is taken back ends as if somebody had killed and discarded it in one act: no
 * death is counted, and undiscarding makes it a dead letter, which does nothing until it is sent again. */
#pragma once

#include "engine/redrive/jobs/job_plan.h"
#include "engine/store/context.h"

/* The highest number by which a message has arrived. */
uint64_t waiting_fence(const struct engine *e);
/* Both note the end of the log, which orders the events within the millisecond of `ages_from`. */
void cancel_note_plan(struct engine *e, const struct record_job *r);
void cancel_note_start(const struct engine *e, struct job *j, bool has_plan);
/* A step of finding out what the job would take back. True when all were looked at. */
bool plan_waiting(struct engine *e, struct job_plan *p);
/* A step of taking back, or for a redrive of making letters of what is none. */
void change_waiting(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);
