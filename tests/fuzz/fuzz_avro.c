/* The input is an Avro schema, a newline and data. The result is bounded, and is JSON or an error text. */
#include "base/json.h"
#include "model/schema/payload.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    if (newline == NULL)
        return 0;
    size_t n = (size_t)(newline - data);
    struct payload_decoder decoder = {0};
    struct decoded_payload p = {.format = PAYLOAD_AVRO,
                                .frame.data = span_of(newline + 1, size - n - 1)};
    payload_decode(&decoder, span_of(data, n), &p);
    assert(span_is_utf8(p.text) && p.text.n <= DECODE_JSON_BYTES_MAX + 6 * size + 1024);
    struct json_error ignored;
    struct json *root = json_parse(p.text, &ignored);
    assert(p.is_error == (root == NULL));
    json_free(root);
    payload_decoder_release(&decoder);
    return 0;
}
