/* The handlers of admin_methods.c, and the parts that calls for any kind of resource share. A function that returns false has ended
 * the call. Loop thread. */
#pragma once

#include "base/json.h"
#include "protocols/pubsub/names.h"

struct pubsub_subscription;

void pubsub_create_topic(struct rpc *c);
void pubsub_get_topic(struct rpc *c);
void pubsub_update_topic(struct rpc *c);
void pubsub_delete_topic(struct rpc *c);
void pubsub_list_topics(struct rpc *c);
void pubsub_list_topic_subscriptions(struct rpc *c);

void pubsub_create_subscription(struct rpc *c);
void pubsub_get_subscription(struct rpc *c);
void pubsub_update_subscription(struct rpc *c);
void pubsub_modify_push_config(struct rpc *c);
void pubsub_delete_subscription(struct rpc *c);
void pubsub_detach_subscription(struct rpc *c);
void pubsub_list_subscriptions(struct rpc *c);

void pubsub_get_iam_policy(struct rpc *c);
void pubsub_set_iam_policy(struct rpc *c);
void pubsub_list_schemas(struct rpc *c);

/* Both replace one of the resource's Pub/Sub settings with a JSON value, or remove it if `value` is empty. */
bool pubsub_topic_store(struct rpc *c, const struct exchange_view *x, const char *setting,
                        struct span value) MUST_CHECK;
bool pubsub_subscription_store(struct rpc *c, const struct pubsub_subscription *s,
                               const char *setting, struct span value) MUST_CHECK;

/* -- fields ---------------------------------------------------------------------------------- */

/* Validates labels and appends them as a JSON object, or nothing if there are none. `field` is for the error. */
bool pubsub_labels_read(struct rpc *c, const char *field, Ps__Entry *const *entries, size_t count,
                        struct buf *out) MUST_CHECK;
/* The string members of an object (may be NULL), in the call's memory. */
Ps__Entry **pubsub_labels_of(struct rpc *c, const struct json *object, size_t *ret_count);

/* Validates a message_retention_duration, and rounds it down to seconds. */
bool pubsub_retention_read(struct rpc *c, const Ps__Duration *d, int64_t *ret_seconds) MUST_CHECK;
Ps__Duration *pubsub_duration_new(struct rpc *c, int64_t ms);

/* Ends the call with UNIMPLEMENTED if `is_set`. */
bool pubsub_refuse_if(struct rpc *c, bool is_set, const char *field) MUST_CHECK;
/* The same if a resource has a field of a later version of the API, which might change its behavior. */
bool pubsub_refuse_unknown(struct rpc *c, const ProtobufCMessage *resource) MUST_CHECK;

/* Requires a mask that names at least one field, and only fields among the NULL-terminated `mutable_fields`. */
bool pubsub_mask_check(struct rpc *c, const Ps__FieldMask *mask,
                       const char *const mutable_fields[]) MUST_CHECK;
/* A NULL mask, as in a create call, has every field. */
bool pubsub_mask_has(const Ps__FieldMask *mask, const char *field);

/* -- lists ----------------------------------------------------------------------------------- */

/* Keeps the largest page below the 4 MiB that clients accept. */
#define PUBSUB_PAGE_MAX 200

struct pubsub_page {
    struct rpc *call;
    struct scoped_name prefix; /* of the project's names */
    size_t size, count;
    uint64_t after; /* for lists in order of creation: the number of the last entry */
    bool has_more;
};
/* Both read the call's Ps__ListRequest. The second also reads its token into `after`. */
bool pubsub_page_begin(struct rpc *c, struct pubsub_page *page) MUST_CHECK;
bool pubsub_page_begin_numbered(struct rpc *c, struct pubsub_page *page) MUST_CHECK;
/* True if the caller may see the resource, and Pub/Sub can name it. */
bool pubsub_page_shows(const struct pubsub_page *page, struct span scoped);
/* Counts an entry. False if the page is full. */
bool pubsub_page_add(struct pubsub_page *page, uint64_t number);
ProtobufCBinaryData pubsub_page_token(const struct pubsub_page *page);
