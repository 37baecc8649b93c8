/* Converts between RabbitMQ messages and source records. Headers keep their order and their exact types.
 * The envelope has the exchange and routing key with which the message reached the queue where it failed,
 * and `origin.native` has its expiration at that time. Pure; any thread. */
#pragma once

#include "base/hash.h"
#include "sources/connector.h"

struct rabbit_delivery {
    struct span queue, exchange, routing_key; /* up to 255 bytes each */
    struct span header;                       /* the payload of the header frame, not validated */
    struct span body;
    bool is_live, is_redelivered;
};

struct rabbit_message {
    struct source_record record; /* borrows from the members below and from the delivery */
    struct json *headers;
    struct buf envelope, text;
    struct hash128 identity;
};

/* A message with unreadable properties becomes a dead letter that has them in its error detail. */
void rabbit_message_init(struct rabbit_message *m, const struct rabbit_delivery *d);
void rabbit_message_release(struct rabbit_message *m);

/* The original routing key, or the target queue if there is none. */
struct span rabbit_message_routing_key(const struct source_delivery *d);
/* Appends the payload of the header frame for a redrive by `user`. `has_bcc` routes it to the target queue
 * whatever its routing key is. */
void rabbit_message_write(const struct source_delivery *d, const char *user, bool has_bcc,
                          struct buf *out);
/* The redrive mark in the payload of a header frame, or an empty span. */
struct span rabbit_message_mark(struct span header);
