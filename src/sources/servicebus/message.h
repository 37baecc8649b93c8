/* Converts between Service Bus messages and source records. Any thread; one converter per thread. */
#pragma once

#include "sources/servicebus/entities.h"
#include "wire/amqp1/convert.h"

/* Application properties of a redriven message, beside SOURCE_REDRIVE_HEADER. */
#define BUS_ORIGINAL_ID_PROPERTY "nixie-original-message-id"
#define BUS_SUBSCRIPTION_PROPERTY "nixie-subscription"

struct bus_converter {
    struct amqp1_converter amqp;
    struct buf sections, header_text;
    struct json *headers;
    char identity[SOURCE_IDENTITY_MAX];
};

void bus_converter_init(struct bus_converter *c);
void bus_converter_release(struct bus_converter *c);

/* The record points into the arguments, and is valid until the converter's next use. A message that cannot
 * be converted becomes an incomplete dead letter. */
struct source_record bus_record_read(struct bus_converter *c, const struct bus_entity *from,
                                     struct span encoded);

bool bus_keeps_message_id(const struct source_config *config);
/* Appends the message without the broker's state and the traces of its death. False if the stored letter
 * does not encode to a valid message. */
bool bus_delivery_write(struct bus_converter *c, const struct source_delivery *d, bool keeps_id,
                        struct buf *out) MUST_CHECK;
