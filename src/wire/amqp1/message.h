/* The sections of an AMQP 1.0 message, read in place. Pure functions; any thread. */
#pragma once

#include "wire/amqp1/reader.h"

/* The positions of the fields in their sections. */
enum amqp1_header_field {
    AMQP1_DURABLE,
    AMQP1_PRIORITY,
    AMQP1_TTL,
    AMQP1_FIRST_ACQUIRER,
    AMQP1_DELIVERY_COUNT,
    AMQP1_HEADER_FIELDS
};

enum amqp1_property {
    AMQP1_MESSAGE_ID,
    AMQP1_USER_ID,
    AMQP1_TO,
    AMQP1_SUBJECT,
    AMQP1_REPLY_TO,
    AMQP1_CORRELATION_ID,
    AMQP1_CONTENT_TYPE,
    AMQP1_CONTENT_ENCODING,
    AMQP1_ABSOLUTE_EXPIRY_TIME,
    AMQP1_CREATION_TIME,
    AMQP1_GROUP_ID,
    AMQP1_GROUP_SEQUENCE,
    AMQP1_REPLY_TO_GROUP_ID,
    AMQP1_PROPERTY_FIELDS
};

/* A missing section is null. */
struct amqp1_message {
    struct amqp1_value header, properties; /* lists */
    struct amqp1_value delivery_annotations, annotations, application_properties, footer; /* maps */
    uint64_t body_kind; /* AMQP1_DATA, AMQP1_SEQUENCE or AMQP1_VALUE; 0: there is no body */
    uint32_t body_sections;
    struct amqp1_value body;  /* the content of the first body section */
    struct span encoded_body; /* all body sections */
};

/* Validates all sections. They may come in any order, but those of the body must be adjacent. */
bool amqp1_message_read(struct span encoded, struct amqp1_message *ret) MUST_CHECK;

/* Reads the first `count` items of a list; missing ones are null. */
void amqp1_list_fields(const struct amqp1_value *list, struct amqp1_value *ret, size_t count);
/* One of them. */
struct amqp1_value amqp1_list_field(const struct amqp1_value *list, size_t position);

/* Takes the content of the next section off an `encoded_body`. False at its end. */
bool amqp1_body_next(struct span *encoded_body, struct amqp1_value *ret);

/* The time for which the sender scheduled the message, or 0. */
int64_t amqp1_scheduled_time(const struct amqp1_message *m);
