/* Claims messages and formats them for a Pull or StreamingPull response. Loop thread. */
#pragma once

#include "engine/messages.h"
#include "pubsub/subscription.h"

struct deliveries {
    size_t count, bytes; /* bytes of payload */
    Ps__ReceivedMessage **messages;
    struct received *items; /* private */
};

static inline bool deliveries_are_allowed(const struct pubsub_subscription *s) {
    return !s->is_push && !s->is_detached;
}
/* Ends the call with the reason why they are not. */
void deliveries_refuse(struct rpc *c, const struct pubsub_subscription *s);

/* Claims as many messages as `claim` and the size of a response allow. An ack id is the receipt of its
 * delivery (service/receipt.h). `ret` is empty after an error of engine_claim. */
enum err deliveries_claim(struct service *service, const struct pubsub_subscription *s,
                          struct claim claim, struct deliveries *ret) MUST_CHECK;
void deliveries_release(struct deliveries *d);

/* Loads the subscription that `waiter` waits for. False if it was deleted, even if its name is in use again. */
bool deliveries_reload(struct service *service, struct span queue, const struct subscriber *waiter,
                       struct pubsub_subscription *ret) MUST_CHECK;
