/* The parts of a queue's view that other modules use. */
#pragma once

#include "engine/queues.h"
#include "engine/store/context.h"

/* Since when the first in line could be claimed; 0 = none can. */
int64_t queue_oldest_ready_at(const struct engine *e, const struct queue *q);

/* Not one that was deleted and has no dead letter. */
bool queue_is_seen(const struct queue *q);
const struct queue *queue_seen(const struct engine *e, struct span name); /* or NULL */
/* What is on its way out is not told. */
void view_deleted(const struct queue *q, struct queue_view *v);
/* False if the queue would show an outdated summary of its letters. */
bool queue_summary_is_consistent(const struct engine *e, const struct queue *q);
