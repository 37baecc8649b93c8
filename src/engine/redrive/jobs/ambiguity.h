/* The warning of a plan that sends the parked letters of several subscribers to one queue
 * (docs/design/dead-letters.md#ambiguous-letters). Internal to src/engine/. */
#pragma once

#include "engine/inspect/candidates.h"
#include "engine/letters.h"

/* Starts zeroed. The caller releases `seen`. */
struct ambiguity {
    uint64_t letters, sent_twice;
    struct candidates others;
    struct duplicates seen;
    struct span names[TRAIL_MAX];
};

/* Adds a letter that the plan sends to `to`. It may read the letter's record. */
void ambiguity_add(struct engine *e, struct ambiguity *a, const struct slot *s,
                   const struct queue *to);
/* The result points into `a` and the state. */
struct job_ambiguity ambiguity_view(const struct engine *e, struct ambiguity *a);
