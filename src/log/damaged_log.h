/* Reads every intact record of a log that log_open refuses. Never writes.
 *
 * A frame stores its own position and a record its own checksums, so reading can resume after any
 * damage. Frames are not atomic here: the intact records of a damaged frame are returned, too. A
 * single flipped bit is corrected when the checksum identifies it. One thread. */
#pragma once

#include "log/known_end.h"
#include "log/log.h"
#include "log/log_copy.h"

enum damage_kind {
    DAMAGE_HEADER,    /* of a segment or frame, or padding: no record is affected */
    DAMAGE_CORRECTED, /* one flipped bit in a record */
    DAMAGE_DATA,      /* the data of one record; its meta is intact */
    DAMAGE_RANGE,     /* any number of records */
    DAMAGE_MISSING,   /* whole segments */
};

struct damage {
    enum damage_kind kind;
    uint64_t position, bytes;
    const struct log_record *record; /* DAMAGE_DATA; its data.p is NULL */
};

/* Both functions are called in log order. An error stops the scan. */
struct damage_reader {
    void *ctx;
    enum err (*record)(void *ctx, const struct log_record *record);
    void (*damage)(void *ctx, const struct damage *damage);
};

struct damaged_log {
    const struct log_io *io;
    void *io_ctx;
    struct log_extent extent; /* last_bytes is 0 unless the end is known */
    bool ends_with_mark;      /* after the scan: the server had finished writing */
    bool has_lost_end;        /* after the scan: other files show that the log was longer */
    int error;                /* -errno, with ERR_IO */
    /* private */
    struct known_end known_end;
    struct buf files, corrections;
    int handle;
    uint64_t handle_segment;
};

/* `extent` limits the log to that of a backup's manifest; NULL means all segment files. ERR_IO, or
 * ERR_CORRUPT when there is no log. Call damaged_log_release whatever the result. */
enum err damaged_log_open(struct damaged_log *d, const struct log_io *io, void *io_ctx,
                          const struct log_extent *extent) MUST_CHECK;
void damaged_log_release(struct damaged_log *d);

/* Holds one segment in memory. Unreadable blocks count as damage, but a file that cannot be opened
 * is ERR_IO. ERR_VERSION for a newer format; otherwise the reader's error. */
enum err damaged_log_scan(struct damaged_log *d, const struct damage_reader *reader) MUST_CHECK;

/* Reads a record that the scan has returned into `out`. False when it is no longer readable. */
bool damaged_log_read(struct damaged_log *d, uint64_t position, struct buf *out,
                      struct log_record *ret) MUST_CHECK;
