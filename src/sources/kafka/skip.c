/* 1. The offset moves only past records that are durable in Nixie, and whole.
 * 2. The request lists the offsets, so a repeated or outdated request never skips other records.
 * 3. A request that is repeated after a crash between storing and moving stores no duplicates. */
#include "sources/kafka/skip.h"

#include "base/hash.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/group.h"
#include "sources/skip_request.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

static_assert(SKIP_RECORDS_MAX <= KAFKA_RECORDS_MAX, "a skip reads its records at once");

static bool check_offsets(struct source_context *context, const struct json *offsets,
                          const struct kafka_records *records) {
    if (records->count == 0)
        return source_fail(context, "the group has no records left in this partition");
    for (size_t i = 0; offsets != NULL && i < json_count(offsets); i++) {
        const struct json *offset = json_at(offsets, i);
        if (i == records->count || json_integer(offset) != records->items[i]->offset)
            return source_fail(
                context,
                "only the group's next records can be skipped, which start at offset %" PRId64,
                records->items[0]->offset);
    }
    return true;
}

static bool store(struct source_context *context, const struct skip_request *r,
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
        char sent_id[SOURCE_TEXT_MAX];
        record.sent_id =
            kafka_sent_id(record.origin.topic, r->partition, record.origin.offset, sent_id);
        record.origin.consumer = span_str(r->group);
        record.is_dead = true;
        record.has_dialect_applied = true; /* any failure headers describe an earlier failure */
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

static bool skip(struct kafka_client *client, const struct skip_request *r,
                 struct source_batch *batch, struct json_writer *reply) {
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

bool kafka_skip(struct source_context *context, const struct skip_request *request,
                struct source_batch *batch, struct json_writer *reply) {
    if (!source_names_match(context->config->allow, span_str(request->topic)))
        return source_fail(context, "the source does not allow the topic %s", request->topic);
    struct kafka_client client = {0};
    bool ok =
        kafka_group_open(&client, context, request->group) && skip(&client, request, batch, reply);
    kafka_client_close(&client);
    return ok;
}
