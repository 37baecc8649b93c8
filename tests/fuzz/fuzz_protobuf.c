/* The input is a Protobuf message, with or without Confluent's prefix. The result is bounded, and is JSON
 * or an error text. */
#include "base/json.h"
#include "model/schema/payload.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span none = {0};
    struct payload_decoder decoder = {0};
    struct decoded_payload p = {.format = PAYLOAD_PROTOBUF,
                                .frame = payload_frame_of(span_of(data, size), none)};
    payload_decode(&decoder, none, &p);
    struct json_error ignored;
    struct json *root = json_parse(p.text, &ignored);
    assert(p.is_error || (root != NULL && p.text.n <= 8 * size + 2));
    json_free(root);
    payload_decoder_release(&decoder);
    return 0;
}
