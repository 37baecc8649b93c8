#include "sources/kafka/outgoing.h"

#include "model/metadata/value.h"
#include "sources/kafka/record.h"

#include <endian.h>

#define RECORD_OVERHEAD_BYTES 100 /* the batch header and the record's varints */
#define HEADER_OVERHEAD_BYTES 10
#define STACK_TRACE_HEADER "kafka_dlt-exception-stacktrace"

static void add(struct kafka_outgoing *out, struct span name, struct span value) {
    (void)rd_kafka_header_add(out->headers, (const char *)name.p, (ssize_t)name.n, value.p,
                              (ssize_t)value.n);
    out->bytes += name.n + value.n + HEADER_OVERHEAD_BYTES;
}

static void add_text(struct kafka_outgoing *out, const char *name, struct span text) {
    if (text.n > 0)
        add(out, span_str(name), text);
}

static void add_integer(struct kafka_outgoing *out, const char *name, int64_t value, size_t bytes) {
    uint64_t big_endian = htobe64((uint64_t)value);
    if (value >= 0)
        add(out, span_str(name),
            span_of((const uint8_t *)&big_endian + sizeof big_endian - bytes, bytes));
}

/* An edit can add values of any type. They are sent as JSON. */
static void add_typed(struct kafka_outgoing *out, const struct typed_header *header) {
    if (header->value.type == VALUE_NULL) {
        add(out, header->name, (struct span){0});
    } else if (header->value.type == VALUE_STRING || header->value.type == VALUE_BINARY) {
        add(out, header->name, header->value.bytes);
    } else {
        struct buf json;
        buf_init(&json, INT32_MAX);
        value_to_json(&header->value, &json);
        add(out, header->name, buf_span(&json));
        buf_release(&json);
    }
}

static void add_spring_headers(struct kafka_outgoing *out, const struct source_delivery *delivery,
                               size_t bytes_max) {
    const struct source_record *record = &delivery->record;
    add_text(out, "kafka_dlt-original-topic", record->origin.topic);
    add_integer(out, "kafka_dlt-original-partition", record->origin.partition, 4);
    add_integer(out, "kafka_dlt-original-offset", record->origin.offset, 8);
    add_integer(out, "kafka_dlt-original-timestamp", record->origin.timestamp, 8);
    add_text(out, "kafka_dlt-original-consumer-group", record->origin.consumer);
    add_integer(out, "kafka_deliveryAttempt", record->origin.attempts, 4);
    add_text(out, "kafka_dlt-exception-fqcn", record->error_class);
    add_text(out, "kafka_dlt-exception-cause-fqcn", record->error_class);
    add(out, span_str("kafka_dlt-exception-message"), record->error);
    size_t used = out->bytes + strlen(STACK_TRACE_HEADER KAFKA_WRITE_BACK_HEADER) +
                  delivery->mark.n + 2 * HEADER_OVERHEAD_BYTES;
    if (used < bytes_max)
        add_text(out, STACK_TRACE_HEADER, span_cut_utf8(record->detail, bytes_max - used));
}

static bool is_listed(struct span names, struct span name) {
    for (const uint8_t *end; names.n > 0 && (end = memchr(names.p, '\0', names.n)) != NULL;) {
        size_t n = (size_t)(end - names.p);
        if (span_equal(span_of(names.p, n), name))
            return true;
        names = span_of(end + 1, names.n - n - 1);
    }
    return false;
}

static bool is_stripped(const struct source_delivery *delivery,
                        const struct dialect_mapping *mapping, struct span name) {
    const struct source_origin *origin = &delivery->record.origin;
    bool is_prepared = !delivery->is_write_back && !origin->is_live;
    return span_equal_str(name, SOURCE_REDRIVE_HEADER) ||
           span_equal_str(name, KAFKA_WRITE_BACK_HEADER) || is_listed(origin->native, name) ||
           (!is_prepared &&
            dialect_is_failure_header(DIALECT_KAFKA, mapping, origin->dialect, name));
}

struct kafka_outgoing kafka_outgoing_build(const struct source_delivery *delivery,
                                           const struct dialect_mapping *mapping,
                                           size_t bytes_max) {
    const struct source_record *record = &delivery->record;
    struct kafka_outgoing out = {rd_kafka_headers_new(4),
                                 RECORD_OVERHEAD_BYTES + record->key.n + record->value.n};
    struct typed_header header;
    for (struct span rest = record->metadata.headers; typed_header_next(&rest, &header);)
        if (delivery->is_return || !is_stripped(delivery, mapping, header.name))
            add_typed(&out, &header);
    if (delivery->is_write_back)
        add_spring_headers(&out, delivery, bytes_max);
    if (!delivery->is_return)
        add(&out,
            span_str(delivery->is_write_back ? KAFKA_WRITE_BACK_HEADER : SOURCE_REDRIVE_HEADER),
            delivery->mark);
    return out;
}
