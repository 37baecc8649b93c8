/* Walks over queues, exchanges and bindings in pieces, with other work between them: in order of
 * creation, by number, so that what goes or comes meanwhile does no harm. Each call looks at a bounded
 * number and gives back where it ended, for the next one; the first begins after 0, and 0 is the end.
 * Loop thread. */
#pragma once

#include "engine/topology.h"

uint64_t engine_walk_queues(const struct engine *e, uint64_t after,
                            void (*f)(void *ctx, struct span name), void *ctx);
uint64_t engine_walk_exchanges(const struct engine *e, uint64_t after,
                               void (*f)(void *ctx, const struct exchange_view *x), void *ctx);
uint64_t engine_walk_bindings(const struct engine *e, uint64_t after,
                              void (*f)(void *ctx, const struct binding_new *b), void *ctx);
