/* The input is a mask, a newline and a payload. No path of the mask reaches a visible value afterwards, and
 * restoring an edit puts no hidden value where the mask would show it. The payload also serves as an error text and a filter. */
#include "model/content/mask_request.h"
#include "model/content/path.h"
#include "model/content/reader.h"
#include "model/content/restore.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_hidden(void *ctx, enum path_visit visit, const struct json *value) {
    (void)ctx;
    return visit != PATH_VISIT_MATCH || mask_is_placeholder(value);
}

/* Appends the payload as it is shown. True if the mask hid anything. */
static bool show(const struct mask *mask, struct span payload, struct buf *out) {
    struct message_reader r = {0};
    struct message_view m = {
        .payload = payload, .error = payload, .detail = payload, .key = payload};
    reader_open(&r, &m, mask);
    assert(span_is_utf8(m.error) || !span_is_utf8(payload));
    const struct layers *c = reader_content(&r);
    for (size_t p = 0; p < mask->payload.count; p++) {
        for (size_t i = 0; i < c->count; i++) {
            const bool is_safe =
                path_each(mask->payload.items[p], c->layers[i].root, is_hidden, NULL);
            assert(is_safe);
        }
    }
    reader_unwrap(&r, &m);
    buf_add_span(out, m.payload);
    const bool hid_only_error = mask->hides_errors && span_equal(m.payload, payload);
    const bool is_masked = m.is_masked && !hid_only_error;
    m = (struct message_view){.headers = payload};
    reader_open(&r, &m, mask);
    reader_release(&r);
    return is_masked;
}

static void check(const struct mask *mask, struct span payload) {
    struct buf shown = {.max = SIZE_MAX}, again = {.max = SIZE_MAX}, restored = {.max = SIZE_MAX};
    if (show(mask, payload, &shown)) {
        buf_add_span(&again, buf_span(&shown));
        buf_add_byte(&again, ' '); /* an edit */
        if (mask_restore(buf_span(&again), buf_span(&shown), payload, &restored)) {
            buf_clear(&again);
            if (show(mask, buf_span(&restored), &again))
                assert(span_equal(buf_span(&again), buf_span(&shown)));
        }
    }
    buf_clear(&again);
    (void)mask_filter(mask, payload, &again);
    buf_release(&shown);
    buf_release(&again);
    buf_release(&restored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    enum { INPUT_BYTES_MAX = 2048 };
    const uint8_t *newline = size > 0 && size <= INPUT_BYTES_MAX ? memchr(data, '\n', size) : NULL;
    if (newline == NULL)
        return 0;
    size_t n = (size_t)(newline - data);
    struct field_errors errors = {0};
    struct json *entries = json_parse(span_of(data, n), &(struct json_error){0});
    mask_check(entries, &errors);
    if (errors.count == 0) {
        struct mask mask = {0};
        mask_add(&mask, entries);
        check(&mask, span_of(newline + 1, size - n - 1));
        mask_release(&mask);
    }
    json_free(entries);
    return 0;
}
