#include "model/predicate/message_fields.h"

#include "model/ascii.h"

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
