/* A queue as a Pub/Sub subscription: the settings that receiving and settling need. Any queue qualifies, whichever protocol created
 * it, except one that is exclusive to an AMQP connection. Loop thread. */
#pragma once

#include "engine/queues.h"
#include "protocols/pubsub/names.h"

struct pubsub_subscription {
    struct scoped_name name; /* of the queue */
    struct queue_view queue; /* brief; its pointers are valid until the queue's settings change */
    int64_t ack_deadline_ms;
    bool is_ordered, is_exactly_once, is_push, is_detached, retains_acked;
    bool has_dead_letter_policy; /* dead letters move to a topic or to another queue */
};

/* Parses the name, authorizes the action and loads the subscription. False: the call has ended. */
bool pubsub_subscription_resolve(struct rpc *c, ProtobufCBinaryData text, enum action action,
                                 struct pubsub_subscription *ret) MUST_CHECK;
/* False if the queue does not exist. `queue` may be ret->name. */
bool pubsub_subscription_load(struct service *s, struct span queue,
                              struct pubsub_subscription *ret) MUST_CHECK;
