/* Finds the dead letters that may have failed in a queue, but belong to an error queue because their origin is ambiguous. */
#pragma once

#include "base/bytes.h"

struct engine;

#define AMBIGUOUS_QUEUES_MAX 16
#define LETTER_CANDIDATES_MAX 16 /* queues that a view of a letter or a plan names */

struct ambiguous_letters {
    struct {
        struct span queue; /* the error queue; valid until the state changes */
        uint64_t count;
    } items[AMBIGUOUS_QUEUES_MAX];
    size_t count;
    bool is_incomplete; /* the search has reached a limit, so there may be more letters */
};

/* Reads a bounded number of letters. False if a letter is uncached: call it again later. */
bool engine_ambiguous_letters(struct engine *e, struct span candidate,
                              struct ambiguous_letters *ret);
/* Writes the id of one letter of each cause that the queue stores, and returns their number. */
size_t engine_parked_sample(const struct engine *e, struct span queue, uint64_t *ret_ids,
                            size_t max);
