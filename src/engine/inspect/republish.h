/* Many consumers retry a message, or give it up, by publishing a copy and then acknowledging the original. This index finds the original
 * of such a copy, if that matters: it was resent, or its queue has a mask, `order: park` or `retry_rejected`.
 * On a server with an error queue it has all messages in flight, because any of them can be the origin of a parked one.
 * Internal to src/engine/.
 *
 * A claim is only noted. Its message is read once, when a copy next has to be matched. The index is a cache, and may have stale entries. */
#pragma once

#include "base/hash_index.h"
#include "model/dialect/attempt.h"

struct engine;
struct publisher;
struct queue;
struct record_state;
struct slot;

struct republish_index {
    struct in_flight *entries; /* 1..count; the first `indexed` are in `by_content` */
    uint32_t count, cap, indexed;
    struct hash_index by_content;
    struct buf message;
    bool has_had_retry_rejected; /* a claim from such a queue was noted */
};

void republish_index_init(struct republish_index *x);
void republish_index_release(struct republish_index *x);

void republish_note_claim(struct engine *e, struct slot *s, const void *connection);
/* A quick check without false negatives. */
bool republish_is_possible(const struct engine *e, const struct queue *to,
                           const struct message_new *m);
/* True if the original of this message, if it is a copy, can be found and read without waiting for the disk. */
bool republish_prefetch(struct engine *e, const struct message_new *m);
/* A second check, without false negatives: a message in flight may have the same content. */
bool republish_has_content(struct engine *e, const struct message_new *m);

/* True if a failure of `s` is not yet its outcome: its job has letters that their application parked, perhaps after its own retries
 * (docs/design/redrive.md#an-applications-own-retries). It then stays open in a delay queue, or in a queue with a listener. */
bool republish_job_awaits_retry(const struct engine *e, const struct slot *s);
/* True if `s` is a copy that such a job has followed through a delay into another queue (docs/design/redrive.md#relays). */
bool republish_is_with_relay(struct engine *e, const struct slot *s);
/* The queue to which a retry of `s` returns. */
struct queue *republish_home(const struct engine *e, const struct slot *s);

struct copy_query {
    const struct publisher *publisher; /* it must be allowed to write to the original's home */
    struct attempt_marks marks;
    const struct queue *error_queue; /* that it enters, or NULL */
    /* The copy's route, if the original is in `home`. */
    struct copy_route (*route)(void *ctx, const struct queue *home);
    void *ctx;
};

struct copy_match {
    const struct slot *original; /* NULL for COPY_UNRELATED */
    enum copy_kind kind;
};

/* Finds the message in flight that the copy follows. Unless it was only passed on, no further copy can follow it.
 * A doubtful copy sets `has_doubtful_copy` in the original's letter, so that its acknowledgement is no success of its job. */
struct copy_match republish_match(struct engine *e, const struct copy_query *query);

/* Evidence against a message in flight as the original of a copy. */
enum copy_objection {
    OBJECTION_NONE,
    OBJECTION_IN_RELAY,         /* the message has passed a delay that the copy's x-death lacks */
    OBJECTION_OTHER_SUBSCRIBER, /* the publisher consumes another queue of the message's exchange */
};

/* The queue that owns `s`: the source of a dead letter, or else the storing queue. NULL if that source is gone. */
struct queue *republish_owner(const struct engine *e, const struct slot *s);

/* Calls `visit` for the messages in flight that may be the copy's original, up to a limit. */
void republish_each_in_flight(struct engine *e, const struct copy_query *query,
                              void (*visit)(void *ctx, const struct slot *s,
                                            enum copy_objection objection),
                              void *ctx);
/* The message has reached no queue. If it is a copy, it is doubtful. */
void republish_note_unrouted(struct engine *e, const struct publisher *publisher,
                             const struct message_new *m);
/* True if the retry of a parked and redriven letter has reached no queue, so that its acknowledgement would lose the message. */
bool republish_has_lost_retry(const struct engine *e, const struct slot *s);
/* Tells the job of `s` what its copies have shown. `ack` is its acknowledgement, after the transition. */
void republish_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack);
