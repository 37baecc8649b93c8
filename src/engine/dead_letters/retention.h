/* The retention of dead letters across queues. A queue's retention covers the dead messages that it stores
 * (due.c). With the policy member expire_moved, it also covers its letters in dead-letter queues. */
#pragma once

#include "model/message.h"

struct engine;
struct engine_state;
struct group;
struct letter_set;
struct queue;

/* Counts the letters of a queue that a new retention would discard. The progress starts zeroed. */
struct retention_count {
    int64_t died_until;
    bool with_moved;
    uint64_t count, looked_at;
    struct letter_place after;
};
/* One bounded step. True when the count is complete. */
bool engine_retention_count(struct engine *e, struct span queue, struct retention_count *c);

/* -- internal to src/engine/ ------------------------------------------------------------------ */

/* When retention or a time to live discards a letter of the group, which is dead or else pending there; 0 = never. */
int64_t letter_expiry(const struct engine_state *st, const struct group *g, bool is_dead,
                      int64_t died_at);
/* The first letter after that place which no hold covers (engine/state/retention_hold.h), or 0. */
uint32_t first_unheld_letter(const struct engine_state *st, const struct letter_set *set,
                             struct letter_place after);
/* Discards up to `max` of the queue's expired letters in other queues, and returns their number. */
uint32_t expire_moved_letters(struct engine *e, struct queue *q, int64_t now, uint32_t max);
