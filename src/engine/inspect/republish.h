/* Many consumers retry a message, or give it up, by publishing a copy and then acknowledging the original. This module collects the
 * facts about the possible originals of such a copy, and applies the verdict of model/dialect/copy_match.h. Internal to src/engine/. */
#pragma once

#include "engine/inspect/republish_index.h"
#include "model/dialect/attempt.h"

struct engine;
struct job;
struct publisher;
struct queue;
struct record_state;
struct slot;

void republish_note_claim(struct engine *e, struct slot *s, const void *connection);
/* A quick check without false negatives. */
bool republish_is_possible(const struct engine *e, const struct queue *to,
                           const struct message_new *m);

/* NULL unless `s` is open in a job. */
struct job *republish_job_of(const struct engine *e, const struct slot *s);
/* True if a failure of `s` is not yet its outcome: its job has letters that their application parked, perhaps after its own retries
 * (src/engine/redrive/README.md#an-applications-own-retries). It then stays open in a delay queue, or in a queue with a listener. */
bool republish_job_awaits_retry(const struct engine *e, const struct slot *s);
/* True if `s` is a copy that such a job has followed through a delay into another queue (src/engine/redrive/README.md#relays). */
bool republish_is_with_relay(struct engine *e, const struct slot *s);
/* The queue to which a retry of `s` returns. */
struct queue *republish_home(const struct engine *e, const struct slot *s);

struct copy_query {
    const struct publisher *publisher; /* it must be allowed to write to the original's home */
    struct attempt_marks marks;
    const struct queue *error_queue;     /* that it enters, or NULL */
    const struct queue *died_in, *named; /* by its x-death and by its other headers, or NULL */
    bool is_declared; /* a mapping has chosen `named`, so no other queue has its original */
    /* The copy's route, if this is its original. */
    struct copy_route (*route)(void *ctx, const struct slot *original);
    void *ctx;
};

/* The counts are of the first candidates, which republish_candidate returns until the next match. */
struct copy_match {
    const struct slot *original; /* NULL if there is none, or the match is ambiguous */
    enum copy_kind kind;
    size_t tied_count; /* 0 unless it is ambiguous */
    size_t plausible_count;
    bool is_held_by_publisher; /* the original */
};

/* Finds the message in flight that the copy follows. Unless it was only passed on, no further copy can follow it, and it is no longer
 * a candidate. After a doubtful or ambiguous copy, an acknowledgement is no success of a job. */
struct copy_match republish_match(struct engine *e, const struct copy_query *query);
/* Finds a message in flight whose owner is the origin of a copy in an error queue. It changes nothing. */
struct copy_match republish_find_origin(struct engine *e, const struct copy_query *query);
/* It ignores `allow_from`, which must not hide evidence. `origin` may be NULL. */
bool republish_may_be_origin(const struct queue *error_queue, const struct queue *origin);

/* The queue that owns `s`: the source of a dead letter, or else the storing queue. NULL if that source is gone. */
struct queue *republish_owner(const struct engine *e, const struct slot *s);

/* The message has reached no queue. If it is a copy, it is doubtful. */
void republish_note_unrouted(struct engine *e, const struct publisher *publisher,
                             const struct message_new *m);
/* True if the retry of a parked and redriven letter has reached no queue, so that its acknowledgement would lose the message. */
bool republish_has_lost_retry(const struct engine *e, const struct slot *s);
/* Tells the job of `s` what its copies have shown. `ack` is its acknowledgement, after the transition. */
void republish_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack);

#define PASSED_ON_ADVICE                                                                           \
    "; declare error_queue=true on that queue if it stores failures, or role=work if it is the next stage"
/* Tells the job of `s`, if any, where a copy went that it does not follow. */
void republish_note_passed_on(struct engine *e, const struct slot *s, struct copy_route route,
                              const struct queue *to);
/* Call before the success of a resent message whose consumer does not acknowledge. It is then no success of its job. */
void republish_note_automatic_ack(struct engine *e, const struct slot *s);
