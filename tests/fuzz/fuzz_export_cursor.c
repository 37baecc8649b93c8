/* An accepted export cursor encodes to the same bytes and yields a manifest that is valid JSON. */
#include "api/dead_letters/export_cursor.h"
#include "base/json.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct export_cursor c;
    if (!export_cursor_parse(span_of(data, size), &c))
        return 0;
    struct buf out;
    buf_init(&out, SIZE_MAX);
    uint8_t bytes[EXPORT_CURSOR_BYTES];
    export_cursor_put(bytes, &c);
    enum err err = base64_decode(span_of(data, size), &out);
    assert(err == OK && span_equal(buf_span(&out), span_of(bytes, sizeof bytes)));

    const struct manifest m = {
        .queue = "q", .count = c.count, .fence = c.seq_max, .exported_at = c.started_at};
    buf_clear(&out);
    manifest_write(&m, &c.sum, &out);
    struct json_error error;
    struct json *manifest = json_parse(buf_span(&out), &error);
    assert(manifest);
    json_free(manifest);
    buf_release(&out);
    return 0;
}
