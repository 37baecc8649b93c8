/* Records that are read piece by piece. Each has a descriptor of its own, so that the log may clean and
 * remove the segment meanwhile. */
#include "log/log_int.h"

#include "base/hash.h"
#include "base/mem.h"
#include "log/log_prefetch.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { PREFIX_STEP = 64 * 1024 };

struct log_part {
    struct log *log;
    const struct log_io *io;
    void *io_ctx;
    uint64_t segment, offset; /* of the record; then of the next byte */
    uint64_t position;
    int handle;       /* -1 while it is not open */
    struct buf whole; /* up to the part's end, when there was no descriptor for it */
    size_t left;
    struct hash_stream *sum; /* of the data read so far; NULL before the first */
    uint64_t data_sum;
    bool is_damaged;
};

struct log_part *log_part_new(struct log *log, uint64_t position, size_t n) {
    struct log_part *p = mem_alloc(sizeof *p);
    p->log = log;
    p->io = log->io;
    p->io_ctx = log->io_ctx;
    p->position = position;
    p->segment = position / log->segment_bytes;
    p->offset = position % log->segment_bytes;
    p->left = n;
    p->handle = -1;
    buf_init(&p->whole, SIZE_MAX);
    if (position < log->durable)
        log_part_open(log, p);
    return p;
}

void log_part_open(struct log *log, struct log_part *p) {
    if (p->handle >= 0 || p->whole.n > 0 || p->is_damaged || p->position >= log->durable)
        return;
    atomic_fetch_add(&log->parts, 1); /* before it is open: see log_remove_dropped */
    p->handle = log_segment_open(p->io, p->io_ctx, p->segment);
    if (p->handle >= 0)
        return;
    atomic_fetch_sub(&log->parts, 1);
    struct span meta, data;
    size_t bytes = log_record_size(log, p->position);
    p->is_damaged = log_record_read(log, p->position, bytes, &p->whole, &meta, &data) == 0;
    if (!p->is_damaged)
        p->whole.n = (size_t)(data.p - p->whole.p) + data.n;
}

void log_part_free(struct log_part *p) {
    if (!p)
        return;
    if (p->handle >= 0) {
        p->io->close(p->io_ctx, p->handle);
        atomic_fetch_sub(&p->log->parts, 1);
    }
    buf_release(&p->whole);
    hash_stream_free(p->sum);
    free(p);
}

size_t log_part_left(const struct log_part *p) {
    return p->left;
}

bool log_prefetch_part(const struct log_part *p, size_t bytes) {
    if (p->handle < 0 || p->is_damaged || p->segment < log_oldest(p->log))
        return true;
    /* The first read includes the part of the record before the payload. */
    return log_prefetch(p->log, p->segment * p->log->segment_bytes + p->offset,
                        MIN(bytes, p->left) + (p->sum ? 0 : PREFIX_STEP));
}

static void report(struct log_part *p, const char *cause) {
    uint64_t end = p->segment * p->log->segment_bytes + p->offset + p->left;
    if (!p->is_damaged)
        log_damage_report(p->log, (struct log_damage){p->position, end - p->position, false},
                          cause);
    p->is_damaged = true;
}

static bool read_next(struct log_part *p, void *to, size_t n) {
    int e = p->is_damaged ? 0 : p->io->read(p->io_ctx, p->handle, (int64_t)p->offset, to, n);
    if (e < 0)
        report(p, log_read_error(p->log, p->position, e));
    p->offset += n;
    return !p->is_damaged;
}

/* The header, and what stands before the part: that counts in the sum, too. */
static void begin(struct log_part *p) {
    uint8_t header[RECORD_HEADER_BYTES];
    if (!read_next(p, header, sizeof header))
        return;
    struct record_header h = record_header_get(header);
    if (h.data_bytes < p->left || p->offset + h.meta_bytes + h.data_bytes > p->log->segment_bytes) {
        report(p, "a record's size is not what was written");
        return;
    }
    p->offset += h.meta_bytes;
    p->data_sum = h.data_sum;
    p->sum = hash_stream_new(h.type);
    uint8_t *bytes = mem_alloc(PREFIX_STEP);
    for (size_t before = h.data_bytes - p->left, n; before > 0; before -= n) {
        n = before < PREFIX_STEP ? before : PREFIX_STEP;
        if (read_next(p, bytes, n))
            hash_stream_add(p->sum, span_of(bytes, n));
    }
    free(bytes);
}

bool log_part_read(struct log_part *p, void *to, size_t n) {
    if (p->is_damaged)
        return false;
    assert(n <= p->left && (p->handle >= 0 || p->whole.n > 0));
    if (p->handle < 0) {
        memcpy(to, p->whole.p + p->whole.n - p->left, n);
        p->left -= n;
        return true;
    }
    if (!p->sum)
        begin(p);
    if (!read_next(p, to, n))
        return false;
    p->left -= n;
    hash_stream_add(p->sum, span_of(to, n));
    if (p->left == 0 && hash_stream_sum(p->sum) != p->data_sum)
        report(p, "a record's checksum does not match");
    return !p->is_damaged;
}
