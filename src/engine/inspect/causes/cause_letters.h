/* Walks through the dead letters of a cause in order of death, in all the queues that store them. It reads only memory. */
#pragma once

#include "engine/store/context.h"

#define PLACE_FIRST ((struct letter_place){INT64_MIN, 0})
#define PLACE_LAST ((struct letter_place){INT64_MAX, UINT64_MAX})

static inline struct letter_place letter_place_of(const struct letter *l) {
    return (struct letter_place){l->died_at, l->dead_seq};
}

/* The nearest letter after, or before, a place; NULL if there is none. `permitted` are queue patterns, and empty for all. */
const struct letter *cause_letter_after(const struct engine_state *st, uint64_t key,
                                        struct span permitted, struct letter_place place);
const struct letter *cause_letter_before(const struct engine_state *st, uint64_t key,
                                         struct span permitted, struct letter_place place);

/* The time of death of the first recent letter (docs/guides/causes.md#workers-that-cannot-report-an-error). False if no letter is
 * earlier. */
bool cause_recent_since(const struct engine_state *st, uint64_t key, struct span permitted,
                        int64_t *ret_since);
