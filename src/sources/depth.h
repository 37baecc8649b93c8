/* Evidence from a queue that is not empty. Its depth proves nothing about a cohort, but it can show that a consumer is
 * active, and that the queue is on its way to empty (src/sources/README.md#messages-ahead). No I/O. */
#pragma once

#include "sources/connector.h"

struct depth_reading {
    int64_t messages;  /* above 0 */
    int64_t waiting;   /* those that no consumer holds; all, if the broker does not distinguish */
    bool has_consumer; /* the broker shows one, apart from the depth */
};

/* All zeros before the first reading. */
struct depth_history {
    struct depth_reading last;
    int64_t lowest;
    bool has_risen; /* or was 0, so that it now includes messages from after the cohort */
};

void depth_conclude(struct depth_history *history, struct span queue, struct depth_reading reading,
                    struct source_cohort *cohort);
/* For an extra reading, which can only reveal a rise. */
void depth_note(struct depth_history *history, struct depth_reading reading);
/* For a reading of 0 that is no proof. */
void depth_note_empty(struct depth_history *history);
