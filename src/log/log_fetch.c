#include "log/log_fetch.h"

#include "base/mem.h"
#include "log/log_int.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    GAP_BYTES_MAX =
        4096, /* between two records of one read: copying this costs about one system call */
    GUESSED_BYTES = 2048, /* of a record whose size is not known */
    GUESSED_BYTES_MAX = 1024 * 1024,
    KEPT_BYTES_MAX = 1024 * 1024,
};

struct entry {
    uint64_t position;
    struct log_request *request;
    size_t offset; /* in `bytes`, or SIZE_MAX */
};

struct log_fetch {
    const struct log_io *io;
    void *io_ctx;
    uint64_t segment_bytes;
    uint64_t segment;
    int handle; /* of `segment`, or negative */
    struct buf entries, bytes;
};

struct log_fetch *log_fetch_new(const struct log *log) {
    struct log_fetch *f = mem_alloc(sizeof *f);
    *f = (struct log_fetch){.io = log->io,
                            .io_ctx = log->io_ctx,
                            .segment_bytes = log->segment_bytes,
                            .handle = -1,
                            .entries.max = SIZE_MAX,
                            .bytes.max = SIZE_MAX};
    return f;
}

static void close_segment(struct log_fetch *f) {
    if (f->handle >= 0)
        f->io->close(f->io_ctx, f->handle);
    f->handle = -1;
}

void log_fetch_pause(struct log_fetch *f) {
    close_segment(f);
    buf_trim(&f->bytes, KEPT_BYTES_MAX);
}

void log_fetch_free(struct log_fetch *f) {
    log_fetch_pause(f);
    buf_release(&f->entries);
    buf_release(&f->bytes);
    free(f);
}

static bool append_range(struct log_fetch *f, uint64_t position, size_t n) {
    if (f->handle < 0 || f->segment != position / f->segment_bytes) {
        close_segment(f);
        f->segment = position / f->segment_bytes;
        f->handle = log_segment_open(f->io, f->io_ctx, f->segment);
    }
    const int64_t offset = (int64_t)(position % f->segment_bytes);
    if (f->handle < 0 ||
        f->io->read(f->io_ctx, f->handle, offset, buf_reserve(&f->bytes, n), n) < 0)
        return false;
    f->bytes.n += n;
    return true;
}

static uint64_t expected_end(const struct entry *e) {
    return e->position + (e->request->bytes > 0 ? e->request->bytes : GUESSED_BYTES);
}

static size_t size_at(const struct log_fetch *f, size_t offset) {
    if (f->bytes.n - offset < RECORD_HEADER_BYTES)
        return SIZE_MAX;
    const struct record_header h = record_header_get(f->bytes.p + offset);
    return RECORD_HEADER_BYTES + (size_t)h.meta_bytes + h.data_bytes;
}

/* Reads the first entry and those that follow it closely. Returns their number. */
static size_t read_run(struct log_fetch *f, struct entry *entries, size_t count) {
    const uint64_t start = entries[0].position;
    const uint64_t segment_end = (start / f->segment_bytes + 1) * f->segment_bytes;
    size_t n = 1;
    while (n < count &&
           entries[n].position < MIN(expected_end(&entries[n - 1]) + GAP_BYTES_MAX, segment_end))
        n++;
    const uint64_t end = MIN(expected_end(&entries[n - 1]), segment_end);
    const size_t base = f->bytes.n;
    const bool is_read = append_range(f, start, (size_t)(end - start));
    for (size_t i = 0; i < n; i++)
        entries[i].offset = is_read ? base + (size_t)(entries[i].position - start) : SIZE_MAX;
    if (is_read) { /* records do not overlap, so only the last can be cut short */
        const size_t size = size_at(f, entries[n - 1].offset),
                     have = f->bytes.n - entries[n - 1].offset;
        if (size > have && size <= GUESSED_BYTES_MAX && end < segment_end)
            (void)append_range(f, end, size - have);
    }
    return n;
}

static void verify(const struct log_fetch *f, const struct entry *e) {
    if (e->offset == SIZE_MAX || size_at(f, e->offset) > f->bytes.n - e->offset)
        return;
    const struct record_header h = record_header_get(f->bytes.p + e->offset);
    const struct log_record record = record_view(f->bytes.p + e->offset, e->position);
    if (record_sums_hold(&h, record.meta, record.data))
        e->request->record = record;
}

static int compare_entries(const void *a, const void *b) {
    const uint64_t x = ((const struct entry *)a)->position, y = ((const struct entry *)b)->position;
    return (x > y) - (x < y);
}

void log_fetch_read(struct log_fetch *f, struct log_request *requests, size_t count) {
    buf_clear(&f->bytes);
    struct entry *entries = (void *)buf_reserve(&f->entries, count * sizeof *entries);
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        requests[i].record = (struct log_record){0};
        if (requests[i].position != 0)
            entries[n++] = (struct entry){requests[i].position, &requests[i], SIZE_MAX};
    }
    qsort(entries, n, sizeof *entries, compare_entries);
    for (size_t i = 0; i < n;)
        i += read_run(f, entries + i, n - i);
    for (size_t i = 0; i < n; i++)
        verify(f, &entries[i]);
}
