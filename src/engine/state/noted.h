/* Lists of the queues that need attention after a change. */
#pragma once

#include "engine/state/sets.h"

#include <stdbool.h>

/* More is ready than its settings allow. */
bool queue_is_over(const struct queue *q);
/* Up to which lane its length may take what is ready. */
enum lane queue_last_lane_to_lose(const struct queue *q);
/* Notes it when it is longer than its settings allow and drops what is too much. */
void queue_note_length(struct engine_state *st, struct queue *q);
void queue_note_forwarding(struct engine_state *st, struct queue *q); /* if it has forward_to */
void queue_note_expires(struct engine_state *st, struct queue *q);
void queue_note_unrouted(struct engine_state *st, struct queue *q);
/* A noted queue, or NULL. One with waiting consumers only after its messages were offered to them. */
struct queue *state_over(struct engine_state *st);
void state_over_was_offered(struct engine_state *st);
