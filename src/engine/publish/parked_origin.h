/* Finds the queue in which a message for an error queue has failed (src/engine/delivery/dead_letters/README.md#error-queues). Internal to
 * src/engine/. */
#pragma once

#include "engine/inspect/candidates.h"
#include "engine/publish.h"
#include "model/dialect/attempt.h"
#include "model/dialect/republished.h"

struct arriving {
    struct engine *engine;
    int64_t now;
    const struct queue *queue; /* the error queue */
    struct republished failure;
    const struct publisher *publisher;
    struct attempt_marks marks;
    struct queue *died_in, *named; /* by x-death and by the other headers, or NULL */
    bool is_declared;              /* the queue's mapping has chosen `named` */
    /* The message in flight that it copies, and its owner; NULL without one, or if the match is ambiguous. */
    const struct slot *copied;
    struct queue *copied_from;
    bool holds_original; /* on the connection that has published the copy */
    struct candidates candidates;
    struct queue
        *unlisted_origin; /* it has failed there, but `allow_from` omits that queue; or NULL */
    const struct slot *redriven; /* or NULL */
    struct queue *redriven_to;   /* its home */
    uint16_t redrive_count;
    struct span worker, worker_version, fingerprint; /* of the original's error */
    struct record_message record; /* its trail receives the masks and candidates */
};

/* The caller releases ret->failure. */
void arriving_init(struct engine *e, int64_t now, const struct publisher *publisher,
                   const struct record_message *record, struct arriving *ret);
/* `original` is the resent message that it copies, if the caller has found that already. */
void arriving_match_in_flight(struct arriving *a, const struct slot *original);
/* NULL if the origin is unknown, ambiguous or unlisted. */
struct queue *arriving_find_origin(struct arriving *a);
/* False for NULL. */
bool arriving_may_write(const struct arriving *a, const struct queue *q);

/* Reads the failure that a framework wrote into a message of `q`. The caller releases it. */
void error_queue_read(const struct queue *q, const struct record_message *m,
                      struct republished *ret);
/* The marks of the message that failed, without the wrapper that the queue's mapping declares. */
struct attempt_marks error_queue_marks(struct republished *r);

/* True if the original exchange and routing key of such a message lead to `to` now. */
bool error_queue_routes_to(struct engine *e, const struct queue *q, const struct republished *r,
                           const struct queue *to);
/* The same for the address in the envelope of `m`, whose payload may be unread. False for the default exchange. */
bool message_routes_to(struct engine *e, const struct record_message *m, const struct queue *to);
