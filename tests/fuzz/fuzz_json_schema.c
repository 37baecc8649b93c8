/* The input is a JSON Schema, a newline and a value. Validation ends, and an error is a valid text. */
#include "model/schema/json_schema.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const uint8_t *newline = size > 0 ? memchr(data, '\n', size) : NULL;
    if (newline == NULL)
        return 0;
    size_t n = (size_t)(newline - data);
    struct json *value = json_parse(span_of(newline + 1, size - n - 1), &(struct json_error){0});
    struct violation v;
    if (value != NULL && !json_schema_validate(span_of(data, n), value, &v))
        assert(span_is_utf8(span_str(v.path)) && span_is_utf8(span_str(v.reason)));
    json_free(value);
    return 0;
}
