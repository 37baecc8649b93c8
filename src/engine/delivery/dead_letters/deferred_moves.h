/* Dead letters whose move to a dead-letter target was deferred for lack of disk space or memory. They are
 * ordinary dead letters of their source queue, marked by a nonzero next_at. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Does a bounded number of the queue's deferred moves, in queue order, and schedules the next step. */
void deferred_moves_resume(struct engine *e, struct queue *q, int64_t now,
                           struct time_budget *budget);
/* Moves the queue's existing dead letters to its target, too. A restart cancels what is left of this. */
void deferred_moves_add_all(struct engine *e, struct queue *q);
