/* Whatever a file holds, each queue found in it has a name; and the reader of text passes only UTF-8. */
#include "cli/transfer/sqs_export.h"

#include "base/encoding.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct span text) {
    struct sqs_export e = {0};
    struct sqs_export_error error = {0};
    bool is_good = sqs_export_read(&e, text, &error);
    assert(is_good ? e.count > 0 || e.tree_count > 0 : strlen(error.text) > 0);
    for (size_t i = 0; i < e.count; i++)
        assert(e.queues[i].name.n > 0 && json_is(e.queues[i].attributes, JSON_OBJECT));
    sqs_export_release(&e);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct file_text file = encoding_read(span_of(data, size));
    assert(file.error != NULL ? file.line > 0 && file.line <= size : span_is_utf8(file.text));
    check(file.text);
    return 0;
}
