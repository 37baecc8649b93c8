#include "log/damaged_log.h"

#include "base/mem.h"
#include "log/damaged_segment.h"
#include "log/format.h"
#include "model/backup.h"

#include <stdlib.h>

enum { BLOCK_BYTES = 4096 };

struct file {
    uint64_t number, bytes;
};

static struct file *file_at(const struct damaged_log *d, size_t i) {
    return (struct file *)(void *)d->files.p + i;
}

static size_t file_count(const struct damaged_log *d) {
    return d->files.n / sizeof(struct file);
}

static bool open_segment(struct damaged_log *d, uint64_t number) {
    if (d->handle >= 0 && d->handle_segment == number)
        return true;
    if (d->handle >= 0)
        d->io->close(d->io_ctx, d->handle);
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    d->handle = d->io->open(d->io_ctx, name, false, 0);
    d->handle_segment = number;
    d->error = d->handle < 0 ? d->handle : 0;
    return d->handle >= 0;
}

/* From the open segment. Blocks that the disk cannot read become zeros. */
static void read_tolerantly(const struct damaged_log *d, uint64_t offset, uint8_t *p, size_t n) {
    if (d->io->read(d->io_ctx, d->handle, (int64_t)offset, p, n) >= 0)
        return;
    for (size_t at = 0, block; at < n; at += block) {
        block = BLOCK_BYTES - (offset + at) % BLOCK_BYTES;
        block = block < n - at ? block : n - at;
        if (d->io->read(d->io_ctx, d->handle, (int64_t)(offset + at), p + at, block) < 0)
            memset(p + at, 0, block);
    }
}

/* -- opening --------------------------------------------------------------------------------- */

static void add_file(void *ctx, const char *name, int64_t size) {
    struct damaged_log *d = ctx;
    struct file f = {.bytes = (uint64_t)size};
    if (!backup_segment_number(name, &f.number) || f.number < d->extent.first_segment ||
        f.number > d->extent.last_segment)
        return;
    /* A later backup may have extended the file. */
    if (f.number == d->extent.last_segment && d->extent.last_bytes > 0 &&
        f.bytes > d->extent.last_bytes)
        f.bytes = d->extent.last_bytes;
    buf_add(&d->files, &f, sizeof f);
}

static int compare_files(const void *a, const void *b) {
    const struct file *x = a, *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

/* From the first intact header; without one, the size of the largest file. */
static uint64_t find_segment_bytes(struct damaged_log *d) {
    uint64_t largest = d->extent.segment_bytes, number, bytes;
    for (size_t i = 0; i < file_count(d); i++) {
        uint8_t header[SEGMENT_HEADER_BYTES] = {0};
        if (open_segment(d, file_at(d, i)->number))
            read_tolerantly(d, 0, header, sizeof header);
        if (segment_header_get(header, &number, &bytes) == OK)
            return bytes;
        if (file_at(d, i)->bytes > largest)
            largest = file_at(d, i)->bytes;
    }
    return largest;
}

enum err damaged_log_open(struct damaged_log *d, const struct log_io *io, void *io_ctx,
                          const struct log_extent *extent) {
    *d = (struct damaged_log){.io = io, .io_ctx = io_ctx, .handle = -1};
    d->extent = extent ? *extent : (struct log_extent){.last_segment = UINT64_MAX};
    buf_init(&d->files, SIZE_MAX);
    buf_init(&d->corrections, SIZE_MAX);
    d->error = io->list(io_ctx, add_file, d);
    if (d->error < 0)
        return ERR_IO;
    if (file_count(d) == 0)
        return ERR_CORRUPT;
    qsort(d->files.p, file_count(d), sizeof(struct file), compare_files);
    if (extent == NULL) {
        d->known_end = known_end_read(io, io_ctx);
        d->extent.first_segment = file_at(d, 0)->number;
        d->extent.last_segment = file_at(d, file_count(d) - 1)->number;
    }
    uint64_t bytes = d->extent.segment_bytes = find_segment_bytes(d);
    return bytes >= LOG_SEGMENT_BYTES_MIN && bytes <= UINT32_MAX ? OK : ERR_CORRUPT;
}

void damaged_log_release(struct damaged_log *d) {
    if (d->handle >= 0)
        d->io->close(d->io_ctx, d->handle);
    buf_release(&d->files);
    buf_release(&d->corrections);
}

/* -- scanning -------------------------------------------------------------------------------- */

static void report(const struct damage_reader *reader, enum damage_kind kind, uint64_t from,
                   uint64_t to) {
    if (from < to)
        reader->damage(reader->ctx,
                       &(struct damage){.kind = kind, .position = from, .bytes = to - from});
}

/* A segment has lost its tail unless it stops where the log says that it does. */
static void check_tail(struct damaged_log *d, const struct file *f,
                       const struct damaged_segment *s) {
    bool is_last = f->number == d->extent.last_segment;
    uint64_t stop = s->position + s->end, next = s->position + s->n;
    d->ends_with_mark = is_last && s->last_kind == FRAME_MARK;
    bool is_short = is_last && known_end_is_beyond(d->known_end, stop);
    bool ends_with_damage = s->last_kind == 0 && s->end > SEGMENT_HEADER_BYTES;
    d->has_lost_end = is_short || (is_last && ends_with_damage && stop < d->known_end.position);
    if (is_last && d->extent.last_bytes > 0)
        report(s->reader, DAMAGE_RANGE, stop, s->position + d->extent.last_bytes);
    else if (s->last_kind == FRAME_END && is_last)
        report(s->reader, DAMAGE_MISSING, next, next + s->n);
    else if (s->last_kind != FRAME_END && (!is_last || f->bytes < s->end + FRAME_HEADER_BYTES))
        report(s->reader, DAMAGE_RANGE, stop, next);
    else if (is_short)
        report(s->reader, DAMAGE_RANGE, stop, d->known_end.position);
}

static enum err scan_file(struct damaged_log *d, const struct file *f,
                          const struct damage_reader *reader) {
    if (!open_segment(d, f->number))
        return ERR_IO;
    size_t n = (size_t)d->extent.segment_bytes;
    struct damaged_segment s = {.p = mem_alloc(n),
                                .n = n,
                                .position = f->number * n,
                                .reader = reader,
                                .corrections = &d->corrections};
    read_tolerantly(d, 0, s.p, f->bytes < n ? (size_t)f->bytes : n);
    uint64_t number, bytes;
    enum err e = segment_header_get(s.p, &number, &bytes);
    if (e != ERR_VERSION || !segment_header_sum_holds(s.p)) {
        if (e != OK)
            report(reader, DAMAGE_HEADER, s.position, s.position + SEGMENT_HEADER_BYTES);
        /* The records of a file under the wrong name belong elsewhere in the log. */
        bool is_misplaced = e == OK && (number != f->number || bytes != n);
        if (is_misplaced)
            report(reader, DAMAGE_RANGE, s.position, s.position + n);
        else if ((e = damaged_segment_scan(&s)) == OK)
            check_tail(d, f, &s);
    }
    free(s.p);
    return e;
}

enum err damaged_log_scan(struct damaged_log *d, const struct damage_reader *reader) {
    uint64_t next = d->extent.first_segment, bytes = d->extent.segment_bytes;
    for (size_t i = 0; i < file_count(d); i++) {
        const struct file *f = file_at(d, i);
        report(reader, DAMAGE_MISSING, next * bytes, f->number * bytes);
        enum err e = scan_file(d, f, reader);
        if (e != OK)
            return e;
        next = f->number + 1;
    }
    report(reader, DAMAGE_MISSING, next * bytes, (d->extent.last_segment + 1) * bytes);
    return OK;
}

/* -- reading again --------------------------------------------------------------------------- */

/* Returns the bytes as the scan saw them: zeros past the end of the file, and corrections applied. */
static const uint8_t *read_corrected(const struct damaged_log *d, const struct file *f,
                                     uint64_t position, size_t n, struct buf *out) {
    uint64_t offset = position % d->extent.segment_bytes;
    uint64_t available = f->bytes > offset ? f->bytes - offset : 0;
    buf_clear(out);
    uint8_t *p = memset(buf_reserve(out, n), 0, n);
    read_tolerantly(d, offset, p, available < n ? (size_t)available : n);
    const uint64_t *bits = (const void *)d->corrections.p;
    for (size_t i = 0; i < d->corrections.n / sizeof *bits; i++)
        if (bits[i] / 8 >= position && bits[i] / 8 < position + n)
            p[bits[i] / 8 - position] ^= (uint8_t)(1U << bits[i] % 8);
    return p;
}

bool damaged_log_read(struct damaged_log *d, uint64_t position, struct buf *out,
                      struct log_record *ret) {
    const struct file key = {.number = position / d->extent.segment_bytes};
    const struct file *f = bsearch(&key, d->files.p, file_count(d), sizeof key, compare_files);
    if (f == NULL || !open_segment(d, f->number))
        return false;
    const struct record_header h =
        record_header_get(read_corrected(d, f, position, RECORD_HEADER_BYTES, out));
    size_t bytes = log_record_bytes(h.meta_bytes, h.data_bytes);
    if (bytes > d->extent.segment_bytes)
        return false;
    const struct log_record r = record_view(read_corrected(d, f, position, bytes, out), position);
    if (r.bytes != bytes || !record_sums_hold(&h, r.meta, r.data))
        return false;
    *ret = r;
    return true;
}
