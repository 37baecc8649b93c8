/* The retention of dead letters. A queue's retention covers the letters that it stores, dead or pending. With the policy member
 * expire_moved, it also covers its letters in dead-letter queues.
 *
 * Up to release 0.4, it did not cover pending letters, and an upgrade must not delete them. So it covers those only from the queue's
 * `retention_start`: RETENTION_COVERS_ALL if the retention was set since, else the time of the upgrade. Zero = not recorded yet. */
#pragma once

#include "model/message.h"

struct engine;
struct engine_state;
struct group;
struct letter;
struct queue;
struct queue_view;
struct slot;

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

/* -- internal to src/engine/ ------------------------------------------------------------------ */

/* When retention or a time to live discards the letter; 0 = never. */
int64_t letter_expiry(const struct engine_state *st, const struct letter *l);
/* True if retention would remove the discarded letter `s` as soon as it is restored to `state`. */
bool retention_has_ended(const struct engine_state *st, const struct slot *s, enum state state,
                         int64_t now);
/* Adds the letters of `g` to the `soonest_expiry` and `oldest_retained_at` of `q`. */
void retention_view(const struct engine_state *st, const struct queue *q, const struct group *g,
                    struct queue_view *v);
/* Gives `retention_start` to the queues of an earlier release, as soon as the log can store it. */
void retention_record_starts(struct engine *e, int64_t now);
/* Examines up to `max` letters, discards the expired ones, and returns the number examined. */
uint32_t retention_step(struct engine *e, struct queue *q, int64_t now, uint32_t max);
