/* Prefetching by slot. Internal to src/engine/. */
#pragma once

#include "engine/prefetch.h"
#include "engine/store/context.h"

#define BYTES_PER_COST 1024 /* that are read or decoded; see base/time_budget.h */

/* True if the parts can be read now. It leaves the engine's buffers alone, and may be called within a frame. */
bool message_prefetch(struct engine *e, const struct slot *s, enum prefetch_parts parts);
/* The same for a reader that visits a queue in order of arrival: after a miss, the following messages are requested too. */
bool message_prefetch_in_order(struct engine *e, const struct slot *s, enum prefetch_parts parts);
/* The same, but also false if the budget is spent. */
bool message_may_read(struct engine *e, const struct slot *s, enum prefetch_parts parts,
                      struct time_budget *budget);
uint64_t message_read_cost(const struct slot *s);
/* True if a reader should also request the item at this distance from the one that it waits for. */
bool prefetch_reaches(const struct engine *e, size_t distance);
