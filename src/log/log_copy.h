/* Reading the files of a log as they are, while it goes on: for backups. What is on disk never changes, and a
 * segment that was begun only grows; so the segments from the oldest one up to a position are, byte for byte, a
 * log that was stopped there. */
#pragma once

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct log;
struct log_damage;
struct log_io;

struct log_extent {
    uint64_t segment_bytes;
    uint64_t first_segment;
    uint64_t last_segment, last_bytes; /* up to log_end */
};
/* What a copy is made of now. When log_end is on disk, so is what it needs (loop thread). */
struct log_extent log_extent(const struct log *log);

struct log_copy;
/* A segment, and how many bytes of it are on disk (loop thread). -ENOENT: it was cleaned, or is not there yet;
 * or another -errno. While it is open, the segment stays readable. */
int log_copy_new(struct log *log, uint64_t number, struct log_copy **ret_copy,
                 uint64_t *ret_bytes) MUST_CHECK;
/* Adds a reference, which needs a log_copy_free of its own. */
struct log_copy *log_copy_share(struct log_copy *c);
void log_copy_free(struct log_copy *c); /* NULL is fine; any thread; before the log */
/* 0 or -errno. Any thread, one at a time. */
int log_copy_read(struct log_copy *c, uint64_t offset, void *p, size_t n) MUST_CHECK;
/* The same, but blocks that the disk has lost become zeros, which fail their checksums like any other damage. *ret_lost
 * spans them, with an offset as its position, or has no bytes. */
int log_copy_read_tolerantly(struct log_copy *c, uint64_t offset, void *p, size_t n,
                             struct log_damage *ret_lost) MUST_CHECK;

/* True if that many compacted segments may stay open: the log has ample space without theirs (loop thread). */
bool log_copy_has_room(const struct log *log, uint64_t segments);

/* Opens verified segments, such as a backup's, only to read records. Writes nothing, and takes no lock. 0 or -errno. */
int log_open_extent(const struct log_io *io, void *io_ctx, const struct log_extent *extent,
                    struct log **ret_log) MUST_CHECK;
