#include "log/log_copy.h"

#include "log/log_int.h"

#include "base/mem.h"

#include <errno.h>
#include <stdlib.h>

struct log_copy {
    struct log *log;
    int handle;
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
    **ret_copy = (struct log_copy){.log = log, .handle = handle};
    return 0;
}

void log_copy_free(struct log_copy *c) {
    if (!c)
        return;
    c->log->io->close(c->log->io_ctx, c->handle);
    atomic_fetch_sub(&c->log->parts, 1);
    free(c);
}

int log_copy_read(struct log_copy *c, uint64_t offset, void *p, size_t n) {
    return c->log->io->read(c->log->io_ctx, c->handle, (int64_t)offset, p, n);
}
