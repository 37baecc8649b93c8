/* Jobs that would send the parked or collected letters of several subscribers to one queue: what they skip, and their plans' warning
 * (src/engine/delivery/dead_letters/README.md#ambiguous-letters). Internal to src/engine/. */
#pragma once

#include "engine/inspect/candidates.h"
#include "engine/letters.h"

/* Starts zeroed. The caller releases `seen`. */
struct ambiguity {
    uint64_t letters, skipped, sent_twice;
    uint64_t first_handler; /* of the collected letters, as a hash */
    bool mixes_handlers;
    bool lacks_handler[2 * LIMIT_GROUPS]; /* by cause group */
    struct candidates others;
    struct duplicates seen;
    struct span names[TRAIL_MAX];
};

/* True if the job would send an ambiguous letter to one of its candidates, although the operator has not chosen that queue for this
 * letter. `filter` is the job's, or NULL. It may read the letter's record. */
bool ambiguity_is_guess(struct engine *e, const struct slot *s, const struct record_job *job,
                        const struct filter *filter);

/* Adds a letter that the plan skips for lack of an origin. It may read the letter's record. */
void ambiguity_add_skipped(struct engine *e, struct ambiguity *a, const struct slot *s);
/* Adds a letter that the plan sends to `to`. It may read the letter's record. */
void ambiguity_add(struct engine *e, struct ambiguity *a, const struct slot *s,
                   const struct queue *to);
/* The same for a collected letter. `is_chosen`: the operator has named this destination for all letters. Returns the
 * letter's collected_handler_hash, or 0 if it was not read. */
uint64_t ambiguity_add_collected(struct engine *e, struct ambiguity *a, const struct slot *s,
                                 struct span destination, bool is_chosen);
/* The result points into `a` and the state. */
struct job_ambiguity ambiguity_view(const struct engine *e, struct ambiguity *a);
