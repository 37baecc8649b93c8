#include "log/log_damage.h"

#include "base/logging.h"
#include "base/mem.h"
#include "log/log_int.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define PROBE_BYTES 4096

void damage_table_init(struct damage_table *t) {
    pthread_mutex_init(&t->mutex, NULL);
}

void damage_table_release(struct damage_table *t) {
    pthread_mutex_destroy(&t->mutex);
    free(t->items);
}

/* The index of the first entry at or after the position. */
static size_t lower_bound(const struct damage_table *t, uint64_t position) {
    size_t low = 0, high = t->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (t->items[middle].position < position)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool insert(struct damage_table *t, struct log_damage damage) {
    size_t i = lower_bound(t, damage.position);
    if (i < t->count && t->items[i].position == damage.position) {
        t->items[i].is_structural |= damage.is_structural;
        return false;
    }
    if (t->count == LOG_DAMAGE_MAX)
        return false;
    if (t->items == NULL)
        t->items = mem_alloc(LOG_DAMAGE_MAX * sizeof *t->items);
    memmove(t->items + i + 1, t->items + i, (t->count - i) * sizeof *t->items);
    t->items[i] = damage;
    t->count++;
    t->generation++;
    return true;
}

void log_damage_report(struct log *log, struct log_damage damage, const char *cause) {
    pthread_mutex_lock(&log->damage.mutex);
    bool is_new = insert(&log->damage, damage);
    pthread_mutex_unlock(&log->damage.mutex);
    if (!is_new)
        return;
    char name[LOG_NAME_BYTES];
    log_segment_name(name, segment_of(log, damage.position));
    log_warn("damaged data in file %s, offset %" PRIu64 ": %s; see docs/operations/damaged-data.md",
             name, offset_of(log, damage.position), cause);
}

size_t log_damage_list(struct log *log, struct log_damage *out, size_t max) {
    pthread_mutex_lock(&log->damage.mutex);
    size_t count = log->damage.count;
    for (size_t i = 0; i < MIN(count, max); i++)
        out[i] = log->damage.items[i];
    pthread_mutex_unlock(&log->damage.mutex);
    return count;
}

size_t log_damage_count(struct log *log) {
    struct damage_table *t = &log->damage;
    size_t count = 0;
    uint64_t end = 0;
    pthread_mutex_lock(&t->mutex);
    for (size_t i = 0; i < t->count; i++) {
        count += t->items[i].position >= end;
        end = MAX(end, t->items[i].position + t->items[i].bytes);
    }
    pthread_mutex_unlock(&t->mutex);
    return count;
}

uint64_t log_damage_generation(const struct log *log) {
    return log->damage.generation;
}

bool log_damage_overlaps(struct log *log, uint64_t position, uint64_t bytes) {
    struct damage_table *t = &log->damage;
    if (t->count == 0)
        return false;
    pthread_mutex_lock(&t->mutex);
    bool overlaps = false;
    size_t first = lower_bound(t, position - offset_of(log, position));
    for (size_t i = lower_bound(t, position + bytes); !overlaps && i-- > first;)
        overlaps = t->items[i].position + t->items[i].bytes > position;
    pthread_mutex_unlock(&t->mutex);
    return overlaps;
}

bool log_has_structural_damage(struct log *log) {
    struct damage_table *t = &log->damage;
    if (t->count == 0)
        return false;
    pthread_mutex_lock(&t->mutex);
    bool found = false;
    for (size_t i = 0; !found && i < t->count; i++)
        found = t->items[i].is_structural;
    pthread_mutex_unlock(&t->mutex);
    return found;
}

void damage_table_remove(struct damage_table *t, uint64_t position, uint64_t bytes) {
    if (t->count == 0)
        return;
    pthread_mutex_lock(&t->mutex);
    size_t from = lower_bound(t, position), to = lower_bound(t, position + bytes);
    memmove(t->items + from, t->items + to, (t->count - to) * sizeof *t->items);
    t->count -= to - from;
    pthread_mutex_unlock(&t->mutex);
}

void log_damage_forget(struct log *log, uint64_t position, uint64_t bytes) {
    damage_table_remove(&log->damage, position, bytes);
    log_verified_clear(log);
    log->page.n = 0;
}

void damaged_records_add(struct damaged_records *d, uint64_t position, uint64_t segment_bytes) {
    if (d->count < LOG_DAMAGED_LISTED) {
        d->first[d->count].segment = position / segment_bytes;
        d->first[d->count].offset = position % segment_bytes;
    }
    d->count++;
}

const char *log_read_error(const struct log *log, uint64_t position, int error) {
    if (log_error_is_damage(error))
        return strerror(-error);
    char name[LOG_NAME_BYTES];
    log_segment_name(name, segment_of(log, position));
    log_fatal("cannot read file %s, offset %" PRIu64 ": %s", name, offset_of(log, position),
              strerror(-error));
}

/* Bypasses the page cache, which would hide the failure. Some devices return zeros instead of an error. */
static bool is_block_unreadable(const struct log *log, uint64_t position) {
    int handle = log_segment_open(log->io, log->io_ctx, segment_of(log, position));
    if (handle < 0)
        return log_error_is_damage(handle);
    _Alignas(PROBE_BYTES) uint8_t block[PROBE_BYTES];
    uint64_t offset = offset_of(log, position) / PROBE_BYTES * PROBE_BYTES;
    int e = log->io->read_direct(log->io_ctx, handle, (int64_t)offset, block, sizeof block);
    log->io->close(log->io_ctx, handle);
    if (e < 0)
        return log_error_is_damage(e);
    return block[0] == 0 && memcmp(block, block + 1, sizeof block - 1) == 0;
}

/* Bad blocks are local, so they do not hit the start, the newest segment's header and the end of the log at once. */
void log_require_readable_disk(const struct log *log) {
    uint64_t first = log_oldest(log) * log->segment_bytes;
    if (log->io->read_direct == NULL || log->durable <= first + PROBE_BYTES)
        return;
    uint64_t last = log->durable - 1;
    if (is_block_unreadable(log, first) && is_block_unreadable(log, last - offset_of(log, last)) &&
        is_block_unreadable(log, last))
        log_fatal("the disk failed: reads fail throughout the log: stopping immediately; start the "
                  "server again when the disk works");
}

bool log_error_is_damage(int error) {
    /* File systems with checksums of their own also return the last two. */
    return error == -EIO || error == -EBADMSG || error == -EUCLEAN;
}
