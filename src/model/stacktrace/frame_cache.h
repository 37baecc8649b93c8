/* Remembers how the scanner has read the lines of recent frames, because the traces of a storm repeat them. A line is identified by
 * its language, length and 64-bit hash. A cache belongs to one thread. */
#pragma once

#include "model/stacktrace/trace.h"

/* `seed` must be unknown to clients, so that they cannot aim for collisions. Free the result with free(). */
struct frame_cache *frame_cache_new(uint64_t seed);

/* The rest is private to model/stacktrace. */

struct frame_line {
    struct span text; /* without indentation */
    uint64_t hash;
};

struct frame_line frame_line_of(const struct frame_cache *c, enum trace_language language,
                                struct span text, size_t indent);

/* Returns false if the line is not in the cache. The frame points into the line, and has no statement. */
bool frame_cache_get(const struct frame_cache *c, struct frame_line line, struct trace_frame *ret);
/* Replaces an arbitrary line. The texts of the frame, apart from its statement, must be parts of the line. */
void frame_cache_put(struct frame_cache *c, struct frame_line line, const struct trace_frame *f);
