/* Compares a queue with its objectives (health/objectives.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Its own, or the default as far as that applies. A deleted queue has none. */
struct objectives queue_objectives(const struct engine *e, const struct queue *q);
struct drop_facts queue_drop_facts(const struct queue *q, int64_t finish_ms);
/* Zeros, at little cost, for a queue without objectives. */
struct objective_facts objective_facts_of(const struct engine *e, const struct queue *q,
                                          int64_t now);
/* True for the queue of a source that collects only dead letters. */
bool queue_only_collects(const struct engine *e, const struct queue *q);
/* The member `excess` alone. */
struct death_excess queue_excess(const struct queue *q, int64_t now);
