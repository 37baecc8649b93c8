/* Reads a text as it is, or else without a logger's wrapping. */
#include "model/stacktrace/frame_rules.h"
#include "model/stacktrace/killed.h"
#include "model/stacktrace/own_package.h"
#include "model/stacktrace/scan.h"
#include "model/stacktrace/unwrap.h"

/* Frames of Ruby and PHP are recognized even in a wrapped trace. */
static bool may_be_wrapped(const struct trace *t) {
    return t->count == 0 || t->chain[0].type.n == 0 || t->language == TRACE_RUBY ||
           t->language == TRACE_PHP || contains(t->text, "\033[");
}

bool trace_read_unwrapped(struct trace_scanner s, const struct json *rules, struct buf *storage,
                          struct trace *ret) {
    const bool is_trace = trace_read_chain(s, rules, ret);
    if (!may_be_wrapped(ret) || span_ends_with(s.rest, TRACE_KILLED_NOTE) ||
        !unwrap_log(s.rest, storage))
        return is_trace;
    s.rest = buf_span(storage);
    return trace_read_chain(s, rules, ret);
}

bool trace_parse_cached(struct span text, const struct json *rules, struct frame_cache *cache,
                        struct trace *ret) {
    const struct trace_scanner s = {.rest = text, .cache = cache};
    struct buf unwrapped = {.max = SIZE_MAX};
    if (trace_read_unwrapped(s, rules, &unwrapped, ret) && unwrapped.n > 0) {
        struct buf kept = {
            .p = ret->storage, .cap = sizeof ret->storage, .max = sizeof ret->storage};
        trace_shorten_plain(buf_span(&unwrapped), kept.max, &kept);
        (void)trace_read_chain((struct trace_scanner){.rest = buf_span(&kept)}, rules, ret);
    }
    if (ret->count == 0)
        ret->text = text; /* and not the unwrapped copy, which is released */
    buf_release(&unwrapped);
    return ret->count > 0;
}

bool trace_parse_with(struct span text, const struct json *rules, struct trace *ret) {
    return trace_parse_cached(text, rules, NULL, ret);
}

bool trace_parse(struct span text, struct trace *ret) {
    return trace_parse_with(text, NULL, ret);
}

void trace_each_block(const struct trace *t, const struct json *rules,
                      void (*visit)(void *ctx, const struct trace_block *block), void *ctx) {
    struct trace_scanner s = {.rest = t->text};
    struct trace_block block = {.text.p = t->text.p};
    for (struct trace_entry e; trace_scan(&s, &e);) {
        const bool is_frame = e.is_frame && e.annex.n == 0;
        enum trace_block_kind kind = TRACE_BLOCK_TEXT;
        if (is_frame && t->own_package.n > 0)
            e.frame.origin = own_package_origin(t->own_package, &e.frame);
        if (is_frame && frame_rules_origin(rules, &e.frame) == FRAME_APPLICATION)
            kind = TRACE_BLOCK_APPLICATION;
        else if (is_frame ||
                 (block.kind == TRACE_BLOCK_LIBRARY && span_starts_with(e.text, "... ")))
            kind = TRACE_BLOCK_LIBRARY;
        if (kind != block.kind && block.text.n > 0) {
            visit(ctx, &block);
            block = (struct trace_block){.text.p = e.raw.p};
        }
        block.kind = kind;
        block.text.n += e.raw.n;
        block.frames += is_frame;
    }
    visit(ctx, &block);
}
