/* Creates librdkafka clients and describes their errors. Private to src/replica/kafka*.c. */
#pragma once

#include "replica/kafka.h"

#include <librdkafka/rdkafka.h>

enum kafka_role { KAFKA_PRODUCER, KAFKA_CONSUMER, KAFKA_ADMIN };

/* The caller must drain the client's main queue, which receives error events and the delivery
 * reports of refused records. Returns NULL and sets `error` on failure. */
rd_kafka_t *kafka_client_new(const struct kafka_place *place, enum kafka_role role,
                             char error[static KAFKA_TROUBLE]);
void kafka_client_free(rd_kafka_t *client);

/* Options for one admin request; the caller destroys them. */
rd_kafka_AdminOptions_t *kafka_admin_options(rd_kafka_t *client, int timeout_ms);

/* Classifies an error event and writes its message for the operator. */
enum kafka_error_kind kafka_describe_error(rd_kafka_t *client, rd_kafka_event_t *event,
                                           char ret_text[static KAFKA_TROUBLE]);
