#include "sources/sqs/message.h"

#include "base/glob.h"
#include "base/json_merge.h"
#include "model/arn.h"
#include "model/metadata/header_table.h"
#include "model/metadata/value.h"
#include "sources/sqs/members.h"
#include "wire/sqs/attributes.h"
#include "wire/sqs/md5.h"
#include "wire/sqs/text.h"

#define GROUP_HEADER "AWS.MessageGroupId"

/* -- reading --------------------------------------------------------------------------------- */

static bool read_attributes(const struct json *all, struct attributes *a) {
    if (json_count(all) == 0)
        return true;
    if (!json_is(all, JSON_OBJECT))
        return false;
    attributes_reserve(a, all);
    for (size_t i = 0; i < json_count(all); i++) {
        const struct json *v = json_member_at(all, i);
        struct span name = json_name_at(all, i), type = member_text(v, "DataType");
        bool is_binary = attribute_type_is(type, "Binary");
        struct span value = member_text(v, is_binary ? "BinaryValue" : "StringValue");
        if (name.n > ATTRIBUTE_NAME_BYTES_MAX || type.n == 0 || value.p == NULL ||
            (is_binary && !attributes_decode(a, value, &value)))
            return false;
        attributes_add(a, name, type, value);
    }
    attributes_sort(a);
    return true;
}

/* Adds the group to the JSON headers, which may be empty. */
static void add_group_header(struct buf *headers, struct span group) {
    json_reopen(headers);
    json_add_string(span_str(GROUP_HEADER), group, headers);
    buf_add_byte(headers, '}');
}

static bool read_metadata(struct sqs_message *m, const struct json *element,
                          struct span fair_group) {
    struct attributes a;
    attributes_init(&a);
    a.is_for_header_list = true;
    a.trace = member_text(json_get(element, "Attributes"), "AWSTraceHeader");
    bool ok = read_attributes(json_get(element, "MessageAttributes"), &a);
    if (ok) {
        attributes_put_headers(&a, &m->raw);
        attributes_put_envelope(&a, &m->envelope);
        m->record.metadata = metadata_unpack(buf_span(&m->envelope));
    }
    attributes_release(&a);
    if (fair_group.n > 0)
        add_group_header(&m->raw, fair_group);
    if (m->raw.n == 0)
        return ok;
    struct json_error error;
    m->headers = json_parse(buf_span(&m->raw), &error);
    if (m->headers == NULL) /* an attribute has a reserved name */
        return false;
    m->record.metadata.headers = header_list_from_json(buf_span(&m->raw), &m->table);
    return true;
}

static bool is_body_intact(const struct json *element) {
    struct span body = member_text(element, "Body"), expected = member_text(element, "MD5OfBody");
    char actual[MD5_TEXT];
    if (body.p == NULL)
        return false;
    md5_of(body, actual);
    return expected.n == 0 || span_equal_str(expected, actual);
}

static struct span attribute_text(const struct json *element, const char *name) {
    return member_text(json_get(json_get(element, "MessageAttributes"), name), "StringValue");
}

static void read_failure(struct sqs_message *m, const struct json *element) {
    struct source_record *r = &m->record;
    r->redrive_mark = attribute_text(element, SOURCE_REDRIVE_HEADER);
    r->sent_id = r->identity;
    struct span queue;
    if (queue_of_arn(member_text(json_get(element, "Attributes"), "DeadLetterQueueSourceArn"),
                     &queue)) {
        r->origin.topic = queue;
        r->origin.dialect = span_str("sqs");
        r->reason = REASON_DELIVERY_LIMIT;
    }
}

static void keep_unreadable(struct sqs_message *m, const struct json *element, const char *error) {
    struct source_record *r = &m->record;
    buf_clear(&m->raw);
    json_dump_exact(element, &m->raw);
    r->value = buf_span(&m->raw);
    r->is_dead = r->origin.is_incomplete = true;
    r->reason = REASON_PERMANENT;
    r->error_class = span_str("UnreadableRecord");
    r->error = span_str(error);
    r->origin.note = span_str("The payload is the message as ReceiveMessage returned it.");
}

void sqs_message_init(struct sqs_message *m, const struct json *element, const char *queue,
                      bool is_live) {
    const struct json *system = json_get(element, "Attributes");
    *m = (struct sqs_message){.record = {.key = member_text(system, "MessageGroupId"),
                                         .value = member_text(element, "Body"),
                                         .origin = SOURCE_ORIGIN_UNKNOWN,
                                         .is_dead = !is_live}};
    buf_init(&m->table, SIZE_MAX);
    buf_init(&m->envelope, SIZE_MAX);
    buf_init(&m->raw, SIZE_MAX);
    struct source_record *r = &m->record;
    if (member_text(element, "MessageId").n <= SOURCE_IDENTITY_MAX)
        r->identity = r->origin.message_id = member_text(element, "MessageId");
    r->origin.timestamp = sqs_number(system, "SentTimestamp");
    /* A key would hold up a group's other messages, but a standard queue does not order its groups. */
    struct span fair_group = {0};
    if (is_live && !sqs_name_is_fifo(span_str(queue))) {
        fair_group = r->key;
        r->key = (struct span){0};
    }
    bool has_metadata = read_metadata(m, element, fair_group);
    if (is_live) {
        r->origin.topic = span_str(queue);
    } else {
        r->origin.read_from = span_str(queue);
        r->died_after = r->origin.timestamp > 0 ? r->origin.timestamp : 0;
        read_failure(m, element);
    }
    r->origin.needs_target = r->origin.topic.n == 0;
    if (!has_metadata)
        keep_unreadable(m, element, "a message attribute cannot be stored as a header");
    else if (!is_body_intact(element))
        keep_unreadable(m, element, "the body is missing or does not match its MD5");
}

void sqs_message_release(struct sqs_message *m) {
    json_free(m->headers);
    buf_release(&m->table);
    buf_release(&m->envelope);
    buf_release(&m->raw);
}

/* -- writing --------------------------------------------------------------------------------- */

bool sqs_name_is_fifo(struct span queue) {
    return glob_match(span_str("*.fifo"), queue);
}

const char *sqs_message_refusal(const struct source_record *record) {
    if (record->value.n == 0)
        return "SQS does not accept an empty body";
    if (!text_is_plain(record->value) || !text_is_plain(record->key))
        return "the payload or key contains characters that SQS does not accept";
    return NULL;
}

static void put_attribute(struct json_writer *w, const struct attribute *a) {
    attribute_put_name(w, a->name);
    json_begin(w, '{');
    member_put_text(w, "DataType", a->type);
    if (attribute_type_is(a->type, "Binary")) {
        json_name(w, "BinaryValue");
        json_put_base64(w, a->value);
    } else {
        member_put_text(w, "StringValue", a->value);
    }
    json_end(w, '}');
}

static void put_attributes(struct json_writer *w, const struct attributes *a, bool is_return,
                           struct span mark) {
    size_t count = 0;
    json_name(w, "MessageAttributes");
    json_begin(w, '{');
    for (size_t i = 0; i < a->n; i++) {
        if (!is_return && span_equal_str(a->items[i].name, SOURCE_REDRIVE_HEADER))
            continue;
        put_attribute(w, &a->items[i]);
        count++;
    }
    if (!is_return && mark.n > 0 && count < ATTRIBUTES_MAX)
        put_attribute(
            w, &(struct attribute){span_str(SOURCE_REDRIVE_HEADER), span_str("String"), mark});
    json_end(w, '}');
    if (a->trace.n > 0) {
        json_name(w, "MessageSystemAttributes");
        json_begin(w, '{');
        put_attribute(
            w, &(struct attribute){span_str("AWSTraceHeader"), span_str("String"), a->trace});
        json_end(w, '}');
    }
}

const char *sqs_default_group(const struct source_config *config) {
    const char *group = source_option(config, "default-message-group");
    return group != NULL ? group : SOURCE_REDRIVE_HEADER;
}

struct span sqs_message_group(const struct source_record *record) {
    if (record->key.n > 0)
        return record->key;
    struct table_item item;
    for (struct span rest = record->metadata.headers; table_next(&rest, &item);) {
        if (item.letter != 'S' || !span_equal_str(item.key, GROUP_HEADER))
            continue;
        const struct span group = span_of(item.value.p + 4, item.value.n - 4);
        if (group.n > 0 && text_is_plain(group))
            return group;
    }
    return (struct span){0};
}

void sqs_message_write(const struct source_delivery *d, bool wants_mark, struct json_writer *w) {
    const struct source_record *r = &d->record;
    member_put_text(w, "MessageBody", r->value);
    const struct span group = sqs_message_group(r);
    if (group.n > 0)
        member_put_text(w, "MessageGroupId", group);
    /* With its first deduplication id, or with none, SQS would confirm the message and drop it. */
    if (sqs_name_is_fifo(d->topic))
        member_put_text(w, "MessageDeduplicationId", d->mark);

    struct buf headers, envelope;
    buf_init(&headers, SIZE_MAX);
    buf_init(&envelope, SIZE_MAX);
    headers_to_json(r->metadata.headers, NULL, &headers);
    metadata_pack(&r->metadata, 0, &envelope);
    struct json_error error;
    struct json *names = json_parse(span_str("[\"All\"]"), &error);
    struct attributes a;
    attributes_of_message(
        &(struct message_view){.headers = buf_span(&headers), .envelope = buf_span(&envelope)},
        names, &a);
    put_attributes(w, &a, d->is_return, wants_mark ? d->mark : (struct span){0});
    attributes_release(&a);
    json_free(names);
    buf_release(&envelope);
    buf_release(&headers);
}
