/* Synchronous AMQP methods, pipelined. An error closes its channel, so each request in flight has a channel of its own,
 * above RABBIT_FIRST_CHANNEL. */
#pragma once

#include "sources/rabbitmq/client.h"

struct rabbit_request {
    /* Appends its methods to c->out, and returns the id of the last one's reply. No earlier reply has that id. */
    uint32_t (*write)(struct rabbit_client *c, uint16_t channel, const struct rabbit_request *r);
    struct span queue;    /* an empty or overlong name fails as a missing queue */
    const void *argument; /* for `write` */

    uint16_t code; /* with which the broker closed the channel; 0: success */
    char error[SOURCE_TEXT_MAX];
    /* From a declaration of the queue: the messages that are ready for delivery, or -1. */
    int64_t messages;
    uint32_t consumers;
};

/* False only if the connection has failed. It must have no other traffic. */
bool rabbit_requests_run(struct rabbit_client *c, struct rabbit_request *requests, size_t count);

/* A passive declaration. RabbitMQ logs an error if the queue is missing. */
uint32_t rabbit_count_write(struct rabbit_client *c, uint16_t channel,
                            const struct rabbit_request *r);

static inline struct rabbit_request rabbit_count_request(struct span queue) {
    return (struct rabbit_request){.write = rabbit_count_write, .queue = queue};
}

static inline bool rabbit_queue_is_missing(const struct rabbit_request *r) {
    return r->messages < 0 && r->code == CODE_NOT_FOUND;
}

/* For a request that begins with a passive declaration. */
static inline bool rabbit_count_is_refused(const struct rabbit_request *r) {
    return r->code == CODE_ACCESS_REFUSED && r->messages < 0;
}
#define RABBIT_COUNT_PERMISSION                                                                    \
    "Counting its messages needs a permission for it, which in RabbitMQ 4.2.6 and 4.3.0 must be configure"
