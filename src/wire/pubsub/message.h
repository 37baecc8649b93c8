/* Converts between Pub/Sub messages and the message model: data is the payload, attributes are string
 * headers, and the ordering key is the key. Pure functions; any thread. */
#pragma once

#include "model/message.h"
#include "wire/pubsub/types.h"

/* Google's limits. */
#define PUBSUB_REQUEST_BYTES_MAX 10000000
#define PUBSUB_ATTRIBUTES_MAX 100
#define PUBSUB_ATTRIBUTE_KEY_MAX 256
#define PUBSUB_ATTRIBUTE_VALUE_MAX 1024
#define PUBSUB_ORDERING_KEY_MAX 1024

/* -- publishing ------------------------------------------------------------------------------ */

/* Returns NULL if the message may be published, else a static description of the error. */
const char *pubsub_message_check(const Ps__PubsubMessage *m) MUST_CHECK;
/* Converts `count` valid messages. The results borrow from `messages`, and from the empty `storage`. */
void pubsub_messages_to_model(Ps__PubsubMessage *const *messages, size_t count, struct buf *storage,
                              struct message_new *ret);

/* -- delivery -------------------------------------------------------------------------------- */

/* It owns all its memory, and must not be moved. */
struct pubsub_message {
    Ps__PubsubMessage wire;
    int32_t delivery_attempt; /* to be sent only if the subscription has a dead-letter policy */
    /* private */
    Ps__Timestamp publish_time;
    Ps__Entry *entries;
    struct json *headers;
    struct buf bytes;
};

/* A dead letter that moved to this queue gets the attributes CloudPubSubDeadLetterSource*, an id of its
 * own and its time of death as the publish time. `root` is the project that stands for the vhost "/". */
void pubsub_message_init(struct pubsub_message *m, const struct message_view *view,
                         struct span root);
void pubsub_message_release(struct pubsub_message *m);
