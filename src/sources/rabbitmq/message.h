/* Converts between RabbitMQ messages and source records. Headers keep their order and their exact types.
 * The envelope has the exchange and routing key with which the message reached the queue where it failed,
 * and `origin.native` has its expiration at that time, then a newline and its routing key in the dead-letter
 * queue, unless that is the queue's name. Pure; any thread. */
#pragma once

#include "base/hash.h"
#include "sources/connector.h"

#define RABBIT_EXCHANGE_PREFIX "nixie.redrive." /* and the name of the queue */
#define RABBIT_RETRY_MS_MAX (INT64_C(7) * 86400 * 1000)

/* A queue, and how a message was routed to it. */
struct rabbit_hop {
    struct span queue, exchange, key;
};

struct rabbit_delivery {
    const struct source_config *config;
    struct span queue, exchange, routing_key; /* up to 255 bytes each */
    struct span header;                       /* the payload of the header frame, not validated */
    struct span body;
    bool is_live, is_redelivered;
    /* Optional. If the hop's queue is a wait queue, replaces the hop with the next one and returns true. */
    bool (*follow_expiry)(void *context, struct rabbit_hop *hop);
    /* Optional. The only queue that is bound to the exchange with the key, or an empty span. */
    struct span (*find_queue)(void *context, struct span exchange, struct span key);
    void *context;
};

struct rabbit_message {
    struct source_record record; /* borrows from the members below and from the delivery */

    struct buf envelope, native, text;
    struct hash128 identity;
};

/* A message with unreadable properties becomes a dead letter that has them in its error detail. */
void rabbit_message_init(struct rabbit_message *m, const struct rabbit_delivery *d);
void rabbit_message_release(struct rabbit_message *m);

/* The routing key with which a letter belongs in a queue: the original, unless that only named the queue. */
struct span rabbit_message_routing_key(const struct source_record *r, struct span queue,
                                       bool is_return);
/* Why RabbitMQ dead-lettered it in origin.topic. REASON_NONE if its consumer published it to the dead-letter queue. */
enum reason rabbit_message_death_reason(const struct source_record *r);
/* The routing key with which it last expired in the queue, according to any x-death entry. p is NULL if it never did. */
struct span rabbit_message_expiry_key(const struct source_record *r, struct span queue);
static inline bool rabbit_expired_in(const struct source_record *r, struct span queue) {
    return rabbit_message_expiry_key(r, queue).p != NULL;
}
/* The time to live with which it is redriven, or -1. */
int64_t rabbit_message_ttl_ms(const struct source_record *r);
/* How long the letter spent in wait queues other than `queue`, according to its x-death. */
int64_t rabbit_message_retry_ms(const struct source_record *r, struct span queue);
/* True if it has a user_id that `user` may not send. */
bool rabbit_message_loses_user(const struct source_record *r, const char *user);
/* Appends the payload of the header frame for a redrive by `user`. `has_bcc` routes it to the target queue
 * whatever its routing key is. */
void rabbit_message_write(const struct source_delivery *d, const char *user, bool has_bcc,
                          struct buf *out);

#define RABBIT_WAITS_MAX 32

/* Another queue than the destination, in which a letter has expired. */
struct rabbit_wait {
    struct span queue;
    int64_t ms; /* of one pass; 0: unknown */
    uint32_t count;
};
/* Returns their number, with the latest first. */
size_t rabbit_message_waits(const struct source_record *r, struct span queue,
                            struct rabbit_wait ret[static RABBIT_WAITS_MAX]);
/* RabbitMQ 4 does not count the passes of a republished message, so the longest wait also applies to any further `attempts`. */
int64_t rabbit_waits_total_ms(const struct rabbit_wait *waits, size_t count, int64_t attempts);
