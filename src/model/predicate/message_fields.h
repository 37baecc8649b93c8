/* A message as SQL filters and actions see it: typed headers and standard fields. Pure functions; any thread. */
#pragma once

#include "model/metadata/value.h"

/* The texts are in the order of a Service Bus correlation filter. */
enum message_field {
    FIELD_CORRELATION_ID,
    FIELD_MESSAGE_ID,
    FIELD_TO,
    FIELD_REPLY_TO,
    FIELD_LABEL,
    FIELD_SESSION_ID,
    FIELD_REPLY_TO_SESSION_ID,
    FIELD_CONTENT_TYPE,
    FIELD_TIME_TO_LIVE,
    FIELD_ENQUEUED_TIME,
    FIELD_SCHEDULED_TIME,
    FIELD_SIZE,
    FIELD_DELIVERY_COUNT,
    FIELD_PARTITION_KEY,
    FIELD_DEAD_LETTER_SOURCE,
    FIELD_COUNT
};
#define FIELD_TEXT_COUNT FIELD_TIME_TO_LIVE
#define FIELD_TEXT_BYTES_MAX 255

/* In `fields` and in all computed values, times and durations are milliseconds. */
struct message_fields {
    struct span headers; /* a header list */
    /* A header list with the values that `headers` cannot express: numbers that it holds as text, and milliseconds. */
    struct span operands;
    struct value fields[FIELD_COUNT];
    uint64_t seed; /* determines the results of newid() */
};

/* The field of that name in SQL, ignoring ASCII case; -1 if there is none. */
int message_field_parse(struct span name);
bool names_match(struct span a, struct span b); /* ignoring ASCII case */
/* Ignores ASCII case, but prefers an exact match. False if there is no such header. */
bool message_header_find(struct span headers, struct span name, struct typed_header *ret);
/* The same, with the value that rules compute with. */
bool message_property_find(const struct message_fields *m, struct span name,
                           struct typed_header *ret);
/* Appends the operands for the SQS attributes of type Number that `headers` holds as text. */
void message_add_sqs_numbers(struct span headers, struct buf *operands);
