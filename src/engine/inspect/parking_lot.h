/* Undeclared parking lots: queues from which dead letters were resent, so that a consumer's copy that comes back has died again
 * (src/engine/delivery/dead_letters/README.md#error-queues). The marks are kept only in memory. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* The letter `s` is about to be resent to another queue. `job` may be NULL. */
void parking_lot_note_departure(struct engine *e, const struct slot *s, struct job *job);
/* After a restart, marks the queues from which the unfinished jobs may have taken their letters. */
void parking_lots_restore(struct engine *e);

/* False if the next function is false for every letter. */
bool parking_lot_is_possible(const struct queue *q);
/* True if the copy of a resent letter is a failure when it enters `q`. The letter was delivered from `home`, and `job` may be NULL. */
bool parking_lot_takes_copy(const struct engine *e, const struct queue *q, const struct queue *home,
                            const struct job *job);
/* A copy of one of the job's letters has counted as a failure in `q`. If `role: work` would prevent that, the job warns.
 * `job` may be NULL. */
void parking_lot_note_copy(const struct queue *q, struct job *job);
