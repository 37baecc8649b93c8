/* Converts librdkafka's messages to records, and records to the runner's form. One thread per converter. */
#pragma once

#include "sources/connector.h"
#include "sources/kafka/record.h"

#include <librdkafka/rdkafka.h>

/* Holds the results, which are valid until the same function is called again or the message is destroyed. */
struct kafka_converter {
    struct buf headers; /* struct kafka_header[] */
    struct buf header_list;
};

void kafka_converter_init(struct kafka_converter *converter);
void kafka_converter_release(struct kafka_converter *converter);

struct kafka_record kafka_message_view(struct kafka_converter *converter,
                                       const rd_kafka_message_t *message);
/* Sets the key, the value and the headers. If the headers are unreadable, the result is marked incomplete. */
struct source_record kafka_record_convert(struct kafka_converter *converter,
                                          const struct kafka_record *record);
/* Both of the above, with the message's own position and timestamp as the origin. */
struct source_record kafka_message_convert(struct kafka_converter *converter,
                                           const rd_kafka_message_t *message);

/* Identifies a record as TOPIC/PARTITION/OFFSET. The result is empty if a part is unknown or invalid. */
struct span kafka_sent_id(struct span topic, int64_t partition, int64_t offset,
                          char out[static SOURCE_TEXT_MAX]);
/* False if `id` is not a result of kafka_sent_id() for this topic. */
bool kafka_sent_id_parse(struct span id, struct span topic, int32_t *ret_partition,
                         int64_t *ret_offset);
