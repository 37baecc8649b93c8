/* Files that the log made ahead: allocated, zeroed between batches, and renamed when the next segment is
 * due. And how much room there is for more. Log thread, and log_open. */
#include "log/log_int.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

void log_spare_name(char out[static LOG_NAME_BYTES], uint64_t serial) {
    snprintf(out, LOG_NAME_BYTES, "spare-%016" PRIu64, serial);
}

static int spare_file(struct log *log, const char *name) {
    int handle = log->io->open(log->io_ctx, name, true, (int64_t)log->segment_bytes);
    int e = handle >= 0 && log->is_allocated ? log_allocate_file(log, handle) : 0;
    if (e == 0)
        return handle;
    log->io->close(log->io_ctx, handle);
    int removed = log->io->remove(log->io_ctx, name); /* the next attempt needs the name */
    return removed < 0 ? removed : e;
}

static enum err spare_make(struct log *log) {
    uint64_t bytes_max = log->bytes_max;
    if (bytes_max && (log->file_count + 1) * log->segment_bytes > bytes_max &&
        !log->may_exceed_limit)
        return ERR_DISK_FULL;
    char name[LOG_NAME_BYTES];
    log_spare_name(name, log->spare_serial + 1);
    int handle = spare_file(log, name);
    if (handle < 0)
        return log_err_of(handle);
    log->io->close(log->io_ctx, handle);
    log->spare_serial++;
    log->file_count++;
    log->spares++;
    return OK;
}

/* How many files could still be made. Those of a small log will need their room, too. */
static uint64_t files_left(const struct log *log) {
    int64_t bytes = log->free_disk_bytes;
    uint64_t left =
        bytes < 0 ? UINT32_MAX : ((uint64_t)bytes + log_bytes_removed(log)) / log->segment_bytes;
    uint64_t needed = log->is_allocated ? 0 : 1 + log->spares;
    left = left > needed ? left - needed : 0;
    uint64_t bytes_max = log->bytes_max;
    if (bytes_max) {
        uint64_t most = bytes_max / log->segment_bytes;
        uint64_t allowed = most > log->file_count ? most - log->file_count : 0;
        left = left < allowed ? left : allowed;
    }
    return left < UINT32_MAX ? left : UINT32_MAX;
}

static void tell_room(struct log *log, uint64_t files) {
    /* Sparse spares count only while the file system has room for them. */
    bool has_spares = log->is_allocated || files > 0 || !log_is_space_scarce(log);
    uint64_t spares = has_spares ? log->spares : 0;
    uint64_t segments = log->last_segment + 1 + spares + files;
    log->capacity = (log->file_count - log->spares + spares + files) * log->segment_bytes;
    atomic_store_explicit(&log->room_end, segments * log->segment_bytes, memory_order_release);
}

void log_tell_no_room(struct log *log) {
    log->free_disk_bytes = log->io->room(log->io_ctx);
    tell_room(log, 0);
}

static uint64_t next_spare(const struct log *log) {
    return log->spare_serial + 1 - log->spares;
}

/* Removes the newest spares until `count` are left. */
static enum err spares_trim(struct log *log, unsigned count) {
    while (log->spares > count) {
        char name[LOG_NAME_BYTES];
        log_spare_name(name, log->spare_serial);
        int e = log->io->remove(log->io_ctx, name);
        if (e < 0)
            return log_err_of(e);
        log->spare_serial--;
        log->spares--;
        log->file_count--;
    }
    return OK;
}

enum err log_spares_drop(struct log *log) {
    return spares_trim(log, 0);
}

enum err log_spare_recycle(struct log *log, const char *name, int handle, bool must_erase) {
    char spare[LOG_NAME_BYTES];
    log_spare_name(spare, log->spare_serial + 1);
    /* The old name must be gone from the disk before its contents are. */
    int e = log->io->rename(log->io_ctx, name, spare);
    const char *current = e < 0 ? name : spare;
    if (e >= 0)
        e = log->io->sync_dir(log->io_ctx);
    if (e >= 0)
        e = must_erase ? log_write_zeros(log, handle, 0, log->segment_bytes)
                       : log_reuse_prepare(log, handle);
    if (e >= 0)
        e = log->io->sync(log->io_ctx, handle);
    if (e >= 0) {
        log->spare_serial++;
        log->spares++;
        return OK;
    }
    if (log_err_of(e) != ERR_DISK_FULL)
        return ERR_IO;
    log->file_count--;
    e = log->io->remove(log->io_ctx, current);
    if (e >= 0)
        e = log->io->sync_dir(log->io_ctx);
    errno = -e;
    return e < 0 ? ERR_IO : OK;
}

/* A spare of an earlier run may be incomplete, of another size, or a segment that was being recycled. */
static enum err spare_adopt(struct log *log, const struct segment *found, bool is_scarce) {
    char name[LOG_NAME_BYTES];
    log_spare_name(name, found->number);
    if (!is_scarce || found->file_bytes != log->segment_bytes) {
        int e = log->io->remove(log->io_ctx, name);
        log->file_count--;
        return e < 0 ? log_err_of(e) : OK;
    }
    int handle = log->io->open(log->io_ctx, name, false, 0);
    if (handle < 0)
        return log_err_of(handle);
    enum err e = log_spare_recycle(log, name, handle, true);
    log->io->close(log->io_ctx, handle);
    return e;
}

enum err log_spares_adopt(struct log *log, const struct segments *found) {
    enum err e = log_allocate(log);
    if (e == ERR_DISK_FULL)
        e = OK;
    log->file_count += found->count;
    log->first_reusable = log->last_segment + 1;
    bool is_scarce = log->is_allocated && log_is_space_scarce(log);
    for (size_t i = 0; is_scarce && i < found->count; i++)
        if (found->items[i].number > log->spare_serial)
            log->spare_serial = found->items[i].number;
    for (size_t i = 0; e == OK && i < found->count; i++)
        e = spare_adopt(log, &found->items[i], is_scarce);
    log->spares_wanted = log->spares > LOG_SPARES ? log->spares : LOG_SPARES;
    return e == OK ? log_spares_fill(log) : e;
}

enum err log_spares_fill(struct log *log) {
    enum err e = log_allocate(log);
    if (e == OK) /* one more is tolerated, so that a fluctuating demand does not churn files */
        e = spares_trim(log, log->spares_wanted + 1);
    while (e == OK && log->spares < log->spares_wanted)
        e = spare_make(log);
    if (e != OK && e != ERR_DISK_FULL)
        return e;
    log->free_disk_bytes = log->io->room(log->io_ctx);
    tell_room(log, e == OK ? files_left(log) : 0);
    return OK;
}

int log_write_zeros(struct log *log, int handle, uint64_t from, uint64_t to) {
    static const uint8_t zeros[LOG_ZERO_BYTES];
    int e = 0;
    for (uint64_t at = from; e >= 0 && at < to; at += sizeof zeros) {
        size_t n = to - at < sizeof zeros ? (size_t)(to - at) : sizeof zeros;
        e = log->io->write(log->io_ctx, handle, (int64_t)at, zeros, n);
    }
    return e;
}

void log_zero_end(struct log *log) {
    if (log->zero_handle >= 0)
        log->io->close(log->io_ctx, log->zero_handle);
    log->zero_handle = -1;
}

/* The rest of a segment that was begun while the log was small. */
static bool zero_rest_begin(struct log *log) {
    if (!log->is_allocated || log->unzeroed_segment != log->last_segment)
        return false;
    log->zero_offset = 0;
    log->zero_handle = log_segment_open(log->io, log->io_ctx, log->last_segment);
    return log->zero_handle >= 0;
}

/* Not before an eighth of the present segment is used: a log that hardly grows needs none. */
static bool zero_begin(struct log *log) {
    if (zero_rest_begin(log))
        return true;
    if (log->spares == 0 || log->zero_serial >= next_spare(log) ||
        log->written_end % log->segment_bytes < log->segment_bytes / 8)
        return false;
    char name[LOG_NAME_BYTES];
    log_spare_name(name, next_spare(log));
    log->zero_serial = next_spare(log);
    log->zero_offset = 0;
    log->zero_handle = log->io->open(log->io_ctx, name, false, 0);
    if (log->zero_handle >= 0 && log_is_reused(log, log->zero_handle) != 0)
        log_zero_end(log); /* its blocks have been written before */
    return log->zero_handle >= 0;
}

bool log_zero_ahead(struct log *log) {
    if (log->skip_sync) /* zeros only make syncs cheaper */
        return false;
    /* For large batches, writing the zeros takes longer than the journal commits that they save. */
    if (log_is_bulk(log) || (log->zero_handle < 0 && !zero_begin(log)))
        return false;
    bool is_rest = log->unzeroed_segment == log->last_segment;
    uint64_t written = log->written_end % log->segment_bytes;
    uint64_t from = is_rest && written > log->zero_offset ? written : log->zero_offset;
    uint64_t left = log->segment_bytes - from;
    log->zero_offset = from + (left < LOG_ZERO_BYTES ? left : LOG_ZERO_BYTES);
    int e = log_write_zeros(log, log->zero_handle, from, log->zero_offset);
    if (e >= 0)
        e = log->io->sync(log->io_ctx, log->zero_handle);
    if (e < 0 || log->zero_offset == log->segment_bytes) {
        log_zero_end(log);
        if (is_rest)
            log->unzeroed_segment = 0;
    }
    return log->zero_handle >= 0;
}

enum err log_spare_use(struct log *log, uint64_t number) {
    if (log->spares == 0) {
        enum err e = spare_make(log);
        if (e != OK)
            return e;
    }
    if (log->zero_serial == next_spare(log) || log->unzeroed_segment == log->last_segment)
        log_zero_end(log); /* from now on nothing but frames is written there */
    char spare[LOG_NAME_BYTES], name[LOG_NAME_BYTES];
    log_spare_name(spare, next_spare(log));
    log_segment_name(name, number);
    int e = log->io->rename(log->io_ctx, spare, name);
    if (e >= 0)
        e = log->io->sync_dir(log->io_ctx);
    if (e < 0)
        return log_err_of(e);
    log->spares--;
    log->last_segment = number;
    return OK;
}
