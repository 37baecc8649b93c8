/* The warning of a plan that sends the parked or collected letters of several subscribers to one queue
 * (src/engine/delivery/dead_letters/README.md#ambiguous-letters). Internal to src/engine/. */
#pragma once

#include "engine/inspect/candidates.h"
#include "engine/letters.h"

/* Starts zeroed. The caller releases `seen`. */
struct ambiguity {
    uint64_t letters, sent_twice;
    uint64_t first_handler; /* of the collected letters, as a hash */
    bool mixes_handlers;
    bool lacks_handler[2 * LIMIT_GROUPS]; /* by cause group */
    struct candidates others;
    struct duplicates seen;
    struct span names[TRAIL_MAX];
};

/* Adds a letter that the plan sends to `to`. It may read the letter's record. */
void ambiguity_add(struct engine *e, struct ambiguity *a, const struct slot *s,
                   const struct queue *to);
/* The same for a collected letter. `is_chosen`: the operator has named this destination for all letters. Returns the
 * letter's collected_handler_hash, or 0 if it was not read. */
uint64_t ambiguity_add_collected(struct engine *e, struct ambiguity *a, const struct slot *s,
                                 struct span destination, bool is_chosen);
/* The result points into `a` and the state. */
struct job_ambiguity ambiguity_view(const struct engine *e, struct ambiguity *a);
