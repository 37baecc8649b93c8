/* Tells a queue's health (health/evidence.h) of its deliveries and their outcomes. Resent letters are left out, because their job
 * judges them. Internal to src/engine/. */
#pragma once

#include "engine/messages.h"
#include "engine/publish.h"
#include "engine/store/context.h"

void health_note_claim(struct queue *q, int64_t now, const struct claim *claim, size_t count);
/* The time until which a Celery or Dramatiq worker holds the task without running it, or 0. May read the message's record. */
int64_t read_task_eta(struct engine *e, const struct slot *s, bool may_be_wrapped);
/* That wait is a delay for `finish_seconds`. */
void health_note_delivery(struct engine *e, const struct slot *s, bool may_be_wrapped);

/* The message may be a consumer's retry of another one. */
void health_note_publish(struct engine *e, struct queue *q, int64_t now,
                         const struct publisher *publisher, const struct record_message *m);

/* Call these before the outcome is recorded. */

/* `is_republished`: its consumer has published a retry. With that or a reported error, an acknowledgement is a failure. */
void health_note_ack(struct engine *e, const struct slot *s, int64_t now, bool is_republished);

enum failure_kind {
    FAILURE_COUNTED,
    FAILURE_FREE,      /* it uses no attempt */
    FAILURE_OF_WORKER, /* the same, because `protect` suspects its worker */
    FAILURE_RETURN,    /* it counts only as a delivery */
    FAILURE_CRASH,
    FAILURE_REJECTION,
};
void health_note_failure(struct engine *e, const struct slot *s, int64_t now,
                         enum failure_kind kind);
/* The key of the cause of its last failure, or 0. */
void health_note_cause(struct engine *e, const struct slot *s, uint64_t cause);
/* A retrying message that the server has found at its start. */
void health_note_stored(struct engine *e, const struct slot *s, int64_t now);
/* A throttled call. It is a failure only if the queue has had no success for longer than a rate limit explains. */
void health_note_pushback(struct engine *e, const struct slot *s, int64_t now);
/* Counts the reported error of an acknowledged message in its cause. False if that error is no failure. */
bool health_note_reported_cause(struct engine *e, const struct slot *s,
                                const struct record_event *error, struct error_id *ret_error);

/* Its time to live or a length limit removes the message without a dead letter. */
void health_note_drop(struct engine *e, struct queue *q, const struct slot *s, int64_t now);

/* Final failures. Each counts as one death. `cause` is the group of its letter, or NULL if it leaves none. */

/* `s` is NULL for a message that dies on arrival, because the queue is full. */
void health_note_death(struct engine *e, struct queue *q, const struct slot *s,
                       const struct group *cause, int64_t now);
/* The server cannot route or read it. */
void health_note_undeliverable(struct engine *e, struct queue *q, const struct slot *s,
                               const struct group *cause, int64_t now);
/* A consumer of `origin` has published a message to an error queue. `original` is the message in flight that it copies, or NULL. */
void health_note_parked(struct engine *e, struct queue *origin, const struct slot *original,
                        int64_t now);
/* Follows that call, once the cause is known. */
void health_note_parked_letter(struct engine *e, struct queue *origin, const struct slot *original,
                               const struct group *cause, int64_t now);
/* Both, without an origin. It counts in the error queue, which owns the letter. */
void health_note_adopted(struct engine *e, struct queue *q, const struct publisher *publisher,
                         const struct group *cause, int64_t now);
/* A source has collected a new letter. */
void health_note_collected(struct engine *e, struct queue *q, const struct group *cause,
                           int64_t died_at, int64_t now);
/* Its worker has reported an error and acknowledged it, and no retry has followed. */
void health_note_loss(struct engine *e, struct queue *q, int64_t now,
                      const struct acked_failure *failure);
