/* Evidence from a queue that is not empty. Its depth proves nothing about a cohort, but it can show that a consumer is
 * active, and that the queue is on its way to empty. No I/O. */
#pragma once

#include "sources/connector.h"

/* All zeros before the first reading. */
struct depth_history {
    int64_t last, lowest;
};

/* Concludes a reading. `has_consumer`: the broker shows one, apart from the depth. */
void depth_conclude(struct depth_history *history, struct span queue, int64_t depth,
                    bool has_consumer, struct source_cohort *cohort);
