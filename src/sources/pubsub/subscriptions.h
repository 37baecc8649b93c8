/* Finds the subscriptions of a source, without pulling from them. A call that returns false has called
 * source_fail(). */
#pragma once

#include "sources/pubsub/client.h"

#include "model/predicate/attribute_filter.h"

#define PUBSUB_SUBSCRIPTIONS_MAX 20
#define PUBSUB_COPY_PREFIX "nixie-copy-" /* of Nixie's own subscriptions, which no `*` matches */

struct remote_subscription {
    struct resource_name name;              /* empty if it does not exist */
    struct resource_name topic;             /* empty if it was deleted, or `is_hidden` */
    struct resource_name dead_letter_topic; /* or empty */
    char filter[ATTRIBUTE_FILTER_BYTES_MAX + 1];
    int64_t
        retry_ms; /* from a message's first delivery to its death; 0 without a dead-letter policy */
    int64_t retention_ms; /* after which an unacknowledged message is deleted */
    bool is_hidden;       /* the credentials may not view it */
    bool is_detached;
    bool cannot_be_pulled; /* it pushes, exports or is detached */
    bool is_ordered;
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
/* The same with concurrent requests, for subscriptions whose names are set. */
bool pubsub_subscriptions_get(struct pubsub_client *c, struct remote_subscription *const *items,
                              size_t count);
/* Whether its filter accepts a message with these attributes. A filter that cannot be parsed does. */
bool pubsub_subscription_accepts(const struct remote_subscription *s,
                                 const struct json *attributes);
/* Replaces the list with the subscriptions that match `live` or `dead`. */
bool pubsub_subscriptions_discover(struct pubsub_client *c, struct remote_subscriptions *list);
/* The subscription's index, or list->count. */
size_t pubsub_subscriptions_index(const struct remote_subscriptions *list,
                                  const struct resource_name *name);
