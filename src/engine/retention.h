/* The retention of dead letters. A queue's retention covers the letters that it stores, dead or pending. With the policy member
 * expire_moved, it also covers its letters in dead-letter queues.
 *
 * Up to release 0.4, it did not cover pending letters, and an upgrade must not delete them. So it covers those only from the queue's
 * `retention_start`: RETENTION_COVERS_ALL if the retention was set since, else the time of the upgrade. Zero = not recorded yet. */
#pragma once

#include "model/message.h"

struct engine;

/* Counts the letters of a queue that a new retention would discard. The progress starts zeroed. */
struct retention_count {
    int64_t died_until;
    struct letter_place start;
    bool with_moved;
    uint64_t count, looked_at;
    struct letter_place after;
};
/* One bounded step. True when the count is complete. */
bool engine_retention_count(struct engine *e, struct span queue, struct retention_count *c);
