/* Publishing: the one operation that accepts new messages, for a queue or a topic (exchange). The rules
 * of engine/engine.h apply. */
#pragma once

#include "base/err.h"
#include "model/message.h"

struct act;
struct death_info;
struct engine;
struct envelope;

struct enqueued {
    /* The publish id, which all copies share. It is also the message id of the first copy. 0 if a partial
     * publish stored nothing. */
    uint64_t id;
    unsigned queues;  /* that accepted a copy */
    unsigned refused; /* full queues, in a partial publish */
    bool
        duplicate; /* the idempotency key is known: nothing was stored, and `id` is the original's */
};

/* Accumulates consecutive dry runs, to predict their combined result. Starts zeroed. */
struct publish_trial {
    uint64_t number;
    size_t room;
    uint64_t rule_steps;
    bool is_strict; /* waiting consumers do not count as room */
};

/* The queues, by number, that a large fan-out has yet to reach. Starts zeroed. */
struct publish_rest {
    uint64_t *queues; /* NULL once the fan-out is complete */
    size_t count, at, first_delayed;
    struct enqueued result; /* so far */
};
/* Abandons an incomplete fan-out. */
void publish_rest_release(struct publish_rest *r);

/* The client that publishes. A message in an error queue can name another queue as its origin, which counts only if
 * `may_write` accepts that queue (engine/publish/error_queue.h). All zeros if the server itself publishes. */
struct publisher {
    bool (*may_write)(const struct publisher *p, struct span queue);
    const void *context, *credentials; /* for `may_write` */
    /* These help to find the message that it has copied. */
    const void *connection;     /* only compared; NULL = unknown */
    struct span consumed_queue; /* of the connection's latest delivery; empty = none */
    /* True if the channel on which it publishes has yet to settle the message. May be NULL. */
    bool (*holds)(const void *channel, uint64_t id);
    const void *channel;
};

struct publish {
    struct span queue; /* created if missing; empty selects the topic */
    struct span topic; /* scoped (model/scope.h) */
    const struct message_new *messages;
    size_t count; /* 1..LIMIT_BATCH */
    struct publisher publisher;
    /* Optional: the envelope of a single message with routing keys, which saves unpacking it. */
    const struct envelope *envelope;
    struct span trail; /* of a forwarded message, as in struct message_view */
    uint64_t
        forwarded_id; /* the message whose successors these are (engine/delivery/successor.h), or 0 */
    const struct death_info *death; /* if that is a dead letter, for filters; else NULL */
    /* A trial fails with ERR_NO_QUEUE unless a queue other than an archive gets a copy. */
    bool needs_queue;
    /* Fail with ERR_UNCACHED instead of waiting for the disk, if a message is a consumer's copy of an uncached one. */
    bool may_postpone;
    /* As SQS and Service Bus define it: neither a cancellation nor a retry makes an exception to an idempotency key. */
    bool deduplicates_strictly;
    bool is_alert; /* raised by the server, so it may use the disk's reserve */

    /* Gives up atomicity: a full queue refuses only its own copy, and the copies may span several frames.
     * Requires a single message without an idempotency key. */
    bool is_partial;
    /* With is_partial: fail with ERR_QUEUE_FULL if a full queue has waiting consumers. The caller serves
     * them and retries. */
    bool consumers_first;
    /* With is_partial, or NULL: limits the work of one call. The caller repeats the call in later loop
     * iterations until the fan-out is complete. */
    struct publish_rest *rest;
    /* Or NULL. Makes a publish to a topic a dry run, in which queues with waiting consumers have room. */
    struct publish_trial *trial;
};

/* Stores one copy of each message in each of its queues, and those that routing rules add: all in one frame, or none. `ret` has an entry for
 * each message, and is undefined after an error. A message that matches no binding is dropped.
 * ERR_QUEUE_FULL, ERR_TOO_LARGE (for one frame, or for RULE_STEPS_MAX), ERR_DISK_FULL, ERR_MEMORY_FULL, ERR_TOO_MANY_QUEUES,
 * ERR_NO_EXCHANGE, ERR_REFUSED (an internal topic), ERR_INVALID (a reserved queue name). */
enum err engine_publish(struct engine *e, int64_t now, const struct publish *p,
                        struct enqueued *ret) MUST_CHECK;

/* For a partitioned queue or topic, which identifies a message by its id and its partition key: replaces the message's
 * idempotency key, which is its id, with the key to publish it with (src/protocols/README.md#partition-keys). Of `p`, it reads only
 * the destination and `may_postpone`. The new key may point into `memory`. It may read a message, which invalidates earlier views.
 * ERR_UNCACHED. */
enum err engine_partition_idempotency_key(struct engine *e, int64_t now, const struct publish *p,
                                          struct message_new *m, struct buf *memory) MUST_CHECK;

/* Shorthand for publishing to a queue. */
MUST_CHECK static inline enum err engine_enqueue(struct engine *e, int64_t now, struct span queue,
                                                 const struct message_new *messages, size_t count,
                                                 struct enqueued *ret) {
    return engine_publish(
        e, now, &(struct publish){.queue = queue, .messages = messages, .count = count}, ret);
}

/* The name of the queue that caused the last ERR_QUEUE_FULL of engine_publish. Valid until the next
 * operation. */
struct span engine_full_queue(const struct engine *e);

struct adoption {
    uint64_t count, without_origin;
    uint64_t next; /* `after` for the next step; 0 at the end of the queue */
};
/* One step of turning the ordinary pending messages of an error queue into dead letters. `after` is 0 at first. A letter gets an origin
 * only if `publisher` may write to it. ERR_NO_QUEUE, ERR_WRONG_STATE (no error queue), ERR_UNCACHED, ERR_DISK_FULL. */
enum err engine_adopt(struct engine *e, int64_t now, struct span queue, uint64_t after,
                      const struct publisher *publisher, const struct act *act,
                      struct adoption *ret) MUST_CHECK;
