/* A Kafka record, independent of the client library. Any thread. */
#pragma once

#include "base/bytes.h"

#define KAFKA_TOPIC_BYTES_MAX 249

/* In keys and values, p == NULL is Kafka's null, which differs from empty. */
struct kafka_header {
    struct span name, value;
};

struct kafka_record {
    struct span key, value;
    const struct kafka_header *headers; /* in order; names may repeat */
    size_t header_count;
    int64_t timestamp; /* -1 if absent */
    bool has_unreadable_headers;
};

/* The value of the last header with this name; null if there is none. */
static inline struct span kafka_record_header(const struct kafka_record *record, const char *name) {
    struct span wanted = span_str(name);
    for (size_t i = record->header_count; i-- > 0;)
        if (span_equal(record->headers[i].name, wanted))
            return record->headers[i].value;
    return (struct span){0};
}
