/* Sending to queues and topics. Loop thread. */
#pragma once

#include "protocols/servicebus/link.h"

#define SB_BATCH_MESSAGES_MAX (16 * LIMIT_BATCH)

extern const struct sb_link_type sb_sender;

/* Converted messages that own their bytes. Zeroed, it is empty. */
struct sb_batch {
    struct message_new *messages;
    char **memory; /* of each message */
    size_t count, cap;
};

/* Converts one encoded message for the entity, with its schedule and duplicate key. */
bool sb_batch_add(struct servicebus *sb, const struct sb_entity *to, struct sb_batch *b,
                  struct span encoded, struct sb_error *error) MUST_CHECK;
/* The same for every message of a transfer, which may be a batch. */
bool sb_batch_add_delivery(struct servicebus *sb, const struct sb_entity *to, struct sb_batch *b,
                           const struct amqp1_delivery *d, struct sb_error *error) MUST_CHECK;
void sb_batch_release(struct sb_batch *b);

/* The engine's request for 1 to LIMIT_BATCH messages. */
struct publish sb_publish_of(const struct sb_link *l, const struct message_new *messages,
                             size_t count);
/* Calls engine_publish, but never creates a queue. */
bool sb_publish(const struct sb_link *l, const struct message_new *messages, size_t count,
                struct enqueued *ret, struct sb_error *error) MUST_CHECK;
