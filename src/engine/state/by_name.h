/* Queues in the order of their names, and again by the queue that their dead letters move to: two treaps through their
 * own links. A table has them by their `dead_letter_topic`. Derived from their images; a queue without a name, or on its
 * way out, is in none of these. Internal to src/engine/. */
#pragma once

#include "base/bytes.h"
#include "base/hash_table.h"

struct engine_state;
struct queue;

/* In the queue itself. */
struct queue_links {
    uint32_t left, right;               /* among all */
    uint32_t source_left, source_right; /* among those with a target */
    struct hash_link by_topic;          /* its hash is 0 unless it is in that table */
};

/* In the state: their roots. */
struct queues_in_order {
    uint32_t all, sources;
    struct hash_table by_topic;
};

/* What a queue is sorted by (its name, target and `dropping`) changes between these two. */
void queue_leave_order(struct engine_state *st, struct queue *q);
void queue_enter_order(struct engine_state *st, struct queue *q);

/* Where a queue stands. Of two of one name, one is on its way out or the log is being read. */
struct queue_place {
    struct span target; /* empty: among all */
    struct span name;
    uint64_t number; /* 0: before all of that name; UINT64_MAX: behind them */
};
/* The next one behind a place, of the same target; NULL = none. */
struct queue *queue_behind(const struct engine_state *st, const struct queue_place *place);
struct queue_place queue_place_of(const struct queue *q, bool is_source);
/* True if it is the `dead_letter_topic` of a queue. The name is scoped. */
bool topic_takes_dead_letters(const struct engine_state *st, struct span topic);
