/* Converts between AMQP 1.0 messages and the message model (src/protocols/README.md#conversion).
 *
 * The body becomes the payload, application properties become typed headers, and the group id becomes the
 * key. What the model cannot express is kept in the envelope's `native` part, so a message returns through
 * AMQP 1.0 with the same sections, values and types. Any thread; one converter per thread. */
#pragma once

#include "model/message.h"
#include "wire/amqp1/message.h"

/* Reusable memory. Results point into it or into the input, and are valid until its next use. */
struct amqp1_converter {
    struct buf payload, json, envelope;
    struct buf list, exact, properties, native, value;
};

void amqp1_converter_init(struct amqp1_converter *c);
/* Frees the memory; the converter stays usable. */
void amqp1_converter_release(struct amqp1_converter *c);

/* Sets everything that the message determines; the routing key is its subject. `ret_id` is its message id
 * as text, or empty. Returns NULL, or a static text that names the limit or rule that it breaks. */
const char *amqp1_to_model(struct amqp1_converter *c, const struct amqp1_message *m,
                           struct message_new *ret, struct span *ret_id) MUST_CHECK;

/* Computes a stored message's JSON headers and envelope after the entries of `changes`, a map, have replaced
 * or joined its application properties. Entries for which `is_skipped` is true are ignored. Errors as above. */
const char *amqp1_change_properties(struct amqp1_converter *c, const struct message_view *m,
                                    const struct amqp1_value *changes,
                                    bool (*is_skipped)(struct span name), struct span *ret_headers,
                                    struct span *ret_envelope) MUST_CHECK;

/* The annotations that a broker adds to a stored message. Zeroed, it adds nothing. */
struct amqp1_additions {
    uint32_t delivery_count;
    bool
        omits_void_expiry; /* leaves out `ttl` and `absolute-expiry-time` if they no longer apply */
    struct span delivery_annotations;      /* an encoded map */
    struct span annotations;               /* an encoded map */
    bool (*is_reserved)(struct span name); /* stored annotations to leave out; may be NULL */
    struct span application_properties;    /* an encoded map; replaces those of the same name */
    struct span message_id;                /* for a message without one */
};

/* Appends the sections of a message that was stored through any protocol. */
void amqp1_from_model(struct amqp1_converter *c, const struct message_view *m,
                      const struct amqp1_additions *additions, struct buf *out);

#define AMQP1_UUID_TEXT_BYTES 36
void amqp1_uuid_format(const uint8_t *uuid, char ret[static AMQP1_UUID_TEXT_BYTES]);
