/* The delivery controller. It hears of each delivery and of its end, and tells the circuit breaker (circuit.h), the throttle
 * (pushback.h) and the protection (suspension.h). Their rules are in protection/. Only queues with `protect`, a circuit breaker
 * or a webhook are tracked. Not durable. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "model/dialect/failed_task.h"
#include "protection/protection.h"

static inline bool queue_is_tracked(const struct queue *q) {
    return q->effective.protects || q->effective.base.breaker.is_on || q->effective.is_push ||
           q->breaker != BREAKER_CLOSED;
}

/* Ends the waits whose time is over. */
void controller_prepare_claim(struct engine *e, struct queue *q, int64_t now);
/* Call before each selection for a tracked claim. */
void controller_note_request(struct queue *q, struct work_request *r);
/* Call after hand_out. `r` is NULL if the claim is not tracked. */
void controller_note_delivery(struct engine *e, const struct slot *s, const struct work_request *r);

/* Begins the event, before the outcome is recorded. It is valid until the next claim. */
struct delivery_end delivery_end_of(struct engine *e, const struct slot *s, int64_t now,
                                    enum delivery_result result);
/* Completes the event of a failure, and returns the protection's judgement. The caller sets `is_for_protection` unless the consumer or a
 * rule has stated the failure's meaning. */
struct judgement controller_judge(struct engine *e, const struct slot *s, struct span key,
                                  const struct failed_task *task, const struct record_event *error,
                                  struct delivery_end *end);
/* Call once for each delivery, after its outcome is recorded. */
void controller_note_end(struct engine *e, struct queue *q, const struct delivery_end *end);
/* Call for each message that had failed before the server started. */
void controller_note_stored(struct engine *e, const struct slot *s, int64_t now);

/* Call when the queue's timer is due. */
void controller_due(struct engine *e, struct queue *q, int64_t now);
/* The breaker, throttling or the protection, whichever holds work back. Masked. */
struct slowdown slowdown_of(const struct queue *q);

/* True if its consumer was promised the order of the queue, which a delayed retry would break. */
bool tracking_keeps_order(const struct engine *e, const struct slot *s);
/* The coming success is that of an earlier delivery, and so does not clear the latest worker. */
void tracking_forget_worker(struct engine *e, const struct slot *s);
/* A deployment kills a message's worker once, and poison does so again. Call this before the loss is decided. */
void tracking_note_lost_worker(struct engine *e, const struct slot *s, int64_t now);
/* True if a message of the queue has lost two workers in a row within the last hour. */
bool queue_has_had_poison(const struct queue *q, int64_t now);
