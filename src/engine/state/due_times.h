/* The time since which each unfinished message has been due, and the earliest in each queue (src/health/README.md#due-times). Derived
 * from the records, and not part of the checksum. Part of state.h.
 *
 * D1 A message becomes due when it arrives in a queue, or when its delay ends. A redrive sets a new time. So does a postponement
 *    of at least `finish_ms`. A shorter one needs a success since the due time, and cannot keep the message from being late for more
 *    than a day. Claims, retries and returns keep the time.
 * D2 A message without an `extra` has not changed since it became due.
 * D3 The ready messages of LANE_NEW are ordered by their arrival, so they need no index, unless they have been letters. Every other
 *    due message is counted in its queue's tree for its stage, which has one node for each second. */
#pragma once

#include "health/objectives.h"
#include "log/record.h"

struct engine_state;
struct queue;
struct slot;

struct due_second {
    uint32_t second; /* since the epoch */
    uint32_t messages;
    uint32_t left, right; /* `left` also links the free nodes */
};

/* The nodes of all queues, from index 1. */
struct due_seconds {
    struct due_second *nodes;
    uint32_t count, capacity, first_free;
};

/* Rounds up, so that no message is late too early. */
uint32_t due_second_of(int64_t at);

/* 0 if no worker is expected to finish the message. A delayed one has a time in the future. */
int64_t slot_due_at(const struct engine_state *st, const struct slot *s);
/* The time that the message keeps through this change, or 0 if it gets a new one. Call it once, before the change. */
int64_t slot_due_at_after(struct engine_state *st, const struct slot *s,
                          const struct record_state *change);
/* True if it has not failed, and has kept its due time through postponements. Its stage is then DUE_RETRYING. */
bool slot_is_postponed(const struct engine_state *st, const struct slot *s);
/* Call it for a detached slot that has just received its image. `kept_at` is 0 for a new time. */
void slot_set_due_at(struct engine_state *st, struct slot *s, int64_t kept_at);

/* Call these when a slot with an `extra` enters and leaves a set. */
void due_times_add(struct engine_state *st, struct queue *q, const struct slot *s);
void due_times_remove(struct engine_state *st, struct queue *q, const struct slot *s);

/* For a delivered message that its worker holds until `at`. No record stores that, so each delivery sets it again. */
void slot_postpone_due_at(struct engine_state *st, const struct slot *s, int64_t at);

/* The times may be up to a second too late. */
struct oldest_due queue_oldest_due(const struct engine_state *st, const struct queue *q);
/* The same for the newest messages that have been due since `until` or longer. */
struct oldest_due queue_newest_due(const struct engine_state *st, const struct queue *q,
                                   int64_t until);
