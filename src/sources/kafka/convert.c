#include "sources/kafka/convert.h"

#include "base/number.h"
#include "model/metadata/value.h"

void kafka_converter_init(struct kafka_converter *converter) {
    /* The client's receive.message.max.bytes bounds both. */
    buf_init(&converter->headers, INT32_MAX);
    buf_init(&converter->header_list, INT32_MAX);
}

void kafka_converter_release(struct kafka_converter *converter) {
    buf_release(&converter->headers);
    buf_release(&converter->header_list);
}

struct kafka_record kafka_message_view(struct kafka_converter *converter,
                                       const rd_kafka_message_t *message) {
    rd_kafka_headers_t *headers = NULL;
    rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    size_t count = error ? 0 : rd_kafka_header_cnt(headers);
    struct kafka_header *views = (void *)buf_reserve(&converter->headers, count * sizeof *views);
    for (size_t i = 0; i < count; i++) {
        const char *name = NULL;
        const void *value = NULL;
        size_t size = 0;
        (void)rd_kafka_header_get_all(headers, i, &name, &value, &size);
        views[i] = (struct kafka_header){span_str(name), span_of(value, size)};
    }
    rd_kafka_timestamp_type_t type;
    int64_t timestamp = rd_kafka_message_timestamp(message, &type);
    return (struct kafka_record){
        .key = span_of(message->key, message->key_len),
        .value = span_of(message->payload, message->len),
        .headers = views,
        .header_count = count,
        .timestamp = timestamp,
        .has_append_time = type == RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME,
        .has_unreadable_headers = error && error != RD_KAFKA_RESP_ERR__NOENT,
    };
}

struct source_record kafka_record_convert(struct kafka_converter *converter,
                                          const struct kafka_record *record) {
    struct source_record out = {
        .key = record->key, .value = record->value, .origin = SOURCE_ORIGIN_UNKNOWN};
    if (record->has_unreadable_headers)
        out.origin.note = span_str("The headers of the record cannot be read.");
    buf_clear(&converter->header_list);
    for (size_t i = 0; i < record->header_count; i++) {
        struct span name = record->headers[i].name, value = record->headers[i].value;
        enum value_type type = value.p == NULL ? VALUE_NULL : VALUE_STRING;
        typed_header_encode(&(struct typed_header){name, {.type = type, .bytes = value}},
                            &converter->header_list);
    }
    if (record->header_count > 0)
        out.metadata.headers = buf_span(&converter->header_list);
    out.origin.is_incomplete = record->has_unreadable_headers;
    return out;
}

struct source_record kafka_message_convert(struct kafka_converter *converter,
                                           const rd_kafka_message_t *message) {
    struct kafka_record record = kafka_message_view(converter, message);
    struct source_record out = kafka_record_convert(converter, &record);
    out.origin.topic = span_str(rd_kafka_topic_name(message->rkt));
    out.origin.partition = message->partition;
    out.origin.offset = message->offset;
    out.origin.timestamp = record.timestamp;
    return out;
}

struct span kafka_sent_id(struct span topic, int64_t partition, int64_t offset,
                          char out[static SOURCE_TEXT_MAX]) {
    struct buf id = {.p = (uint8_t *)out, .cap = SOURCE_TEXT_MAX, .max = SOURCE_TEXT_MAX};
    if (topic.n > 0 && topic.n <= KAFKA_TOPIC_BYTES_MAX && partition >= 0 && offset >= 0) {
        buf_add_span(&id, topic);
        buf_add_byte(&id, '/');
        buf_add_i64(&id, partition);
        buf_add_byte(&id, '/');
        buf_add_i64(&id, offset);
    }
    out[id.n] = '\0';
    return buf_span(&id);
}

bool kafka_sent_id_parse(struct span id, struct span topic, int32_t *ret_partition,
                         int64_t *ret_offset) {
    if (id.n <= topic.n || !span_equal(span_of(id.p, topic.n), topic) || id.p[topic.n] != '/')
        return false;
    const uint8_t *start = id.p + topic.n + 1, *end = id.p + id.n,
                  *slash = memchr(start, '/', (size_t)(end - start));
    uint64_t partition, offset;
    if (slash == NULL ||
        !number_parse(span_of(start, (size_t)(slash - start)), INT32_MAX, &partition) ||
        !number_parse(span_of(slash + 1, (size_t)(end - slash - 1)), INT64_MAX - 1, &offset))
        return false;
    *ret_partition = (int32_t)partition;
    *ret_offset = (int64_t)offset;
    return true;
}
