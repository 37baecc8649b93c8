/* Compares a parsed trace with a description. */
#pragma once

#include "check.h"
#include "frame_cache_check.h"

/* "Type: message [application frames]" for each exception, from the root cause outwards. */
static inline void describe(struct span text, struct buf *out) {
    CHECK(reads_alike_with_cache(text));
    struct trace t;
    if (!trace_parse(text, &t))
        return;
    for (const struct trace_exception *x = t.chain; x < t.chain + t.count; x++) {
        buf_add_str(out, x > t.chain ? " < " : "");
        buf_add_span(out, x->type);
        buf_add_str(out, ": ");
        buf_add_span(out, x->message);
        buf_add_str(out, " [");
        for (size_t i = 0; i < x->application.count; i++) {
            const struct trace_frame *f = &x->application.items[i];
            buf_add_str(out, i > 0 ? " " : "");
            buf_add_span(out, f->function.n > 0 ? f->function : f->file);
            buf_printf(out, ":%u", f->line);
        }
        buf_add_str(out, "]");
    }
}

static inline bool reads_as(const char *text, const char *expected) {
    struct buf out = {.max = SIZE_MAX};
    describe(span_str(text), &out);
    const bool is_equal = span_equal_str(buf_span(&out), expected);
    if (!is_equal)
        printf("# got %.*s\n", (int)out.n, (const char *)out.p);
    buf_release(&out);
    return is_equal;
}
