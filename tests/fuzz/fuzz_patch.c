/* The input is a patch, a newline and a payload. The result is JSON if the payload was, and carrying it over
 * to the payload as an edited text gives the same value. */
#include "base/json_edit.h"
#include "model/content/restore.h"
#include "model/fields.h"
#include "model/triage.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct json *parse(struct span text) {
    return json_parse_foreign(text, &(struct json_error){0});
}

static void check_result(struct span before, struct span after) {
    struct json *old = parse(before), *edited = parse(after);
    struct buf merged = {.max = SIZE_MAX};
    assert(old == NULL || edited != NULL);
    if (old != NULL && restore_json(edited, before, before, &merged)) {
        struct json *root = parse(buf_span(&merged));
        assert(root != NULL && json_is_identical(root, edited));
        json_free(root);
    }
    buf_release(&merged);
    json_free(edited);
    json_free(old);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    enum { INPUT_BYTES_MAX = 2048, OUTPUT_BYTES_MAX = 64 * 1024 };
    const uint8_t *newline = size > 0 && size <= INPUT_BYTES_MAX ? memchr(data, '\n', size) : NULL;
    if (newline == NULL)
        return 0;
    const struct span patch = span_of(data, (size_t)(newline - data));
    const struct span payload = span_of(newline + 1, size - patch.n - 1);
    struct field_errors errors = {0};
    struct json *changes = parse(patch);
    patch_check(changes, "patch", &errors);
    json_free(changes);
    struct buf headers = {.max = OUTPUT_BYTES_MAX}, patched = {.max = OUTPUT_BYTES_MAX};
    const char *error;
    if (errors.count == 0 && patch_apply(patch, span_str("{\"a\":{\"b\":[1]}}"), payload, &headers,
                                         &patched, &error) == OK)
        check_result(payload, buf_span(&patched));
    buf_release(&headers);
    buf_release(&patched);
    return 0;
}
