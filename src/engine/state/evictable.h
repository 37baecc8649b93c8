/* The queues that have finished messages, so that eviction (engine/memory.h) visits no others. Not durable. */
#pragma once

#include "engine/state/sets.h"

/* In the order of eviction. */
enum evictable { EVICTABLE_SUCCEEDED, EVICTABLE_DISCARDED, EVICTABLE_KEPT_COPY, EVICTABLE_KINDS };

/* A queue's neighbors in the circular list of one kind, as indexes of the queue table. Zeros if it is not in the list. */
struct evictable_links {
    uint32_t next, previous;
};

enum set evictable_set(enum evictable kind);
/* Call when one of the queue's sets has got its first message, or lost its last. */
void evictable_update(struct engine_state *st, struct queue *q, enum set set);
/* Returns the queues with such messages in turn, or NULL if there is none. */
const struct queue *evictable_next(struct engine_state *st, enum evictable kind);
