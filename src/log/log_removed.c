/* Compacted segments become spares or are removed. A removed file is unlinked first and then truncated in steps: a
 * file system needs some 40 ms to free 64 MiB at once, which would delay the next batch. Log thread. */
#include "log/log_int.h"

#include <errno.h>
#include <stdatomic.h>
#include <string.h>

#define PIECE_BYTES ((uint64_t)1024 * 1024) /* at least; as much as the last batch wrote */

/* Whoever still reads a part of it has it open, and keeps its room until then. */
static void release(struct log *log, struct segment s) {
    if (atomic_load(&log->parts) > 0) {
        log->io->close(log->io_ctx, s.handle);
        return;
    }
    if (log->removed.count == 0)
        log->removed_bytes = log->segment_bytes;
    segments_add(&log->removed, s.number, s.handle);
}

static bool must_erase(const struct log *log, uint64_t segment) {
    return segment < log->first_reusable;
}

/* A file that a reader still has open must keep its contents. With ample space, a spare beyond the
 * reserve replaces the next one that is used, so that a steady load creates no files. */
static bool should_recycle(struct log *log, uint64_t segment) {
    if (!log->is_allocated || atomic_load(&log->parts) > 0)
        return false;
    if (log_is_space_scarce(log))
        return log->spares < log->spares_wanted;
    return log->spares <= log->spares_wanted && !must_erase(log, segment);
}

/* P3 in log_repair.h. Otherwise the lock is held until the file has been renamed. */
static bool is_being_repaired(const struct log *log, int handle) {
    return log->io->lock_file != NULL && log->io->lock_file(log->io_ctx, handle) == -EWOULDBLOCK;
}

/* Another program has deleted or replaced the file. */
static bool is_unlinked(const struct log *log, int handle) {
    return log->io->is_unlinked != NULL && log->io->is_unlinked(log->io_ctx, handle);
}

static enum err recycle_oldest(struct log *log, const char *name) {
    struct segments *d = &log->dropping;
    enum err e =
        log_spare_recycle(log, name, d->items[0].handle, must_erase(log, d->items[0].number));
    if (e != OK)
        return e;
    log->io->close(log->io_ctx, d->items[0].handle);
    memmove(d->items, d->items + 1, --d->count * sizeof *d->items);
    log->batch_stats.segments_removed++;
    return OK;
}

/* Oldest first, each removal on disk before the next, so that a crash leaves a contiguous run (L5).
 */
enum err log_remove_dropped(struct log *log) {
    struct segments *d = &log->dropping;
    while (d->count > 0) {
        struct segment oldest = d->items[0];
        char name[LOG_NAME_BYTES];
        log_segment_name(name, oldest.number);
        if (should_recycle(log, oldest.number) && !is_unlinked(log, oldest.handle) &&
            !is_being_repaired(log, oldest.handle)) {
            enum err err = recycle_oldest(log, name);
            if (err != OK)
                return err;
            continue;
        }
        int e = log->io->remove(log->io_ctx, name);
        if (e < 0 && e != -ENOENT)
            return log_err_of(e);
        memmove(d->items, d->items + 1, --d->count * sizeof *d->items);
        release(log, oldest);
        e = log->io->sync_dir(log->io_ctx);
        if (e < 0)
            return log_err_of(e);
        log->file_count--;
        log->batch_stats.segments_removed++;
    }
    return OK;
}

/* A file that does not shrink gives its room back when it is closed. */
bool log_give_back(struct log *log) {
    struct segments *r = &log->removed;
    if (r->count == 0)
        return false;
    int handle = r->items[r->count - 1].handle;
    uint64_t piece = log->batch_bytes > PIECE_BYTES ? log->batch_bytes : PIECE_BYTES;
    log->removed_bytes -= piece < log->removed_bytes ? piece : log->removed_bytes;
    if (log->io->shrink(log->io_ctx, handle, (int64_t)log->removed_bytes) < 0 ||
        log->removed_bytes == 0) {
        log->io->close(log->io_ctx, handle);
        r->count--;
        log->removed_bytes = log->segment_bytes;
    }
    return true;
}

uint64_t log_bytes_removed(const struct log *log) {
    size_t n = log->removed.count;
    return n == 0 ? 0 : (n - 1) * log->segment_bytes + log->removed_bytes;
}
