#include "log/log_copy.h"

#include "log/log_int.h"

#include "base/mem.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* New messages are refused, and finished ones evicted, below three free segments. */
enum { AMPLE_SEGMENTS = 4 };

struct log_copy {
    struct log *log;
    int handle;
    _Atomic unsigned references;
};

struct log_extent log_extent(const struct log *log) {
    return (struct log_extent){.segment_bytes = log->segment_bytes,
                               .first_segment = log_oldest(log),
                               .last_segment = log->end / log->segment_bytes,
                               .last_bytes = log->end % log->segment_bytes};
}

int log_copy_new(struct log *log, uint64_t number, struct log_copy **ret_copy,
                 uint64_t *ret_bytes) {
    uint64_t begin = number * log->segment_bytes;
    if (number < log_oldest(log) || number > log->durable / log->segment_bytes ||
        begin == log->durable)
        return -ENOENT;
    atomic_fetch_add(&log->parts, 1); /* before it is open: see log_remove_dropped */
    int handle = log_segment_open(log->io, log->io_ctx, number);
    if (handle < 0) {
        atomic_fetch_sub(&log->parts, 1);
        return handle;
    }
    uint64_t bytes = log->durable - begin;
    *ret_bytes = bytes < log->segment_bytes ? bytes : log->segment_bytes;
    *ret_copy = mem_alloc(sizeof **ret_copy);
    **ret_copy = (struct log_copy){.log = log, .handle = handle, .references = 1};
    return 0;
}

struct log_copy *log_copy_share(struct log_copy *c) {
    atomic_fetch_add(&c->references, 1);
    return c;
}

void log_copy_free(struct log_copy *c) {
    if (!c || atomic_fetch_sub(&c->references, 1) > 1)
        return;
    c->log->io->close(c->log->io_ctx, c->handle);
    atomic_fetch_sub(&c->log->parts, 1);
    free(c);
}

int log_copy_read(struct log_copy *c, uint64_t offset, void *p, size_t n) {
    return c->log->io->read(c->log->io_ctx, c->handle, (int64_t)offset, p, n);
}

int log_copy_read_tolerantly(struct log_copy *c, uint64_t offset, void *p, size_t n,
                             struct log_damage *ret_lost) {
    *ret_lost = (struct log_damage){0};
    int e = log_copy_read(c, offset, p, n);
    if (!log_error_is_damage(e))
        return e;
    for (uint64_t at = offset, next; at < offset + n; at = next) {
        next = MIN((at / PAGE_BYTES + 1) * PAGE_BYTES, offset + n);
        uint8_t *block = (uint8_t *)p + (at - offset);
        e = log_copy_read(c, at, block, (size_t)(next - at));
        if (e >= 0)
            continue;
        if (!log_error_is_damage(e))
            return e;
        memset(block, 0, (size_t)(next - at));
        if (ret_lost->bytes == 0)
            ret_lost->position = at;
        ret_lost->bytes = next - ret_lost->position;
    }
    return 0;
}

/* The file system counts a removed file that is still open, but the log's own limit does not. */
bool log_copy_has_room(const struct log *log, uint64_t segments) {
    const struct log_space s = log_space(log);
    int64_t left = s.free, under_limit = s.limit - s.used - (int64_t)segments * s.segment;
    if (s.limit > 0 && under_limit < left)
        left = under_limit;
    return left - s.debt - s.overhead - s.promised >= AMPLE_SEGMENTS * s.segment;
}

int log_open_extent(const struct log_io *io, void *io_ctx, const struct log_extent *extent,
                    struct log **ret_log) {
    struct log *log = mem_alloc(sizeof *log);
    log->io = io;
    log->io_ctx = io_ctx;
    log->segment_bytes = extent->segment_bytes;
    log->end = log->durable = log->confirmed =
        extent->last_segment * extent->segment_bytes + extent->last_bytes;
    log->zero_handle = -1;
    damage_table_init(&log->damage);
    for (uint64_t number = extent->first_segment; number <= extent->last_segment; number++) {
        int handle = log_segment_open(io, io_ctx, number);
        if (handle < 0) {
            log_free(log);
            return handle;
        }
        segments_add(&log->segments, number, handle);
    }
    *ret_log = log;
    return 0;
}
