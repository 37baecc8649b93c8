/* A snapshot of a virtual host's queues, exchanges and bindings, which predicts where RabbitMQ sends a dead letter.
 * Spans in the results point into the snapshot or into the arguments. */
#pragma once

#include "sources/rabbitmq/management.h"
#include "sources/rabbitmq/message.h"

/* All zeros until it is loaded. */
struct rabbit_topology {
    const struct source_config *config;
    struct json *queues, *exchanges, *bindings;
    char error[SOURCE_TEXT_MAX]; /* why it could not be loaded */
};

/* Asks the management API only once, until the snapshot is released. */
bool rabbit_topology_load(struct rabbit_topology *t, const struct rabbit_client *c);
void rabbit_topology_release(struct rabbit_topology *t);

/* From the queue's arguments and its policy. */
struct rabbit_settings {
    int64_t ttl_ms, max_length, max_bytes; /* -1: none */
    int64_t delayed_retry_ms; /* the sum of the waits up to the delivery limit; 0: none */
    bool drops_head;
    bool dead_letters_overflow; /* the messages that it rejects when it is full */
    struct span dead_letter_exchange, dead_letter_key; /* p is NULL if not set */
};

/* False if the queue is missing, or if the broker does not list its policy's definition. */
bool rabbit_topology_settings(const struct rabbit_topology *t, struct span queue,
                              struct rabbit_settings *ret);
/* The same from a request for that queue alone, without its dead-letter exchange and key. */
enum rabbit_answer rabbit_queue_settings(const struct rabbit_client *c, struct span queue,
                                         struct rabbit_settings *ret);

/* What becomes of a message that is dead-lettered in a queue, and again in each queue that it reaches. */
struct rabbit_fate {
    bool is_collected; /* it reaches a queue that the source collects */
    bool loops;        /* it comes back to the first queue */
    bool
        is_uncertain; /* the route has a part that cannot be predicted, such as a headers exchange */
    int64_t wait_ms;  /* the times to live on the way */
    struct rabbit_hop next; /* if the first step leads to exactly one queue */
};

struct rabbit_fate rabbit_topology_trace(const struct rabbit_topology *t, struct span queue,
                                         struct span key);
/* The only queue that receives such a message, unless the source collects it; otherwise an empty span. */
struct span rabbit_topology_find_queue(const struct rabbit_topology *t, struct span exchange,
                                       struct span key);
/* If the queue passes expired messages to one queue that the source does not collect, and that is no wait queue itself,
 * replaces the hop with that one. */
bool rabbit_topology_follow_expiry(const struct rabbit_topology *t, struct rabbit_hop *hop);
