/* A log that holds little takes little: until it grows, or the disk fills up, its files are there with their
 * whole size, but without room of their own (src/log/README.md#small-logs). Log thread, and log_open. */
#include "log/log_int.h"

#include <errno.h>

/* The fraction of its first segment that a new log uses before it allocates the rest. */
#define SMALL_PART 64
/* So many segments are free on the disk, else the reserve is taken at once. */
#define FREE_SEGMENTS 16

static bool is_small(const struct log *log) {
    int64_t room = log->io->room(log->io_ctx);
    return log->file_count - log->spares <= 1 &&
           log->written_end % log->segment_bytes <= log->segment_bytes / SMALL_PART && room >= 0 &&
           (uint64_t)room >= FREE_SEGMENTS * log->segment_bytes;
}

bool log_is_space_scarce(const struct log *log) {
    uint64_t bytes_max = log->bytes_max;
    int64_t room = log->io->room(log->io_ctx);
    return (room >= 0 && (uint64_t)room < FREE_SEGMENTS * log->segment_bytes) ||
           (bytes_max && log->file_count * log->segment_bytes > bytes_max);
}

int log_allocate_file(struct log *log, int handle) {
    int e;
    do
        e = log->io->allocate(log->io_ctx, handle, (int64_t)log->segment_bytes);
    while (e == -ENOSPC && log_give_back(log));
    return e;
}

int log_allocate_first(struct log *log, int handle) {
    int e = is_small(log) ? 0 : log_allocate_file(log, handle);
    return e < 0 ? e : log_write_zeros(log, handle, 0, log->segment_bytes / LOG_BEGIN_PART);
}

enum err log_allocate(struct log *log) {
    if (log->is_allocated)
        return OK;
    if (is_small(log)) {
        log->unzeroed_segment = log->last_segment;
        return OK;
    }
    enum err e = log_spares_drop(log);
    if (e != OK)
        return e;
    int handle = log_segment_open(log->io, log->io_ctx, log->last_segment);
    if (handle < 0)
        return log_err_of(handle);
    int r = log_allocate_file(log, handle);
    log->io->close(log->io_ctx, handle);
    log->is_allocated = r >= 0;
    return r < 0 ? log_err_of(r) : OK;
}
