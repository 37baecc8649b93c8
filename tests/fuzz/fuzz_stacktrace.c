/* Any bytes as a stack trace. A shortened one fits its limit, and stays UTF-8. */
#include "unit/frame_cache_check.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void add_block(void *text, const struct trace_block *block) {
    buf_add_span(text, block->text);
}

static void check_blocks(const struct trace *t, bool is_utf8) {
    struct buf text = {.max = SIZE_MAX};
    trace_each_block(t, NULL, add_block, &text);
    assert(span_equal(buf_span(&text), t->text) && (!is_utf8 || span_is_utf8(t->text)));
    buf_release(&text);
}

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
    if (is_trace)
        check_blocks(&t, is_utf8);
    assert(reads_alike_with_cache(text));
    const struct trace_frame *f = trace_culprit(&t);
    assert(f == NULL || !is_utf8 || (span_is_utf8(f->function) && span_is_utf8(f->file)));
    (void)trace_parse_dotnet_headings(text, &t);
    struct buf storage = {.max = 1024};
    const struct span shortened = trace_fit(text, 1024, &storage);
    assert(shortened.n <= 1024 && (!is_utf8 || span_is_utf8(shortened)));
    buf_release(&storage);
    return 0;
}
