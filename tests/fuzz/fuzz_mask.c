/* The input is a mask, a newline and a payload. Masking is idempotent, and restoring an edit puts no
 * hidden value where the mask would show it. */
#include "model/mask.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct json *mask, struct span payload) {
    struct buf shown, again, restored;
    buf_init(&shown, SIZE_MAX);
    buf_init(&again, SIZE_MAX);
    buf_init(&restored, SIZE_MAX);
    if (mask_payload(mask, payload, &shown)) {
        if (mask_payload(mask, buf_span(&shown), &again))
            assert(span_equal(buf_span(&again), buf_span(&shown)));
        buf_add_byte(&again, ' '); /* an edit */
        if (mask_restore(buf_span(&again), buf_span(&shown), payload, &restored)) {
            buf_clear(&again);
            if (mask_payload(mask, buf_span(&restored), &again))
                assert(span_equal(buf_span(&again), buf_span(&shown)));
        }
    }
    (void)mask_headers(mask, payload, &shown);
    buf_release(&shown);
    buf_release(&again);
    buf_release(&restored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    enum { INPUT_BYTES_MAX = 2048 }; /* keeps the results below MASK_PAYLOAD_BYTES */
    const uint8_t *newline = size > 0 && size <= INPUT_BYTES_MAX ? memchr(data, '\n', size) : NULL;
    if (newline == NULL)
        return 0;
    size_t n = (size_t)(newline - data);
    struct json_error ignored;
    struct field_errors errors = {0};
    struct json *mask = json_parse(span_of(data, n), &ignored);
    mask_check(mask, &errors);
    if (errors.count == 0)
        check(mask, span_of(newline + 1, size - n - 1));
    json_free(mask);
    return 0;
}
