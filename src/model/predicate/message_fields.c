#include "model/predicate/message_fields.h"

#include "base/ascii.h"
#include "base/glob.h"

#include <stdlib.h>

static uint8_t lower(uint8_t c) {
    return is_upper(c) ? (uint8_t)(c - 'A' + 'a') : c;
}

bool names_match(struct span a, struct span b) {
    size_t same = 0;
    while (a.n == b.n && same < a.n && lower(a.p[same]) == lower(b.p[same]))
        same++;
    return a.n == b.n && same == a.n;
}

int message_field_parse(struct span name) {
    static const char *const names[FIELD_COUNT] = {
        [FIELD_CORRELATION_ID] = "CorrelationId",
        [FIELD_MESSAGE_ID] = "MessageId",
        [FIELD_TO] = "To",
        [FIELD_REPLY_TO] = "ReplyTo",
        [FIELD_LABEL] = "Label",
        [FIELD_SESSION_ID] = "SessionId",
        [FIELD_REPLY_TO_SESSION_ID] = "ReplyToSessionId",
        [FIELD_CONTENT_TYPE] = "ContentType",
        [FIELD_TIME_TO_LIVE] = "TimeToLive",
        [FIELD_ENQUEUED_TIME] = "EnqueuedTimeUtc",
        [FIELD_SCHEDULED_TIME] = "ScheduledEnqueueTimeUtc",
        [FIELD_SIZE] = "Size",
        [FIELD_DELIVERY_COUNT] = "DeliveryCount",
        [FIELD_PARTITION_KEY] = "PartitionKey",
        [FIELD_DEAD_LETTER_SOURCE] = "DeadLetterSource",
    };
    for (int i = 0; i < FIELD_COUNT; i++)
        if (names_match(name, span_str(names[i])))
            return i;
    return names_match(name, span_str("Subject")) ? FIELD_LABEL : -1;
}

bool message_header_find(struct span headers, struct span name, struct typed_header *ret) {
    bool is_found = false;
    for (struct typed_header h; typed_header_next(&headers, &h);) {
        bool is_exact = span_equal(h.name, name);
        if (is_exact || (!is_found && names_match(h.name, name))) {
            *ret = h;
            is_found = true;
        }
        if (is_exact)
            break;
    }
    return is_found;
}

static bool find_exact(struct span list, struct span name, struct value *ret) {
    for (struct typed_header h; typed_header_next(&list, &h);) {
        if (span_equal(h.name, name)) {
            *ret = h.value;
            return true;
        }
    }
    return false;
}

bool message_property_find(const struct message_fields *m, struct span name,
                           struct typed_header *ret) {
    if (!message_header_find(m->headers, name, ret))
        return false;
    if (!find_exact(m->operands, ret->name, &ret->value) && ret->value.type == VALUE_TIMESTAMP)
        ret->value.integer = (int64_t)((uint64_t)ret->value.integer * 1000);
    return true;
}

void message_add_sqs_numbers(struct span headers, struct buf *operands) {
    enum { TYPES_MAX = 10, TEXT_SIZE = 256 }; /* SQS allows ten attributes */
    struct value types, v;
    if (!find_exact(headers, span_str("AWS.DataTypes"), &types) || types.type != VALUE_TABLE)
        return;
    struct typed_header h;
    for (size_t i = 0; i < TYPES_MAX && typed_header_next(&types.bytes, &h); i++) {
        if (!glob_match(span_str("Number*"), h.value.bytes) || !find_exact(headers, h.name, &v) ||
            v.type != VALUE_STRING || v.bytes.n == 0 || v.bytes.n >= TEXT_SIZE)
            continue;
        char text[TEXT_SIZE] = {0}, *end;
        memcpy(text, v.bytes.p, v.bytes.n);
        h.value = (struct value){.type = VALUE_DOUBLE, .real = strtod(text, &end)};
        if (end == text + v.bytes.n)
            typed_header_encode(&h, operands);
    }
}
