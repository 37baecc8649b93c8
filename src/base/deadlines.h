/* A heap of times for objects that have an address instead of a number (timers.h). Each embeds a struct deadline. Equal times come in
 * the order in which they were set. One owner; zeros are an empty heap, which must not move once it is used. */
#pragma once

#include "base/timers.h"

struct deadline {
    uint32_t number; /* 0 = it is not set */
};

struct deadlines {
    struct timers timers;
    struct deadline_slot *slots; /* by number */
    uint32_t slot_count, slot_cap, first_free;
    uint64_t sequence;
};

void deadlines_release(struct deadlines *all);
void deadlines_set(struct deadlines *all, struct deadline *d, int64_t at); /* adds or moves */
void deadlines_clear(struct deadlines *all, struct deadline *d);           /* it need not be set */

/* TIME_NEVER if there is none. */
int64_t deadlines_first_at(const struct deadlines *all);
/* Clears and returns the earliest one up to `now`, or NULL. */
struct deadline *deadlines_take(struct deadlines *all, int64_t now);

static inline uint32_t deadlines_count(const struct deadlines *all) {
    return all->timers.count;
}
