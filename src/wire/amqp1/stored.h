/* How an AMQP 1.0 message is stored. Internal to the converter.
 *
 * The envelope's `native` part is one byte, an enum body_form, followed by sections: the header, both kinds of
 * annotations, properties and footer as they came, and those application properties whose type the model lacks.
 * With BODY_PARTS, a sequence section holds the length of each data section. */
#pragma once

#include "model/metadata/properties.h"
#include "wire/amqp1/convert.h"

/* Stored by number: append only. */
enum body_form {
    BODY_DATA, /* the payload is the one data section */
    BODY_NONE,
    BODY_STRING,  /* the payload is the content of a value section */
    BODY_BINARY,  /* the same */
    BODY_PARTS,   /* the payload joins several data sections */
    BODY_ENCODED, /* the payload is the encoded sections */
};

struct envelope;

struct amqp1_stored {
    struct properties
        properties; /* `headers` is complete, also if the message has only JSON headers */
    bool is_native;
    enum body_form form;
    struct amqp1_message sections;
};

/* Uses c->list. A malformed native part, which an import can bring, is ignored. */
void amqp1_stored_read(struct amqp1_converter *c, const struct message_view *m,
                       struct envelope *ret_envelope, struct amqp1_stored *ret);
