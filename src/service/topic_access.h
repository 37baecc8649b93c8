/* Authorization of changes to a topic that also affect its subscribers. Loop thread. */
#pragma once

#include "service/principal.h"

/* Deleting a topic unsubscribes its queues, so a token's patterns must cover them. A user needs only its permission on the topic,
 * as in RabbitMQ. The caller authorizes the topic itself. */
bool authorize_unsubscribing_all(const struct service *s, const struct principal *p,
                                 struct span topic) MUST_CHECK;

#define FOREIGN_SUBSCRIPTIONS                                                                      \
    "the topic has subscriptions that the token's queue patterns do not cover"
