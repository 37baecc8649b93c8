/* Finds the message that a claim gets in place of the next one in order: a probe, or the choice of the queue's protection. Only ready
 * messages qualify, so the order within a key is kept. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "model/protection/protection.h"

/* The part of the ready set that probes are taken from changes with each round: a half-open period, or a webhook's wait. */
void probe_round_begin(struct engine *e, struct queue *q);
/* The ready message that a half-open breaker delivers. `head` is the next one in order, and is not 0. */
uint32_t probe_select(const struct engine *e, struct queue *q, uint32_t head);

/* The message for a tracked claim, or 0 if its worker has to wait. Changes nothing. */
uint32_t selection_choose(const struct engine *e, struct queue *q, const struct work_request *r,
                          uint32_t head, bool may_reorder);

/* A ready message that has not been delivered or resent. */
static inline bool slot_is_new(const struct slot *s) {
    return !s->returned && !s->is_resent;
}
/* True if such a message has not waited for a delay, and is not behind others of a busy key. */
static inline bool queue_has_new(const struct queue *q) {
    return q->ready_in[LANE_NEW] > 0;
}
