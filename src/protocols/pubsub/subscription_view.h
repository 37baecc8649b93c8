/* Describes a queue as a Pub/Sub subscription, from its effective policy and its binding. Loop thread. */
#pragma once

#include "protocols/pubsub/subscription.h"

/* The result is in the call's memory. */
Ps__Subscription *pubsub_subscription_describe(struct rpc *c, const struct pubsub_subscription *s);
