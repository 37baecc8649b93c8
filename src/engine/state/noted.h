/* Lists of the queues that need attention after a change. */
#pragma once

#include "engine/state/sets.h"

#include <stdbool.h>

/* More is ready than its settings allow. */
bool queue_is_over(const struct queue *q);
/* The messages and payload bytes that count towards the queue's `struct ready_limit`. */
uint64_t queue_length(const struct queue *q);
uint64_t queue_length_bytes(const struct queue *q);
/* True if that limit has room for this many more. */
bool queue_length_allows(const struct queue *q, uint64_t messages, uint64_t bytes);
/* Up to which lane its length may take what is ready. */
enum lane queue_last_lane_to_lose(const struct queue *q);
/* Until the queue is within its length limit again, the messages that it drops can be restored. Not durable. */
void queue_keep_surplus(struct queue *q);
/* Notes it when it is longer than its settings allow and drops what is too much. */
void queue_note_length(struct engine_state *st, struct queue *q);
void queue_note_forwarding(struct engine_state *st, struct queue *q); /* if it has forward_to */
void queue_note_expires(struct engine_state *st, struct queue *q);
void queue_note_unrouted(struct engine_state *st, struct queue *q);
/* Its objective_state may have to be stored. */
void queue_note_health(struct engine_state *st, struct queue *q);
/* A noted queue, or NULL. One with waiting consumers only after its messages were offered to them. */
struct queue *state_over(struct engine_state *st);
void state_over_was_offered(struct engine_state *st);
