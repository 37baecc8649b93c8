/* The consumer of one RabbitMQ queue, as a state machine without I/O: frames in, frames and deliveries out.
 *
 * 1. It never returns a message to the queue, because a quorum queue drops a message after 20 returns. Each
 *    acknowledgement lets the broker deliver more, so the consumer is cancelled first if the demand is
 *    below its prefetch count.
 * 2. It has its own channel, so that an error does not return the messages of other queues. */
#pragma once

#include "sources/rabbitmq/message.h"
#include "sources/rabbitmq/queues.h"

enum rabbit_phase {
    RABBIT_CLOSED,
    RABBIT_OPENING,
    RABBIT_IDLE,
    RABBIT_CONSUMING,
    RABBIT_CANCELLING
};

struct rabbit_subscription {
    struct rabbit_queue queue;
    uint16_t channel, prefetch;
    enum rabbit_phase phase;
    uint32_t consumers; /* started so far */
    char consumer_tag[20];
    uint32_t generation;              /* of the channel; delivery tags restart with it */
    uint64_t delivered, acknowledged; /* delivery tags */
    bool holds_truncated;

    /* The delivery being assembled. */
    uint8_t expected_frame;
    uint64_t tag, body_bytes_left;
    bool is_redelivered;
    struct buf exchange, routing_key, header, body;
};

/* A body is cut after body_bytes_max bytes. */
void rabbit_subscription_init(struct rabbit_subscription *s, uint16_t channel,
                              size_t body_bytes_max);
void rabbit_subscription_release(struct rabbit_subscription *s);

/* Starts, cancels or resizes the consumer to match the demand. */
void rabbit_subscription_adjust(struct rabbit_subscription *s, size_t demand, struct buf *out);

struct rabbit_receipt {
    uint64_t tag;
    uint32_t generation;
    uint16_t channel;
    bool is_truncated; /* the message with this tag must remain in the broker */
};

/* Acknowledges the deliveries up to the tag, unless the channel has closed since. */
void rabbit_subscription_acknowledge(struct rabbit_subscription *s,
                                     const struct rabbit_receipt *receipt, struct buf *out);

enum rabbit_step { RABBIT_CONTINUE, RABBIT_DELIVERY, RABBIT_PROTOCOL_ERROR };
/* Handles a frame of its channel. A delivery is valid until rabbit_subscription_clear, which must follow. */
enum rabbit_step rabbit_subscription_feed(struct rabbit_subscription *s,
                                          const struct rabbit_event *e,
                                          struct rabbit_delivery *ret);
void rabbit_subscription_clear(struct rabbit_subscription *s);
