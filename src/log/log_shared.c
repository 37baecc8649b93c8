/* A log that others keep, too: pieces of it go out as they are written, and those of another server come in. */
#include "log/log_int.h"

#include "base/le.h"

/* -- out ------------------------------------------------------------------------------------- */

/* The next piece at p, of at most LOG_PIECE_BYTES unless a frame's head alone is more: how long, and the
 * flags. */
static size_t piece_at(const uint8_t *p, size_t n, size_t head, unsigned *ret_flags) {
    size_t end = head;
    uint32_t kind = 0;
    while (end < n && kind != FRAME_END) {
        size_t frame = FRAME_HEADER_BYTES + (size_t)le_get32(p + end + 4);
        if (end + frame > LOG_PIECE_BYTES)
            break;
        kind = le_get32(p + end);
        end += frame;
    }
    *ret_flags = kind == FRAME_END ? LOG_PIECE_ENDS_SEGMENT : 0;
    return end;
}

static void copy_large(const struct log_copier *copier, uint64_t position, const uint8_t *p,
                       size_t n) {
    for (size_t at = 0, part; at < n; at += part) {
        part = n - at < LOG_PIECE_BYTES ? n - at : LOG_PIECE_BYTES;
        copier->piece(copier->ctx, position + at, span_of(p + at, part),
                      at + part == n ? LOG_PIECE_WHOLE : 0);
    }
}

void log_pieces(const struct log_copier *copier, uint64_t position, struct span bytes,
                uint64_t segment_bytes) {
    size_t head = position % segment_bytes == 0 ? SEGMENT_HEADER_BYTES : 0;
    unsigned flags = 0;
    for (size_t at = 0, n; at < bytes.n && !(flags & LOG_PIECE_ENDS_SEGMENT); at += n, head = 0) {
        const uint8_t *p = bytes.p + at;
        n = piece_at(p, bytes.n - at, head, &flags);
        if (n > head || n == bytes.n) { /* a new log has nothing but a segment's header */
            copier->piece(copier->ctx, position + at, span_of(p, n), flags | LOG_PIECE_WHOLE);
        } else { /* a frame that is larger */
            n = head + FRAME_HEADER_BYTES + le_get32(p + head + 4);
            copy_large(copier, position + at, p, n);
        }
    }
}

void log_copy_out(struct log *log, const struct chunk *c) {
    /* A batch that found no room comes again. */
    if (log->copier == NULL || c->position + c->n <= log->copied_end)
        return;
    log->copied_end = c->position + c->n;
    log_pieces(log->copier, c->position, span_of(c->p, c->n), log->segment_bytes);
}

uint64_t log_oldest_needed(const struct log *log) {
    return log->drop_count > 0 ? log->drops[0].segment.number : log_oldest(log);
}

void log_limit_format(struct log *log, unsigned format) {
    log->format_max = format;
}

bool log_allows_format(const struct log *log, unsigned format) {
    return log->format_max == 0 || format <= log->format_max;
}

void log_checkpointed(struct log *log, uint64_t position) {
    log->kept = log->batch_kept = position;
}

void log_force_mark(struct log *log) {
    log->unmarked = true;
    log_mark(log);
}

/* -- in -------------------------------------------------------------------------------------- */

static enum err read_frame(const struct frame_header *h, uint64_t position, const uint8_t *p,
                           const struct log_reader *reader) {
    size_t end = FRAME_HEADER_BYTES + (size_t)h->body_bytes;
    for (size_t at = FRAME_HEADER_BYTES; at < end;) {
        struct record_header rh = record_header_get(p + at);
        const uint8_t *meta = p + at + RECORD_HEADER_BYTES;
        struct log_record r = {
            .position = position + at,
            .type = rh.type,
            .meta = span_of(meta, rh.meta_bytes),
            .data = span_of(meta + rh.meta_bytes, rh.data_bytes),
            .bytes = align8(RECORD_HEADER_BYTES + (size_t)rh.meta_bytes + rh.data_bytes)};
        enum err e = reader->record(reader->ctx, &r);
        if (e != OK)
            return e;
        at += r.bytes;
    }
    return OK;
}

enum err log_read_frames(const struct log *log, uint64_t position, struct span frames,
                         const struct log_reader *reader) {
    size_t at = position % log->segment_bytes == 0 ? SEGMENT_HEADER_BYTES : 0;
    while (at + FRAME_HEADER_BYTES <= frames.n) {
        struct frame_header h = frame_header_get(frames.p + at);
        if (!frame_header_plausible(&h, position + at, frames.n - at) ||
            !frame_body_valid(frames.p + at, &h))
            return ERR_CORRUPT;
        enum err e = read_frame(&h, position + at, frames.p + at, reader);
        if (e != OK)
            return e;
        at += FRAME_HEADER_BYTES + (size_t)h.body_bytes;
    }
    return at == frames.n ? OK : ERR_CORRUPT;
}

/* What begins a segment. */
static enum err take_segment(struct log *log, uint64_t position, struct span *frames) {
    uint64_t number, segment_bytes;
    if (frames->n < SEGMENT_HEADER_BYTES)
        return ERR_CORRUPT;
    enum err e = segment_header_get(frames->p, &number, &segment_bytes);
    if (e != OK)
        return e;
    if (number != position / log->segment_bytes || segment_bytes != log->segment_bytes ||
        log->end != position)
        return ERR_CORRUPT;
    struct chunk *c = log_chunk_for(log, frames->n, true);
    memcpy(c->p + c->n, frames->p, SEGMENT_HEADER_BYTES);
    c->n += SEGMENT_HEADER_BYTES;
    log->end += SEGMENT_HEADER_BYTES;
    log->confirmed = log->end;
    *frames = span_of(frames->p + SEGMENT_HEADER_BYTES, frames->n - SEGMENT_HEADER_BYTES);
    return OK;
}

/* The frame at log->end, which `frames` begins with; behind it there has to be room for one that ends the
 * segment. */
static bool frame_belongs(const struct log *log, struct span frames, struct frame_header *ret) {
    uint64_t offset = log->end % log->segment_bytes;
    if (offset == 0 || frames.n < FRAME_HEADER_BYTES)
        return false;
    *ret = frame_header_get(frames.p);
    return frame_header_plausible(ret, log->end, frames.n) &&
           (ret->kind == FRAME_END ||
            offset + ret->body_bytes + 2 * FRAME_HEADER_BYTES <= log->segment_bytes) &&
           frame_body_valid(frames.p, ret);
}

enum err log_follow(struct log *log, uint64_t position, struct span frames,
                    const struct log_reader *reader) {
    enum err e = position % log->segment_bytes == 0 ? take_segment(log, position, &frames)
                 : position == log->end             ? OK
                                                    : ERR_CORRUPT;
    while (e == OK && frames.n > 0) {
        struct frame_header h;
        if (!frame_belongs(log, frames, &h))
            return ERR_CORRUPT;
        size_t n = FRAME_HEADER_BYTES + (size_t)h.body_bytes;
        struct chunk *c = log_chunk_for(log, n, true);
        memcpy(c->p + c->n, frames.p, n);
        c->n += n;
        uint64_t at = log->end;
        log->end += n;
        if (h.kind == FRAME_END) {
            uint64_t next = (at / log->segment_bytes + 1) * log->segment_bytes;
            log_skip(log, next - log->end);
            log->end = next;
        }
        log->confirmed = log->end;
        e = read_frame(&h, at, frames.p, reader);
        frames = span_of(frames.p + n, frames.n - n);
    }
    return e;
}
