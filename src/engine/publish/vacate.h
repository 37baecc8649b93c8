/* Deleted queues that hold dead letters: nothing but a person's word ever removes one. Such a queue is
 * there for its letters alone: nothing is routed to it, and nobody is handed anything, until it is
 * declared or sent to again. It goes with its last letter.
 * A resent message in it becomes a dead letter again. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* What it had must not be there again: removes up to *budget messages of that, and counts them off. False
 * when there are more, or there is no room. Unless *budget is UINT32_MAX, it does not wait for the disk. */
bool queue_make_way(struct engine *e, struct queue *q, uint32_t *budget) MUST_CHECK;
/* It is in use again: before anything comes to it. Its policy's texts move. False: no room. */
bool queue_bring_back(struct engine *e, struct queue *q) MUST_CHECK;

/* Removes up to `most` messages of a dropped or deleted queue, and then the queue unless it keeps letters. Returns the work done, or 0
 * without disk space. With `may_postpone`, it also stops at an uncached resent letter. */
uint32_t queue_empty_some(struct engine *e, struct queue *q, uint32_t most, bool may_postpone);
