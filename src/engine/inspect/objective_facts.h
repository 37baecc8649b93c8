/* Compares a queue with its objectives (health/objectives.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Its own, or the default as far as that applies. A deleted queue has none. */
struct objectives queue_objectives(const struct engine *e, const struct queue *q);
/* Zeros, at little cost, for a queue without objectives. */
struct objective_facts objective_facts_of(const struct engine *e, const struct queue *q,
                                          int64_t now);
