/* Formats claimed messages for a Pull or StreamingPull response. Loop thread. */
#pragma once

#include "protocols/pubsub/subscription.h"
#include "service/consumers/consumer.h"

struct deliveries {
    size_t count;
    Ps__ReceivedMessage **messages;
    struct received *items; /* private */
};

/* OK, ERR_REFUSED if it is detached from its topic, or ERR_PUSH_QUEUE. */
static inline enum err deliveries_refusal(const struct pubsub_subscription *s) {
    return s->is_detached ? ERR_REFUSED : s->is_push ? ERR_PUSH_QUEUE : OK;
}

/* Clients drop a response over 4 MiB. The rest is a margin for ack ids and dead-letter attributes. */
#define DELIVERIES_RECORD_BYTES_MAX ((size_t)2 * 1024 * 1024)

/* For the `room` of a pull or stream: loads its subscription, and adapts its claims. Returns a refusal, or OK. */
enum err deliveries_prepare(struct service *service, struct consumer *c,
                            struct pubsub_subscription *ret) MUST_CHECK;
/* For its `ended`: fails the call. */
void deliveries_fail(struct rpc *call, struct span queue, enum err why);

/* An ack id is the receipt of its delivery (service/receipt.h). */
void deliveries_init(struct deliveries *d, struct service *service,
                     const struct pubsub_subscription *s, const uint64_t *ids, size_t count);
void deliveries_release(struct deliveries *d);
