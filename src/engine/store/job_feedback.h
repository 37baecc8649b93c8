/* Feeds the outcomes of a job's letters into its window (state/job_window.h). Jobs act on it in redrive/jobs/pacing.h. */
#pragma once

#include "engine/store/context.h"

/* True if messages other than redriven letters are ready. */
bool has_live_backlog(const struct queue *q);

/* For open letters that have left a broker's queue within this time, and have not returned. */
void pacing_note_consumed(struct job *j, int64_t now, uint64_t count, int64_t elapsed_ms);

/* Call before a change of a letter that is open in a job is applied. */
void pacing_note_change(struct engine *e, const struct record_state *r);
