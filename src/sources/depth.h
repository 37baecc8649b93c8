/* Evidence from a queue that is not empty. Its depth proves nothing about a cohort, but it can show that a consumer is
 * active, and that it has reached the cohort (src/sources/README.md#messages-ahead). */
#pragma once

#include "sources/connector.h"

struct depth_reading {
    int64_t messages;
    int64_t waiting;   /* those that no consumer holds; all, if the broker does not distinguish */
    bool has_consumer; /* the broker shows one, apart from the depth */
};

/* All zeros before the first reading. */
struct depth_history {
    bool has_begun;
    struct depth_reading last;
    int64_t lowest;
    /* Upper bounds for the messages up to the cohort: the first reading, less every fall since then. */
    int64_t messages_ahead, waiting_ahead;
};

/* For a depth above 0. */
void depth_conclude(struct depth_history *history, struct span queue, struct depth_reading reading,
                    struct source_cohort *cohort);
/* For a reading that concludes nothing, such as a 0 that is no proof. */
void depth_note(struct depth_history *history, struct depth_reading reading);
/* Blocks for up to half a second, to count departures that arrivals would hide from the next regular reading. It ends when `read`
 * returns false, or nothing is ahead any more. */
void depth_follow(struct depth_history *history, bool (*read)(void *ctx, struct depth_reading *ret),
                  void *ctx);
