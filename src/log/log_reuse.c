/* Reuse of a compacted segment's file without erasing it (src/log/README.md#segment-reuse). Log thread,
 * and log_open.
 *
 * U1 a frame states its own position, so the old frames in a reused file are invalid.
 * U2 a file is reused only if this process wrote all of it and saw no payload that imitates a frame of a
 *    later segment.
 * U3 while a file has old contents, it ends with SEGMENT_REUSED. They are erased with the segment's end
 *    frame, or when the log is opened. */
#include "log/log_int.h"

#include "base/le.h"

static uint64_t marker_offset(const struct log *log) {
    return segment_marker_offset(log->segment_bytes);
}

void log_reuse_inspect(struct log *log, const struct chunk *c) {
    if (has_later_frame_header(span_of(c->p, c->n), c->position, log->segment_bytes))
        log->first_reusable = c->position / log->segment_bytes + 1;
}

int log_reuse_prepare(struct log *log, int handle) {
    uint8_t marker[SEGMENT_MARKER_BYTES];
    le_put64(marker, SEGMENT_REUSED);
    int e = log_write_zeros(log, handle, 0, SEGMENT_HEADER_BYTES);
    return e < 0 ? e
                 : log->io->write(log->io_ctx, handle, (int64_t)marker_offset(log), marker,
                                  sizeof marker);
}

int log_is_reused(struct log *log, int handle) {
    uint8_t marker[SEGMENT_MARKER_BYTES];
    int e = log->io->read(log->io_ctx, handle, (int64_t)marker_offset(log), marker, sizeof marker);
    return e < 0 ? e : le_get64(marker) == SEGMENT_REUSED;
}

int log_reuse_finish(struct log *log, int handle, uint64_t offset) {
    int is_reused = log_is_reused(log, handle);
    return is_reused > 0 ? log_write_zeros(log, handle, offset, log->segment_bytes) : is_reused;
}
