/* Converts between a stored message and the management API's JSON form. Pure functions; any thread. */
#pragma once

#include "model/fields.h"
#include "model/metadata/envelope.h"

struct published_message {
    struct message_new message;
    struct envelope envelope;
    struct span user_id; /* p is NULL if not set */
    struct buf payload, properties, headers, packed;
};

/* Reads the body of a publish request, from which the result borrows. It is only valid if no error is added. */
struct published_message *published_message_read(const struct fields *body, struct span exchange);
void published_message_free(struct published_message *p);

/* Writes the members exchange, routing_key and properties. */
void write_message_properties(struct json_writer *w, const struct message_view *m);
