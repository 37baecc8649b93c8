/* Any bytes as a stack trace. A shortened one fits its limit, and stays UTF-8. */
#include "model/stacktrace/trace.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct span text = span_of(data, size);
    const bool is_utf8 = span_is_utf8(text);
    struct trace t;
    const bool is_trace = trace_parse(text, &t);
    assert(is_trace == (t.count > 0) && t.count <= TRACE_CHAIN_MAX);
    for (const struct trace_exception *x = t.chain; x < t.chain + t.count; x++) {
        const bool is_valid = span_is_utf8(x->type) && span_is_utf8(x->message);
        assert(is_valid || !is_utf8);
        assert(x->application.count <= TRACE_FRAMES_MAX && x->other.count <= TRACE_FRAMES_MAX);
    }
    struct buf storage = {.max = 1024};
    const struct span shortened = trace_fit(text, 1024, &storage);
    assert(shortened.n <= 1024 && (!is_utf8 || span_is_utf8(shortened)));
    buf_release(&storage);
    return 0;
}
