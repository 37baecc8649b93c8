/* Sends or removes a job's letters, a bounded step at a time, within its window (pacing.h) and its rate.
 * A letter goes in one frame: it is either still dead and remaining, or on its way and open. */
#pragma once

#include "engine/store/context.h"

/* Sets the time of the job's next step. */
void job_schedule(struct engine *e, struct job *j, int64_t at);
/* One bounded step, which also schedules the next. */
void job_send_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);
/* The time until now earns no burst. */
void job_restart_rate(struct job *j, int64_t now);
