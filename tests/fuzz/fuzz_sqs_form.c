/* Whatever a form says is one JSON object, or nothing. */
#include "protocols/sqs/form.h"

#include "base/json.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct buf out;
    struct json_error error;
    buf_init(&out, SIZE_MAX);
    if (form_to_json(span_of(data, size), &out)) {
        struct json *json = json_parse_foreign(buf_span(&out), &error);
        assert(json_is(json, JSON_OBJECT));
        json_free(json);
    }
    buf_release(&out);
    return 0;
}
