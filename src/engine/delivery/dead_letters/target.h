/* Dead-letter targets: a message that dies moves on to the queue that its own names, in the frame of
 * its death; without a valid target it stays dead where it died. */
#pragma once

#include "engine/store/story.h"
#include "engine/store/transition.h"

/* Where a message goes when it dies, found before the frame begins. */
struct target {
    struct queue *const *queues; /* the first gets the message, the others copies */
    size_t count;                /* 0: it stays dead where it is */
    struct queue *one;           /* of the queue's own policy: what queues points to */
    bool by_exchange;
    uint8_t priority;    /* as it was published, or where that is not known, as it is */
    bool is_unroutable;  /* it stays because its dead-letter exchange leads nowhere */
    bool is_full;        /* it stays because every target is at its length limit */
    bool shares_payload; /* its own payload becomes a shared one */
    bool is_deferred;    /* it stays until there is disk space and memory (deferred_moves.h) */
    bool is_resumed;     /* set by the caller: the death was recorded earlier */
    bool keeps_cause;    /* set by the caller: the death has not changed the letter's cause */
    bool is_plain_move;  /* no death: a delay ends, or a dead-letter queue passes a letter on */
    bool is_sole_retry;  /* its job follows none of its copies */
    enum reason reason;
    struct span worker_version; /* of the failure; set by the caller */
    struct record_message message;
    uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    uint8_t masked_trail[TRAIL_MAX * TRAIL_ENTRY_BYTES]; /* for mask_carry */
    struct carry carry;
    size_t bytes;
};
void target_begin(struct target *t);
/* `s` is NULL for a message that only arrives: then t->message is set. */
void target_find(struct engine *e, const struct queue *q, const struct slot *s, int64_t now,
                 const struct failure_facts *facts, struct target *t);
/* Moves the message, dead by now in the same frame, to its target. `facts`: of its last failure;
 * `death`: NULL for one that arrived dead, or only waited. */
void target_append(struct engine *e, uint32_t slot, int64_t now, const struct failure_facts *facts,
                   const struct record_state *death, struct target *t);
void target_release(struct target *t);
/* True if the death adds a letter to its cause, here or in the target; false for a retry step. */
bool target_keeps_letter(struct engine *e, const struct queue *q, int64_t now,
                         const struct target *t);
/* ON_FAILURE, or ON_FAILURE_BEFORE_RETRY if the job of `s` awaits a retry by way of the target. */
enum trigger target_failure_trigger(struct engine *e, const struct slot *s, int64_t now,
                                    const struct target *t);
