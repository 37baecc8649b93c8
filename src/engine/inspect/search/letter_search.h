/* Finding dead letters: a merge of the cause groups that can match, in order of death. What a group
 * or the memory of a letter rules out is never read from disk, and the work of a call is bounded. */
#pragma once

#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/store/context.h"

struct walk {
    struct letter_query query;  /* its queue's name and limit are not looked at */
    const struct queue *only;   /* NULL = all queues */
    bool is_stored_only;        /* leaves out the letters of `only` that other queues store */
    struct time_budget *budget; /* NULL if the walk cannot be resumed */
    /* Limits of a reply; 0 = none. The second includes `scanned`, and implies LIMIT_WALK_BYTES. */
    uint64_t looked_max, reads_max;
    uint64_t looked_at, reads;
    uint64_t scanned;  /* results of the query's scan */
    uint64_t unjudged; /* looked at, and the filter cannot tell: no match */
    size_t read_bytes;
    /* The parts of a letter that the callback of letters_walk reads, with the same ctx. NULL if it reads none. */
    enum prefetch_parts (*parts_read)(void *ctx, const struct slot *s);
};
/* Calls f for each letter that matches, in order, until it says false or the work is used up.
 * *ret_next is where to go on. True when nothing is left. f must not change the state, nor walk. */
bool letters_walk(struct engine *e, struct walk *w,
                  bool (*f)(void *ctx, const struct slot *s, const struct letter *l), void *ctx,
                  struct letter_place *ret_next);
/* Prefetches the parts, and charges their reading to the budget. A walk only stops for its budget between messages. */
bool walk_may_read(struct engine *e, struct walk *w, const struct slot *s,
                   enum prefetch_parts parts);
