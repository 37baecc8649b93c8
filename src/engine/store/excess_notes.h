/* Counts outcomes and resolved letters for the objective `dead_share` (health/objectives.h). engine_review_health stores the result.
 * Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* A message of the queue has succeeded or died. The queue must have a guard. */
void excess_count_finish(struct engine *e, struct queue *q, int64_t now, bool is_death);

/* Messages have succeeded in a queue whose consumer parks its letters in `q`. */
void excess_count_other_successes(struct queue *q, int64_t now, uint64_t count);

/* Call these before the record is applied. */
void excess_count_change(struct engine *e, const struct record_state *r);
void excess_count_removal(struct engine *e, const struct record_gone *r);
