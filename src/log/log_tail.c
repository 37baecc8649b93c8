#include "log/log_tail.h"

#include "log/log_int.h"
#include "log/scan.h"

#include <errno.h>
#include <stdio.h>

#define COPY_NAME "tail-copy"

static uint64_t offset_in(const struct log_config *c, uint64_t position) {
    return position % (uint64_t)c->segment_bytes;
}

static int open_segment(const struct log_config *c, uint64_t position) {
    return log_segment_open(c->io, c->io_ctx, position / (uint64_t)c->segment_bytes);
}

static enum err note_record(void *ctx, const struct log_record *record) {
    struct log_tail *tail = ctx;
    tail->last_record = record->position;
    return OK;
}

/* Extends the tail by the frames of one segment. Returns true if the log continues in the next segment. */
static bool scan_segment(struct window *w, uint64_t position, struct log_tail *tail) {
    uint64_t offset = position % w->file_bytes, number, bytes;
    const uint8_t *header = window_at(w, 0, SEGMENT_HEADER_BYTES);
    if (header == NULL || segment_header_get(header, &number, &bytes) != OK)
        return false;
    const struct log_reader reader = {.ctx = tail, .record = note_record};
    struct scan s = {.window = w,
                     .segment_begin = position - offset,
                     .offset = offset > 0 ? offset : SEGMENT_HEADER_BYTES,
                     .reader = &reader,
                     .durable_max = tail->confirmed};
    enum scan_stop stop = scan_frames(&s);
    if (s.frames > 0)
        tail->end = s.segment_begin + s.offset;
    tail->confirmed = s.durable_max;
    return stop == SCAN_END;
}

int log_tail_find(const struct log_config *c, uint64_t position, struct log_tail *ret) {
    struct log_tail tail = {.end = position, .confirmed = position};
    struct window w;
    window_init(&w, c->io, c->io_ctx);
    int e = 0;
    for (bool continues = true; continues;) {
        int handle = open_segment(c, position);
        if (handle < 0) {
            e = handle == -ENOENT ? 0 : handle;
            break;
        }
        window_file(&w, handle, (uint64_t)c->segment_bytes);
        continues = scan_segment(&w, position, &tail);
        e = w.error;
        c->io->close(c->io_ctx, handle);
        position += (uint64_t)c->segment_bytes - offset_in(c, position);
    }
    window_release(&w);
    if (e == 0)
        *ret = tail;
    return e;
}

int log_tail_find_damage(const struct log_config *c, uint64_t position, uint64_t *ret_end) {
    struct window w;
    window_init(&w, c->io, c->io_ctx);
    struct scan s = {.window = &w,
                     .segment_begin = position - offset_in(c, position),
                     .offset = offset_in(c, position)};
    int e = 0;
    *ret_end = 0;
    while (e == 0) {
        int handle = open_segment(c, s.segment_begin);
        if (handle < 0) {
            e = handle;
            break;
        }
        window_file(&w, handle, (uint64_t)c->segment_bytes);
        while (w.error == 0 &&
               scan_finds_later(&w, s.segment_begin, s.offset, position, &s.offset)) {
            if (scan_frames(&s) == SCAN_END)
                s.offset += FRAME_HEADER_BYTES;
            *ret_end = s.segment_begin + s.offset;
        }
        e = w.error;
        c->io->close(c->io_ctx, handle);
        s.segment_begin += (uint64_t)c->segment_bytes;
        s.offset = 0;
    }
    window_release(&w);
    return e == -ENOENT ? 0 : e;
}

int log_tail_read(const struct log_config *c, uint64_t position, uint64_t end, struct buf *out) {
    uint64_t offset = offset_in(c, position), rest = (uint64_t)c->segment_bytes - offset;
    size_t n = (size_t)(end - position < rest ? end - position : rest);
    int handle = open_segment(c, position);
    if (handle < 0)
        return handle;
    buf_clear(out);
    int e = c->io->read(c->io_ctx, handle, (int64_t)offset, buf_reserve(out, n), n);
    out->n = n;
    c->io->close(c->io_ctx, handle);
    return e;
}

static int write_synced(const struct log_config *c, uint64_t position, struct span bytes) {
    int handle = open_segment(c, position);
    if (handle < 0)
        return handle;
    int e = c->io->write(c->io_ctx, handle, (int64_t)offset_in(c, position), bytes.p, bytes.n);
    if (e == 0)
        e = c->io->sync(c->io_ctx, handle);
    c->io->close(c->io_ctx, handle);
    return e;
}

int log_tail_sync(const struct log_config *c, uint64_t position, uint64_t end) {
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    int e = 0;
    for (; e == 0 && position < end; position += bytes.n) {
        e = log_tail_read(c, position, end, &bytes);
        if (e == 0)
            e = write_synced(c, position, buf_span(&bytes));
    }
    buf_release(&bytes);
    return e;
}

static int save_segment(const struct log_config *c, uint64_t position, struct span bytes,
                        const char *directory) {
    uint64_t number = position / (uint64_t)c->segment_bytes;
    uint8_t header[SEGMENT_HEADER_BYTES];
    segment_header_put(header, number, (uint64_t)c->segment_bytes);
    char name[LOG_NAME_BYTES], path[2 * LOG_NAME_BYTES];
    log_segment_name(name, number);
    snprintf(path, sizeof path, "%s/%s", directory, name);

    (void)c->io->remove(c->io_ctx, COPY_NAME);
    int handle = c->io->open(c->io_ctx, COPY_NAME, true, c->segment_bytes);
    if (handle < 0)
        return handle;
    int e = c->io->write(c->io_ctx, handle, 0, header, sizeof header);
    if (e == 0)
        e = c->io->write(c->io_ctx, handle, (int64_t)offset_in(c, position), bytes.p, bytes.n);
    if (e == 0)
        e = c->io->sync(c->io_ctx, handle);
    c->io->close(c->io_ctx, handle);
    if (e == 0)
        e = c->io->rename(c->io_ctx, COPY_NAME, path);
    return e < 0 ? e : c->io->sync_dir(c->io_ctx);
}

int log_tail_save(const struct log_config *c, uint64_t position, uint64_t end,
                  const char *directory) {
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    int e = 0;
    for (; e == 0 && position < end; position += bytes.n) {
        e = log_tail_read(c, position, end, &bytes);
        if (e == 0)
            e = save_segment(c, position, buf_span(&bytes), directory);
    }
    buf_release(&bytes);
    return e;
}

int log_tail_cut(const struct log_config *c, uint64_t position) {
    static const uint8_t zeros[FRAME_HEADER_BYTES];
    if (offset_in(c, position) == 0)
        position += SEGMENT_HEADER_BYTES;
    return write_synced(c, position, span_of(zeros, sizeof zeros));
}
