#include "model/stacktrace/frame_cache.h"

#include "base/hash.h"
#include "base/mem.h"

enum { CACHED_FRAMES = 4096 };

/* A part of a line. */
struct part {
    uint16_t offset, bytes;
};

struct cached_frame {
    uint64_t hash;
    uint32_t line, column;
    struct part function, file, archive;
    uint16_t text_bytes; /* 0 if the entry is unused */
    uint8_t origin;
};

struct frame_cache {
    uint64_t seed;
    struct cached_frame frames[CACHED_FRAMES];
};

struct frame_cache *frame_cache_new(uint64_t seed) {
    struct frame_cache *c = mem_alloc(sizeof *c);
    c->seed = seed;
    return c;
}

struct frame_line frame_line_of(const struct frame_cache *c, enum trace_language language,
                                struct span text, size_t indent) {
    return (struct frame_line){text, hash64(text, c->seed + (indent << 8 | language))};
}

static struct part part_of(struct frame_line line, struct span s) {
    return s.n > 0 ? (struct part){(uint16_t)(s.p - line.text.p), (uint16_t)s.n} : (struct part){0};
}

static struct span span_in(struct frame_line line, struct part part) {
    return span_of(line.text.p + part.offset, part.bytes);
}

bool frame_cache_get(const struct frame_cache *c, struct frame_line line, struct trace_frame *ret) {
    const struct cached_frame *f = &c->frames[line.hash % CACHED_FRAMES];
    if (f->hash != line.hash || f->text_bytes != line.text.n)
        return false;
    *ret = (struct trace_frame){.function = span_in(line, f->function),
                                .file = span_in(line, f->file),
                                .archive = span_in(line, f->archive),
                                .line = f->line,
                                .column = f->column,
                                .origin = f->origin};
    return true;
}

void frame_cache_put(struct frame_cache *c, struct frame_line line, const struct trace_frame *f) {
    if (line.text.n > UINT16_MAX)
        return;
    c->frames[line.hash % CACHED_FRAMES] =
        (struct cached_frame){.hash = line.hash,
                              .line = f->line,
                              .column = f->column,
                              .function = part_of(line, f->function),
                              .file = part_of(line, f->file),
                              .archive = part_of(line, f->archive),
                              .text_bytes = (uint16_t)line.text.n,
                              .origin = (uint8_t)f->origin};
}
