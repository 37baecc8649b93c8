/* The one view of a message for people and filters (docs/guides/payloads.md): decoded, unwrapped and masked.
 * Parsing happens on first use. A reader belongs to one thread and needs no engine. */
#pragma once

#include "model/content/content.h"
#include "model/content/mask.h"
#include "model/content/quotes.h"
#include "model/message.h"
#include "model/schema/payload.h"

/* Starts as zeros. Everything that it returns or sets is valid until the next reader_open. */
struct message_reader {
    struct span source;    /* the first layer: the payload, or its value if a schema decoded it */
    struct layers content; /* not opened yet if its count is 0 */
    struct span header_text;
    struct json *headers;
    struct quotes quotes;
    struct buf stored_headers, masked_headers;
    struct payload_decoder decoder;
    struct decoded_payload unwrapped;
    struct buf scratch[3]; /* for text search */
};

/* Begins to read `m`, and applies the mask to it. Set m->decoded first if the payload has a schema. */
void reader_open(struct message_reader *r, struct message_view *m, const struct mask *mask);
/* Optional: frees the memory of a large message now, instead of at the next reader_open. */
void reader_close(struct message_reader *r);
void reader_release(struct message_reader *r);

const struct layers *reader_content(struct message_reader *r);
const struct json *reader_headers(struct message_reader *r); /* NULL if there are none */
/* For display: sets m->decoded to the innermost value if the payload has wrappers. */
void reader_unwrap(struct message_reader *r, struct message_view *m);
