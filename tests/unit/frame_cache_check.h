/* Checks that a frame cache does not change how a trace is read. For the unit tests and the fuzzer. */
#pragma once

#include "model/stacktrace/frame_cache.h"

static inline bool frames_are_equal(const struct trace_frames *a, const struct trace_frames *b) {
    bool is_equal = a->count == b->count;
    for (size_t i = 0; is_equal && i < a->count; i++) {
        const struct trace_frame *x = &a->items[i], *y = &b->items[i];
        is_equal = span_equal(x->function, y->function) && span_equal(x->file, y->file) &&
                   span_equal(x->archive, y->archive) && span_equal(x->statement, y->statement) &&
                   x->line == y->line && x->column == y->column && x->origin == y->origin;
    }
    return is_equal;
}

static inline bool traces_are_equal(const struct trace *a, const struct trace *b) {
    bool is_equal = a->language == b->language && a->count == b->count &&
                    span_equal(a->text, b->text) && span_equal(a->own_package, b->own_package);
    for (size_t i = 0; is_equal && i < a->count; i++) {
        const struct trace_exception *x = &a->chain[i], *y = &b->chain[i];
        is_equal = span_equal(x->type, y->type) && span_equal(x->message, y->message) &&
                   frames_are_equal(&x->application, &y->application) &&
                   frames_are_equal(&x->other, &y->other) && frames_are_equal(&x->own, &y->own);
    }
    return is_equal;
}

/* Reads the text twice, with a cache that also has the frames of earlier calls. */
static inline bool reads_alike_with_cache(struct span text) {
    static struct frame_cache *cache;
    if (cache == NULL)
        cache = frame_cache_new(1);
    struct trace plain, cached;
    (void)trace_parse(text, &plain);
    for (int round = 0; round < 2; round++) {
        (void)trace_parse_cached(text, NULL, cache, &cached);
        if (!traces_are_equal(&plain, &cached))
            return false;
    }
    return true;
}
