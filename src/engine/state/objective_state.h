/* The part of a queue's verdict on its objectives that does not follow from its messages. It is stored in the queue's record
 * (queue_json.h). Part of state.h. */
#pragma once

#include "health/objectives.h"
#include "log/record.h"

struct engine_state;
struct queue;

/* Zeros while the queue meets its objectives with no excess. */
struct objective_state {
    struct death_excess excess;
    int64_t late_since; /* from `finish_seconds` until half of it; otherwise 0 */
};

/* Replaces the member of the record. `storage` must be empty, and then holds r->alert_state. */
void objective_state_set(struct record_queue *r, const struct objective_state *state,
                         struct buf *storage);
/* Takes the state of a record. A record that only repeats the stored state keeps the counts since then. */
void queue_apply_objective_state(struct queue *q, const struct record_queue *r);
/* Compiles the queue's own objectives, or else the server's default. */
void queue_compile_objectives(struct engine_state *st, struct queue *q);
