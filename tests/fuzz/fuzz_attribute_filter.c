/* The input is an attribute filter, optionally followed by a newline and JSON headers. A filter and its
 * negation never agree. */
#include "model/predicate/attribute_filter.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_negation(struct span filter, const struct predicate_input *input, bool matches) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_str(&text, "-(");
    buf_add_span(&text, filter);
    buf_add_byte(&text, ')');
    struct predicate_error error;
    struct predicate *p = attribute_filter_parse(buf_span(&text), &error);
    assert(p != NULL ? predicate_matches(p, input) != matches
                     : text.n > ATTRIBUTE_FILTER_BYTES_MAX);
    predicate_free(p);
    buf_release(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    struct span filter = span_of(data, newline != NULL ? (size_t)(newline - data) : size);
    struct predicate_error error;
    struct predicate *p = attribute_filter_parse(filter, &error);
    if (p == NULL) {
        assert(error.at <= filter.n && error.text != NULL);
        return 0;
    }
    struct json_error ignored;
    struct json *headers =
        newline != NULL ? json_parse(span_of(newline + 1, size - filter.n - 1), &ignored) : NULL;
    const struct predicate_input input = {.headers = headers};
    check_negation(filter, &input, predicate_matches(p, &input));
    json_free(headers);
    predicate_free(p);
    return 0;
}
