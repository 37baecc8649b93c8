/* Reads all partitions of a source's dead-letter topics, or of its live topics. It commits offsets for a consumer
 * group without joining it (src/sources/README.md#kafka-positions). Functions that return false or NULL have called
 * source_fail(). One thread at a time. */
#pragma once

#include "sources/kafka/client.h"
#include "sources/kafka/options.h"

struct kafka_subscription;

struct kafka_subscription *kafka_subscription_open(struct source_context *context,
                                                   enum kafka_topic_use use,
                                                   const struct source_position *positions,
                                                   size_t count);
void kafka_subscription_close(struct kafka_subscription *s); /* accepts NULL */

/* Discovers partitions and commits offsets when that is due. Call it regularly, also while not reading. */
bool kafka_subscription_maintain(struct kafka_subscription *s);
/* Waits for the next record. The caller destroys the message, which is NULL after a timeout. A message with `err`
 * represents an unreadable record. */
bool kafka_subscription_next(struct kafka_subscription *s, int wait_ms,
                             rd_kafka_message_t **ret_message);
/* Call after adding the latest message to the batch. */
void kafka_subscription_checkpoint(const rd_kafka_message_t *message, struct source_batch *batch);
/* Adds the changed positions to the batch and to its receipt. */
void kafka_subscription_save(struct kafka_subscription *s, struct source_batch *batch);
/* Allows the positions in a durable batch's receipt to be committed. */
void kafka_subscription_acknowledge(struct kafka_subscription *s, struct span receipt);
/* Adds to `progress`. */
void kafka_subscription_progress(struct kafka_subscription *s, struct source_progress *progress);
/* Adds the topics that exist. */
void kafka_subscription_list_topics(const struct kafka_subscription *s, struct source_queues *list);
