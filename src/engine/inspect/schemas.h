/* The steps of decoding a payload (engine/schemas.h). */
#pragma once

#include "engine/sources.h"
#include "engine/store/context.h"

/* Lists the registry schemas that the items need and that are not stored. */
void schemas_prefetch(struct engine *e, struct span source, const struct source_intake *intake);
void decoding_free(struct decoding *d); /* accepts NULL */

/* How the message's source encodes payloads with its schema id. */
struct payload_codec {
    enum payload_format format;
    bool is_missing;
    struct span schema; /* or the reason why it is missing */
};

/* The two halves of engine_decode. The codec is valid until the next operation. The second half is a pure
 * function for any thread, and returns false if the payload is not encoded. */
struct payload_codec engine_codec(struct engine *e, const struct message_view *m);
bool message_decode(struct payload_decoder *decoder, const struct payload_codec *codec,
                    const struct message_view *m, struct decoded_payload *ret);
