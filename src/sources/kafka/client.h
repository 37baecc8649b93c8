/* A librdkafka handle for a source, and its blocking requests. Functions that return false or NULL have called
 * source_fail(). One thread at a time. */
#pragma once

#include "sources/connector.h"

#include <librdkafka/rdkafka.h>

#define KAFKA_REQUEST_MS 15000

struct kafka_property {
    const char *name, *value; /* a NULL name ends a list */
};

/* Validates the URL and the TLS and SASL options, without I/O. */
bool kafka_source_check_connection(struct source_context *context);
bool kafka_source_uses_tls(const struct source_config *config);
/* A configuration with the source's brokers, TLS and SASL settings, followed by `properties` (may be NULL). */
rd_kafka_conf_t *kafka_source_conf(struct source_context *context,
                                   const struct kafka_property *properties);

/* The state that a source's clients share. The caller frees it. */
void *kafka_shared_new(void);

/* Must not move while it is open. */
struct kafka_client {
    struct source_context *context;
    rd_kafka_t *rk;
    char connection_error[SOURCE_TEXT_MAX]; /* the latest one */
    bool is_denied, is_down;
    unsigned consumed; /* since the broker threads were last woken */
};

/* Takes ownership of `conf`, and fails if it is NULL. */
bool kafka_client_open(struct kafka_client *client, struct source_context *context,
                       rd_kafka_type_t type, rd_kafka_conf_t *conf);
/* Discards unsent records, and has a time limit. Accepts a zeroed client. */
void kafka_client_close(struct kafka_client *client);
/* Reports "cannot ACTION: REASON", and returns false. */
bool kafka_client_fail(struct kafka_client *client, const char *action, rd_kafka_resp_err_t error);

/* Of one topic, or of all if `topic` is NULL. The caller destroys the result. */
const rd_kafka_metadata_t *kafka_client_metadata(struct kafka_client *client,
                                                 rd_kafka_topic_t *topic);
/* Of the topics for which the client has handles; there must be one. Unlike the list of all topics, this tells a
 * missing topic from a missing permission. */
const rd_kafka_metadata_t *kafka_client_open_topics(struct kafka_client *client);
/* Sets the offset of each partition to its RD_KAFKA_OFFSET_BEGINNING, its RD_KAFKA_OFFSET_END, the offset that
 * the client's group has committed (RD_KAFKA_OFFSET_STORED), or, if `which` is a time, the first offset at or after
 * it. The last two are negative if there is none. */
bool kafka_client_offsets(struct kafka_client *client, int64_t which,
                          rd_kafka_topic_partition_list_t *partitions);
/* Sets each offset to the committed one, if `resumes_group` and there is one, and otherwise to `start` (see above). A
 * partition without a record at or after a time starts at its end. */
bool kafka_client_start_offsets(struct kafka_client *client, bool resumes_group, int64_t start,
                                rd_kafka_topic_partition_list_t *partitions);
bool kafka_client_watermarks(struct kafka_client *client, const char *topic, int32_t partition,
                             int64_t *ret_low, int64_t *ret_high);
/* Waits for the result of an asynchronous request. The caller checks its error and destroys it. */
rd_kafka_event_t *kafka_client_await(struct kafka_client *client, rd_kafka_queue_t *queue,
                                     const char *action);

struct kafka_topic_settings {
    bool is_known; /* false without the DescribeConfigs permission; the others are then defaults */
    bool is_compacted;
    bool validates_acks; /* the broker appears to be Apache Kafka, or has its ACLs */
    size_t batch_bytes_max;
    int64_t retention_ms; /* -1: unlimited or unknown */
};

#define KAFKA_SETTINGS_TOPICS_MAX 128

/* Reads the settings of `count` distinct topics with one request. */
bool kafka_client_topic_settings(struct kafka_client *client, const char *const *topics,
                                 size_t count, struct kafka_topic_settings *ret_settings);

/* Takes the next record or error from a fetch queue, and keeps the queue filled. NULL only means a timeout. */
rd_kafka_message_t *kafka_client_consume(struct kafka_client *client, rd_kafka_queue_t *queue,
                                         int wait_ms);
/* True for the consumer errors that report a record batch which cannot be decoded. */
bool kafka_error_is_corruption(rd_kafka_resp_err_t error);
/* True if a topic does not exist, or not for this user. */
bool kafka_error_is_missing_topic(rd_kafka_resp_err_t error);
