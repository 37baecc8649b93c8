/* Finds the subscriptions of a source, without pulling from them. A call that returns false has called
 * source_fail(). */
#pragma once

#include "sources/pubsub/client.h"

#define PUBSUB_SUBSCRIPTIONS_MAX 20

struct remote_subscription {
    struct resource_name name;              /* empty if it does not exist */
    struct resource_name topic;             /* empty if it was deleted, or `is_hidden` */
    struct resource_name dead_letter_topic; /* or empty */
    bool is_hidden;                         /* the credentials may not view it */
    bool cannot_be_pulled;                  /* it pushes, exports or is detached */
    bool is_live;
};

struct remote_subscriptions {
    struct remote_subscription items[PUBSUB_SUBSCRIPTIONS_MAX];
    size_t count;
    const char *unmatched; /* a name or pattern of the source that matches nothing, or NULL */
};

struct remote_subscription pubsub_subscription_read(const char *project,
                                                    const struct json *resource);
bool pubsub_subscription_get(struct pubsub_client *c, const struct resource_name *name,
                             struct remote_subscription *ret);
/* Replaces the list with the subscriptions that match `live` or `dead`. */
bool pubsub_subscriptions_discover(struct pubsub_client *c, struct remote_subscriptions *list);
/* The subscription's index, or list->count. */
size_t pubsub_subscriptions_index(const struct remote_subscriptions *list,
                                  const struct resource_name *name);
