/* Reads the headers that Kafka frameworks add to a dead letter. The headers are untrusted. The functions allocate
 * nothing and take linear time. Any thread. */
#pragma once

#include "sources/kafka/record.h"

/* Marks a dead letter that Nixie wrote to a dead-letter topic. */
#define KAFKA_WRITE_BACK_HEADER "nixie-dead-letter"

enum kafka_field {
    KAFKA_FIELD_TOPIC,
    KAFKA_FIELD_PARTITION,
    KAFKA_FIELD_OFFSET,
    KAFKA_FIELD_TIMESTAMP,
    KAFKA_FIELD_CONSUMER,
    KAFKA_FIELD_ATTEMPTS,
    KAFKA_FIELD_ERROR_CLASS,
    KAFKA_FIELD_ERROR_MESSAGE,
    KAFKA_FIELD_STACK_TRACE,
    KAFKA_FIELD_COUNT,
};

/* The header names of a custom dialect; empty if not mapped. */
struct kafka_mapping {
    struct span headers[KAFKA_FIELD_COUNT];
};

enum kafka_dialect {
    KAFKA_DIALECT_UNKNOWN,
    KAFKA_DIALECT_CUSTOM,
    KAFKA_DIALECT_SPRING,
    KAFKA_DIALECT_SPRING_RETRY,
    KAFKA_DIALECT_CLOUD_STREAM,
    KAFKA_DIALECT_CONNECT,
    KAFKA_DIALECT_STREAMS,
    KAFKA_DIALECT_SMALLRYE,
    KAFKA_DIALECT_SHARE_GROUP,
};

const char *kafka_dialect_name(enum kafka_dialect dialect); /* NULL if unknown */
enum kafka_dialect kafka_dialect_parse(struct span name);

/* The newest failure of a record. Spans point into its headers and may be invalid UTF-8. Unknown values are empty
 * or -1. */
struct kafka_failure {
    enum kafka_dialect dialect;
    struct span topic; /* a valid topic name */
    int32_t partition;
    int64_t offset, timestamp; /* of the original record */
    struct span consumer;
    int32_t attempts;
    struct span error_class, error_message; /* without framework wrappers */
    struct span root_class;                 /* the innermost cause in the stack trace */
    struct span stack_trace;                /* from error_class on */
};

void kafka_failure_parse(const struct kafka_record *record, const struct kafka_mapping *mapping,
                         struct kafka_failure *ret_failure);

/* True if a redrive must remove the header from a dead letter of this dialect. */
bool kafka_header_is_stripped(struct span name, enum kafka_dialect dialect,
                              const struct kafka_mapping *mapping);

bool kafka_topic_name_is_valid(struct span name);
/* True for Spring's TOPIC-retry and TOPIC-retry-N, whose records are still being processed. */
bool kafka_topic_is_retry(struct span name);
