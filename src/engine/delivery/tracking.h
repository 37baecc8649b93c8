/* Remembers the worker and the key of each delivery, and reports the outcomes to the queue's protection
 * (model/protection/protection.h). Only queues with `protect`, a circuit breaker or a webhook are tracked. Not durable. Internal to
 * src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "model/protection/protection.h"

/* Where a failure came from. */
struct failure_source {
    /* NULL if it was not tracked. Valid until the next claim. */
    const struct tracked_delivery *delivery;
    int64_t repeated_since; /* the first failure of a retry or resent letter, or 0 */
    bool is_added_attempt;  /* by B4 */
    bool is_ordered;        /* by its key; false for a resent letter */
};

struct tracked_failure {
    struct span cause;    /* the masked error class */
    bool is_lost;         /* the worker may have died */
    bool matches_breaker; /* by the error class before masking */
};

static inline bool queue_is_tracked(const struct queue *q) {
    return q->effective.protects || q->effective.base.breaker.is_on || q->effective.is_push ||
           q->breaker != BREAKER_CLOSED;
}

static inline bool queue_may_protect(const struct queue *q) {
    return q->effective.protects || q->effective.base.breaker.is_on;
}

/* By `protect`, or in place of its circuit breaker. */
bool queue_protects_now(struct queue *q, int64_t now);
struct protection *protection_of(struct queue *q);
/* The message's latest delivery, or NULL. */
struct tracked_delivery *tracking_find(const struct engine *e, const struct slot *s);
/* True if its consumer was promised the order of the queue, which a delayed retry would break. */
bool tracking_keeps_order(const struct engine *e, const struct slot *s);
/* Call after hand_out. */
void tracking_note_delivery(struct engine *e, const struct slot *s, const struct work_request *r,
                            bool is_new);

/* The coming success is that of an earlier delivery, and so does not clear the latest worker. */
void tracking_forget_worker(struct engine *e, const struct slot *s);
/* Call these before the outcome is recorded. */
const struct tracked_delivery *tracking_note_success(struct engine *e, const struct slot *s,
                                                     int64_t now);
struct failure_source tracking_failure_source(const struct engine *e, const struct slot *s);
/* The result is BLAME_MESSAGE, unless the queue protects now or the message still keeps its last attempt (B4). */
enum blame tracking_note_failure(struct engine *e, const struct slot *s, int64_t now,
                                 struct tracked_failure failure);
/* The consumer has published a retry of the message, and has reported no error. */
void tracking_note_republish(struct engine *e, const struct slot *s, int64_t now,
                             struct span cause);

/* Call when the queue's timer is due. */
void tracking_due(struct engine *e, struct queue *q, int64_t now);
void tracking_release(struct engine *e);

/* A deployment kills a message's worker once, and poison does so again. Call this before the loss is decided. */
void tracking_note_lost_worker(struct engine *e, const struct slot *s, int64_t now);
/* True if a message of the queue has lost two workers in a row within the last hour. */
bool queue_has_had_poison(const struct queue *q, int64_t now);
