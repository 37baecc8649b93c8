/* The input is an Avro schema, a newline and data. The result is bounded, and is JSON or an error text.
 * A decoded value can be encoded again, and keeps its bytes if it is unchanged. */
#include "base/json.h"
#include "model/schema/avro.h"
#include "model/schema/avro_encode.h"
#include "model/schema/encode.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_encoding(const struct decoded_payload *p, const struct json *value) {
    struct buf encoded = {.max = SIZE_MAX}, decoded = {.max = SIZE_MAX};
    struct violation violation;
    if (payload_encode(p, p->frame.data, p->text, &encoded, &violation))
        assert(span_equal(buf_span(&encoded), p->frame.data));
    else
        assert(p->text.n > DECODE_JSON_BYTES_MAX);
    buf_clear(&encoded);
    if (avro_from_json(p->avro, value, (struct avro_original){0}, &encoded, &violation)) {
        bool is_valid = avro_to_json(p->avro, buf_span(&encoded), &decoded);
        assert(is_valid || p->text.n > DECODE_PAYLOAD_BYTES_MAX);
    }
    buf_release(&decoded);
    buf_release(&encoded);
}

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
    if (root != NULL)
        check_encoding(&p, root);
    json_free(root);
    payload_decoder_release(&decoder);
    return 0;
}
