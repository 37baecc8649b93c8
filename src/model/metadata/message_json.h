/* Reads the JSON form of a new message, which the HTTP API and an outbox table share. Pure functions; any thread. */
#pragma once

#include "model/fields.h"
#include "model/message.h"

/* -- payload and headers --------------------------------------------------------------------- */

/* What a message carries. The spans borrow from the JSON tree, and from a buffer that may move while
 * more is read into it: of those there are places first. */
struct content {
    struct span payload, headers, key, envelope;
    bool is_payload_null;
    size_t payload_at, headers_at, key_at, envelope_at; /* in the buffer, +1; 0: not there */
};

/* How large that buffer may be for a body of so many bytes. */
size_t content_bytes_max(size_t body_bytes_max);
/* Reads payload or payload_base64, one of them required, and headers; appends what is decoded to
 * `bytes`. Errors are added. */
void content_read(struct content *c, const struct fields *f, size_t headers_bytes_max,
                  struct buf *bytes);
/* Sets the spans, when `bytes` is complete. */
void content_place(struct content *c, const struct buf *bytes);
/* True when its payload is over the limit; then that is the only error. */
bool content_is_too_large(const struct content *c, const char *prefix, size_t payload_bytes_max,
                          struct field_errors *errors);

/* -- a new message --------------------------------------------------------------------------- */

struct message_json_options {
    bool is_for_topic;      /* it may have a routing key */
    bool accepts_document;  /* a payload that is an object or array becomes its JSON text */
    struct span header_key; /* of the header Idempotency-Key; p is NULL without that header */
};

/* Reads all members, and adds errors. The content of `m` is set by message_json_place, once `bytes` is complete. */
void message_json_read(struct message_new *m, struct content *c, const struct fields *f,
                       struct message_json_options options, struct buf *bytes);
void message_json_place(struct message_new *m, struct content *c, const struct buf *bytes);
