/* 1. The offset moves only past records that are durable in Nixie, and whole.
 * 2. The request lists the offsets, so a repeated or outdated request never skips other records.
 * 3. A request that is repeated after a crash between storing and moving stores no duplicates. */
#include "sources/kafka/skip.h"

#include "base/hash.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/group.h"

#include <inttypes.h>
#include <stdio.h>

#define NAME_BYTES_MAX 255

struct request {
    char group[NAME_BYTES_MAX + 1], topic[NAME_BYTES_MAX + 1];
    int64_t partition, count;
    const struct json *offsets;
    bool is_dry_run;
    struct span error_class, error, detail;
};

static bool read_text(const struct json *v, struct span *ret_text) {
    if (!json_is(v, JSON_STRING))
        return false;
    *ret_text = json_string(v);
    return true;
}

static bool read_name(const struct json *v, char name[static NAME_BYTES_MAX + 1]) {
    struct span text;
    if (!read_text(v, &text) || text.n == 0 || text.n > NAME_BYTES_MAX)
        return false;
    memcpy(name, text.p, text.n);
    return strlen(name) == text.n;
}

static bool read_number(const struct json *v, int64_t min, int64_t max, int64_t *ret_value) {
    if (!json_is(v, JSON_INTEGER) || json_integer(v) < min || json_integer(v) > max)
        return false;
    *ret_value = json_integer(v);
    return true;
}

static bool read_member(struct request *r, struct span name, const struct json *v) {
    if (span_equal_str(name, "group"))
        return read_name(v, r->group);
    if (span_equal_str(name, "topic"))
        return read_name(v, r->topic);
    if (span_equal_str(name, "partition"))
        return read_number(v, 0, INT32_MAX, &r->partition);
    if (span_equal_str(name, "count"))
        return read_number(v, 1, KAFKA_RECORDS_MAX, &r->count);
    if (span_equal_str(name, "error_class"))
        return read_text(v, &r->error_class);
    if (span_equal_str(name, "error"))
        return read_text(v, &r->error);
    if (span_equal_str(name, "detail"))
        return read_text(v, &r->detail);
    if (span_equal_str(name, "dry_run") && json_is(v, JSON_BOOL)) {
        r->is_dry_run = json_bool(v);
        return true;
    }
    if (span_equal_str(name, "offsets") && json_is(v, JSON_ARRAY)) {
        r->offsets = v;
        return json_count(v) >= 1 && json_count(v) <= KAFKA_RECORDS_MAX;
    }
    return false;
}

static bool read_request(struct source_context *context, const struct json *body,
                         struct request *r) {
    *r = (struct request){.partition = -1,
                          .count = 1,
                          .error_class = span_str("Skipped"),
                          .error = span_str("skipped by an operator")};
    for (size_t i = 0; json_is(body, JSON_OBJECT) && i < json_count(body); i++) {
        struct span name = span_cut_utf8(json_name_at(body, i), NAME_BYTES_MAX);
        if (!read_member(r, name, json_member_at(body, i)))
            return source_fail(context, "unknown or invalid member: %.*s", (int)name.n, name.p);
    }
    if (r->group[0] == '\0' || r->topic[0] == '\0' || r->partition < 0)
        return source_fail(context, "group, topic and partition are required");
    if (r->offsets != NULL)
        r->count = (int64_t)json_count(r->offsets);
    else if (!r->is_dry_run)
        return source_fail(context, "offsets is required, except in a dry run");
    if (!source_names_match(context->config->allow, span_str(r->topic)))
        return source_fail(context, "the source does not allow the topic %s", r->topic);
    return true;
}

static bool check_offsets(struct source_context *context, const struct json *offsets,
                          const struct kafka_records *records) {
    if (records->count == 0)
        return source_fail(context, "the group has no records left in this partition");
    for (size_t i = 0; offsets != NULL && i < json_count(offsets); i++) {
        const struct json *offset = json_at(offsets, i);
        if (i == records->count || !json_is(offset, JSON_INTEGER) ||
            json_integer(offset) != records->items[i]->offset)
            return source_fail(
                context,
                "only the group's next records can be skipped, which start at offset %" PRId64,
                records->items[0]->offset);
    }
    return true;
}

static bool store(struct source_context *context, const struct request *r,
                  struct kafka_converter *converter, const struct kafka_records *records,
                  struct source_batch *batch) {
    for (size_t i = 0; i < records->count; i++) {
        struct kafka_record view = kafka_message_view(converter, records->items[i]);
        struct span mark = kafka_record_header(&view, SOURCE_REDRIVE_HEADER);
        struct source_record record = kafka_message_convert(converter, records->items[i]);
        /* The hash tells the record from one at the same offset of a recreated topic. */
        uint64_t hash = hash64(span_str(r->group),
                               hash64(record.value, hash64(record.key, (uint64_t)view.timestamp)));
        char identity[SOURCE_IDENTITY_MAX];
        (void)snprintf(identity, sizeof identity, "skip/%s/%" PRId64 "/%" PRId64 "/%" PRIx64,
                       r->topic, r->partition, record.origin.offset, hash);
        record.identity = span_str(identity);
        record.redrive_mark = mark;
        record.origin.consumer = span_str(r->group);
        record.is_dead = true;
        record.reason = REASON_MANUAL;
        record.error_class = r->error_class;
        record.error = r->error;
        record.detail = r->detail;
        if (record.origin.is_incomplete || !source_batch_add(batch, &record))
            return source_fail(context, "the record at offset %" PRId64 " cannot be stored whole",
                               record.origin.offset);
        if ((i + 1 == records->count || source_batch_is_full(batch)) && !source_batch_commit(batch))
            return false;
    }
    return true;
}

static bool skip(struct kafka_client *client, const struct request *r, struct source_batch *batch,
                 struct json_writer *reply) {
    struct kafka_position at = {r->topic, (int32_t)r->partition, RD_KAFKA_OFFSET_INVALID};
    struct kafka_records records;
    if (!kafka_group_offset(client, at, &at.offset))
        return false;
    if (at.offset < 0) /* Kafka would accept a commit for a misspelled group */
        return source_fail(client->context,
                           "the group %s has no committed offset for this partition", r->group);
    if (!kafka_records_read(client, at, (size_t)r->count, &records))
        return false;

    struct kafka_converter converter;
    kafka_converter_init(&converter);
    bool ok = check_offsets(client->context, r->offsets, &records);
    if (ok && !r->is_dry_run) {
        int64_t next = records.items[records.count - 1]->offset + 1;
        ok = kafka_group_move(client, at, at.offset) == KAFKA_MOVED &&
             store(client->context, r, &converter, &records, batch) &&
             kafka_group_move(client, at, next) == KAFKA_MOVED;
        at.offset = next;
    }
    if (ok) {
        kafka_position_write(at, r->group, reply);
        json_name(reply, "records");
        kafka_records_write(&records, reply);
    }
    kafka_converter_release(&converter);
    kafka_records_release(&records);
    return ok;
}

bool kafka_skip(struct source_context *context, const struct json *body, struct source_batch *batch,
                struct json_writer *reply) {
    struct request request;
    struct kafka_client client = {0};
    bool ok = read_request(context, body, &request) &&
              kafka_group_open(&client, context, request.group) &&
              skip(&client, &request, batch, reply);
    kafka_client_close(&client);
    return ok;
}
