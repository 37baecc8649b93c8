/* What happened in each queue since somebody last looked, for whoever keeps a history of it. It costs the verbs
 * nothing: each queue remembers what its totals were, in memory alone. */
#pragma once

#include "base/bytes.h"

struct engine;

struct queue_happened {
    struct span name; /* empty: the queues that went since the last look, together */
    /* since the last look. What moved in came from another queue, and is part of what arrived. */
    uint32_t arrived, moved_in, succeeded, failed, died;
    uint32_t waiting;  /* pending now, without what is parked */
    int64_t oldest_at; /* since when the first in line could be claimed; 0 = none can */
    int64_t
        due_at;   /* the earliest due time of an unfinished message, or 0; not part of `is_news` */
    bool is_news; /* anything of it is other than at the last look */
};

/* Looks at up to `most` queues, beginning behind *place (0: the first look; it goes on from call to call), and
 * remembers them as they are. True when all were seen: *place is 0 again. A queue that was made meanwhile may be
 * left for the next time. Without f, as after a start: what waits is news at the next look. */
bool engine_happened(struct engine *e, uint32_t *place, unsigned most,
                     void (*f)(void *ctx, const struct queue_happened *q), void *ctx);

/* The same of one queue, or of all (f is called for each), but nothing is remembered. */
bool engine_happening_in(const struct engine *e, struct span queue, struct queue_happened *ret);
void engine_happening(const struct engine *e, void (*f)(void *ctx, const struct queue_happened *q),
                      void *ctx);
