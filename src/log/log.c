/* Appending, committing, cleaning. Invariants:
 *
 * L1 a reply's frame is synced before the reply is sent (the caller waits for log_durable;
 *    log_durable only moves in log_batch_done).
 * L2 positions only grow.
 * L3 a frame below a durable position seen in any later frame must be valid: if not, that is
 *    corruption, and log_open refuses. A batch is written only after the batch before it was
 *    synced, so each frame carries its own batch's begin as durable position.
 * L4 an invalid frame above every durable position seen is a torn tail: cut off and reported.
 * L5 the segments form one contiguous run, and only the oldest is ever cleaned: its live records
 *    are appended again at the tail, and it is removed once those are durable. So a delete can
 *    never be forgotten while the thing it deletes is remembered.
 * L6 a new segment's directory entry is synced before the first frame in it counts as durable.
 * L7 and before the frame that ends the segment before it is written: where one ends, another
 *    follows, or it was lost.
 * L8 no batch is written or acknowledged without the lock file: another server may own the log by then.
 *    Nor is one acknowledged whose segment has been deleted or replaced.
 *
 *   loop thread                                    log thread
 *   frame_begin .. frame_end -> filling
 *   batch_take: filling -> taken    ----------->   batch_write: seal, write, sync,
 *                                                  remove what was cleaned, make spares
 *   batch_done: taken -> free       <-----------
 */
#include "log/log_int.h"

#include "base/clock.h"
#include "base/le.h"
#include "base/mem.h"
#include "log/log_prefetch.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define CHUNK_BYTES ((size_t)512 * 1024)
#define MERGED_FRAME_BYTES ((size_t)32 * 1024)
#define RECENT_CHUNKS_MIN 8 /* stay readable; those beyond are filled again */
#define RECENT_CHUNKS_MAX 16
#define AVERAGE_BATCHES 16

void log_segment_name(char out[static LOG_NAME_BYTES], uint64_t number) {
    snprintf(out, LOG_NAME_BYTES, "segment-%016" PRIu64, number);
}

int log_segment_open(const struct log_io *io, void *io_ctx, uint64_t number) {
    char name[LOG_NAME_BYTES];
    log_segment_name(name, number);
    return io->open(io_ctx, name, false, 0);
}

void segments_add(struct segments *s, uint64_t number, int handle) {
    if (s->count == s->cap) {
        s->cap = s->cap ? s->cap * 2 : 8;
        s->items = mem_grow(s->items, s->cap * sizeof *s->items);
    }
    s->items[s->count++] = (struct segment){.number = number, .handle = handle};
}

/* -- chunks ---------------------------------------------------------------------------------- */

static void chunk_push(struct chunk_list *list, struct chunk *c) {
    c->next = NULL;
    if (list->last)
        list->last->next = c;
    else
        list->first = c;
    list->last = c;
}

/* The oldest. */
static struct chunk *chunk_pop(struct chunk_list *list) {
    struct chunk *c = list->first;
    list->first = c->next;
    if (!c->next)
        list->last = NULL;
    return c;
}

static struct chunk *chunk_new(struct log *log, uint64_t position, size_t bytes_min) {
    struct chunk *c = log->recent_count >= RECENT_CHUNKS_MIN && bytes_min <= CHUNK_BYTES
                          ? chunk_pop(&log->recent)
                          : NULL;
    if (c) {
        log->recent_count--;
    } else {
        size_t cap = bytes_min > CHUNK_BYTES ? bytes_min : CHUNK_BYTES;
        c = mem_grow(NULL, sizeof *c + cap);
        c->cap = cap;
    }
    c->position = position;
    c->n = 0;
    c->is_sealed = false;
    chunk_push(&log->filling, c);
    return c;
}

static void chunks_free(struct chunk_list *list) {
    for (struct chunk *c = list->first, *next; c; c = next) {
        next = c->next;
        free(c);
    }
    *list = (struct chunk_list){0};
}

/* What was written stays readable for a while: messages are mostly claimed soon. */
static void chunks_recycle(struct log *log) {
    for (struct chunk *c = log->taken.first, *next; c; c = next) {
        next = c->next;
        if (c->cap != CHUNK_BYTES) {
            free(c);
            continue;
        }
        chunk_push(&log->recent, c);
        if (log->recent_count < RECENT_CHUNKS_MAX)
            log->recent_count++;
        else
            free(chunk_pop(&log->recent));
    }
    log->taken = (struct chunk_list){0};
}

/* -- appending ------------------------------------------------------------------------------- */

size_t log_frame_bytes_max(const struct log *log) {
    return (size_t)log->segment_bytes - SEGMENT_HEADER_BYTES - 2 * FRAME_HEADER_BYTES;
}

size_t log_record_bytes(size_t meta_bytes, size_t data_bytes) {
    return align8(RECORD_HEADER_BYTES + meta_bytes + data_bytes);
}

struct chunk *log_chunk_for(struct log *log, size_t bytes, bool is_sealed) {
    struct chunk *c = log->filling.last;
    if (c && c->position + c->n == log->end && c->cap - c->n >= bytes &&
        c->is_sealed == is_sealed && segment_of(log, c->position) == segment_of(log, log->end))
        return c;
    c = chunk_new(log, log->end, bytes);
    c->is_sealed = is_sealed;
    return c;
}

/* The chunk that goes on at log->end, with room for `bytes`. */
static struct chunk *chunk_for(struct log *log, size_t bytes) {
    return log_chunk_for(log, bytes, false);
}

void log_skip(struct log *log, uint64_t bytes) {
    if (log->skip_count == log->skip_cap) {
        log->skip_cap = log->skip_cap ? log->skip_cap * 2 : 8;
        log->skips = mem_grow(log->skips, log->skip_cap * sizeof *log->skips);
    }
    log->skips[log->skip_count++] = bytes;
    log->skipped += bytes;
}

/* A frame without records. */
static void append_bare_frame(struct log *log, uint32_t kind) {
    struct chunk *c = chunk_for(log, FRAME_HEADER_BYTES);
    frame_header_put(c->p + c->n, &(struct frame_header){.kind = kind, .position = log->end});
    c->n += FRAME_HEADER_BYTES;
    log->end += FRAME_HEADER_BYTES;
}

static void end_segment(struct log *log) {
    /* before the end frame, which may fill it up */
    uint64_t next = (segment_of(log, log->end) + 1) * log->segment_bytes;
    append_bare_frame(log, FRAME_END);
    log_skip(log, next - log->end);
    log->end = next;
}

static void begin_segment(struct log *log) {
    uint64_t number = segment_of(log, log->end);
    struct chunk *c = chunk_new(log, log->end, SEGMENT_HEADER_BYTES);
    segment_header_put(c->p, number, log->segment_bytes);
    c->n = SEGMENT_HEADER_BYTES;
    log->end += SEGMENT_HEADER_BYTES;
}

/* Room for a frame of `bytes` and the end frame after it. */
static void make_room(struct log *log, size_t bytes) {
    if (offset_of(log, log->end) + bytes + FRAME_HEADER_BYTES > log->segment_bytes)
        end_segment(log);
    if (offset_of(log, log->end) == 0) /* so it may stand after log_follow, too */
        begin_segment(log);
}

size_t log_previous_frame_bytes(const struct log *log) {
    return FRAME_HEADER_BYTES + le_get32(log->frame_before + 4);
}

/* Moves the previous frame to a larger chunk if its own has no room for `bytes` more. */
static void reopen_previous(struct log *log, size_t bytes) {
    struct chunk *c = log->filling.last;
    size_t before = log_previous_frame_bytes(log);
    assert(log->frame_before + before == c->p + c->n);
    c->n -= before;
    log->end -= before;
    log->stats.frames--;
    log->frame = log->frame_before;
    log->frame_bytes_max = before + bytes;
    if (c->cap - c->n < before + bytes)
        log->frame = memcpy(chunk_new(log, log->end, 2 * before + bytes)->p, log->frame, before);
}

static bool segment_fits(const struct log *log, size_t bytes) {
    return offset_of(log, log->end) + bytes + FRAME_HEADER_BYTES <= log->segment_bytes;
}

/* Reopens the previous frame if it may take `bytes` more. Messages that were written as one batch would
 * otherwise grow by a frame header each when compaction copies them. */
static bool frame_reopen(struct log *log, size_t bytes) {
    if (!log->merge_from || log->merge_from == log->end)
        return false;
    const struct chunk *c = log->filling.last;
    if (log_previous_frame_bytes(log) + bytes > MERGED_FRAME_BYTES || c->cap - c->n < bytes ||
        !segment_fits(log, bytes))
        return false;
    reopen_previous(log, bytes);
    return true;
}

/* The first frame of a transaction makes room for all of them. */
static bool transaction_reopen(struct log *log, size_t bytes) {
    if (log->transaction.has_frame && segment_fits(log, bytes)) {
        reopen_previous(log, bytes);
        return true;
    }
    log->transaction.has_frame = false;
    make_room(log, FRAME_HEADER_BYTES + log->transaction.reserved);
    return false;
}

bool log_transaction_begin(struct log *log, enum log_use use, size_t bytes) {
    assert(!log->frame && !log->transaction.reserved);
    assert(bytes > 0 && bytes <= log_frame_bytes_max(log));
    if (!log_has_room(log, use, bytes))
        return false;
    log->transaction.reserved = bytes;
    return true;
}

void log_transaction_end(struct log *log) {
    log->transaction = (struct log_transaction){0};
}

void log_frame_begin(struct log *log, size_t bytes_max) {
    assert(!log->frame);
    assert(bytes_max <= log_frame_bytes_max(log));
    if (log->transaction.reserved ? transaction_reopen(log, bytes_max)
                                  : frame_reopen(log, bytes_max))
        return;
    size_t bytes = FRAME_HEADER_BYTES + bytes_max;
    make_room(log, bytes);
    struct chunk *c = chunk_for(log, bytes);
    log->frame = c->p + c->n;
    log->frame_bytes_max = bytes;
    frame_header_put(log->frame, &(struct frame_header){.kind = FRAME_DATA, .position = log->end});
}

uint64_t log_record_append(struct log *log, uint8_t type, struct span meta, const struct span *data,
                           size_t data_count) {
    assert(log->frame);
    size_t data_bytes = 0;
    for (size_t i = 0; i < data_count; i++)
        data_bytes += data[i].n;
    size_t body = le_get32(log->frame + 4);
    size_t used = RECORD_HEADER_BYTES + meta.n + data_bytes;
    assert(FRAME_HEADER_BYTES + body + align8(used) <= log->frame_bytes_max);

    uint8_t *p = log->frame + FRAME_HEADER_BYTES + body;
    record_header_put(p, &(struct record_header){.meta_bytes = (uint32_t)meta.n,
                                                 .data_bytes = (uint32_t)data_bytes,
                                                 .type = type});
    uint8_t *at = p + RECORD_HEADER_BYTES;
    memcpy(at, meta.p, meta.n);
    at += meta.n;
    for (size_t i = 0; i < data_count; i++) {
        if (data[i].n)
            memcpy(at, data[i].p, data[i].n);
        at += data[i].n;
    }
    memset(at, 0, align8(used) - used);
    le_put32(log->frame + 4, (uint32_t)(body + align8(used)));
    return log->end + FRAME_HEADER_BYTES + body;
}

void log_frame_end(struct log *log) {
    assert(log->frame);
    size_t body = le_get32(log->frame + 4);
    uint8_t *frame = log->frame;
    log->frame = NULL;
    if (body == 0)
        return;
    log->frame_before = frame;
    log->transaction.has_frame = log->transaction.reserved > 0;
    log->filling.last->n += FRAME_HEADER_BYTES + body;
    log->end += FRAME_HEADER_BYTES + body;
    log->stats.frames++;
    log->unmarked = true;
}

bool log_record_grow(struct log *log, uint64_t position, struct span more, size_t meta_bytes_max) {
    struct chunk *c = log->filling.last;
    assert(!log->frame);
    if (!c || c->is_sealed || position < c->position)
        return false;
    uint8_t *p = c->p + (position - c->position);
    size_t meta_bytes = le_get32(p), data_bytes = le_get32(p + 4);
    size_t used = RECORD_HEADER_BYTES + meta_bytes + data_bytes;
    size_t added = align8(used + more.n) - align8(used);
    if (position + align8(used) != log->end || meta_bytes + more.n > meta_bytes_max ||
        c->cap - c->n < added ||
        offset_of(log, log->end) + added + FRAME_HEADER_BYTES > log->segment_bytes)
        return false;
    uint8_t *data = p + RECORD_HEADER_BYTES + meta_bytes;
    if (data_bytes > 0)
        memmove(data + more.n, data, data_bytes);
    memcpy(data, more.p, more.n);
    memset(p + used + more.n, 0, align8(used + more.n) - (used + more.n));
    le_put32(p, (uint32_t)(meta_bytes + more.n));
    le_put32(log->frame_before + 4, (uint32_t)(le_get32(log->frame_before + 4) + added));
    c->n += added;
    log->end += added;
    return true;
}

void log_mark(struct log *log) {
    if (!log->unmarked)
        return;
    make_room(log, FRAME_HEADER_BYTES);
    append_bare_frame(log, FRAME_MARK);
    log->unmarked = false;
}

void log_roll(struct log *log) {
    make_room(log, offset_of(log, log->end) > 0 ? (size_t)log->segment_bytes : 0);
    append_bare_frame(log, FRAME_MARK);
}

void log_look_for_room(struct log *log) {
    log->look_for_room = true;
}

void log_limit(struct log *log, int64_t bytes_max) {
    if (log->bytes_max == (uint64_t)bytes_max)
        return;
    log->bytes_max = (uint64_t)bytes_max;
    log_look_for_room(log);
}

/* -- committing ------------------------------------------------------------------------------ */

uint64_t log_end(const struct log *log) {
    return log->end;
}

uint64_t log_durable(const struct log *log) {
    return log->durable < log->confirmed ? log->durable : log->confirmed;
}

size_t log_unsynced_bytes(const struct log *log) {
    return (size_t)(log->end - log_durable(log));
}

void log_confirm(struct log *log, uint64_t position) {
    assert(position >= log->confirmed && position <= log->end);
    log->confirmed = position;
}

static void take_drops(struct log *log) {
    uint64_t safe = log_durable(log) < log->kept ? log_durable(log) : log->kept;
    size_t kept = 0;
    for (size_t i = 0; i < log->drop_count; i++) {
        if (log->drops[i].after <= safe)
            segments_add(&log->dropping, log->drops[i].segment.number,
                         log->drops[i].segment.handle);
        else
            log->drops[kept++] = log->drops[i];
    }
    log->drop_count = kept;
}

bool log_batch_take(struct log *log) {
    assert(!log->frame && !log->transaction.reserved);
    /* One is under way to the others at a time: what waits makes the next one larger. */
    if (log->batch_out || log->confirmed < log->taken_end)
        return false;
    take_drops(log);
    if (log->end == log->durable && log->dropping.count == 0 && !log->look_for_room)
        return false;
    log->look_for_room = false;
    log->taken = log->filling;
    log->filling = (struct chunk_list){0};
    log->taken_end = log->end;
    log->relocated_taken = log->relocated_filling;
    log->relocated_filling = 0;
    log->batch_begin = log->durable;
    log->batch_segment = log->segments.items[log->segments.count - 1];
    log->batch_ends_with_mark = log->end > log->durable && !log->unmarked;
    log->batch_drops = log->dropping.count > 0;
    log->batch_uncache = log->uncache;
    log->uncache = (struct positions){0};
    log->spares_wanted = log_spares_wanted(log);
    log->may_exceed_limit = log->is_stalled;
    log->batch_out = true;
    return true;
}

enum err log_err_of(int e) {
    errno = -e;
    return e == -ENOSPC || e == -EDQUOT ? ERR_DISK_FULL : ERR_IO;
}

static enum err segment_make(struct log *log, uint64_t number, int *ret_handle) {
    /* It is there when there was no descriptor to open it the last time. */
    enum err e = log->last_segment == number ? OK : log_spare_use(log, number);
    if (e != OK)
        return e;
    int handle = log_segment_open(log->io, log->io_ctx, number);
    if (handle < 0)
        return log_err_of(handle);
    segments_add(&log->made, number, handle);
    *ret_handle = handle;
    return OK;
}

static enum err handle_for(struct log *log, uint64_t number, int *ret_handle) {
    for (size_t i = 0; i < log->made.count; i++)
        if (log->made.items[i].number == number) {
            *ret_handle = log->made.items[i].handle;
            return OK;
        }
    if (log->batch_segment.number == number) {
        *ret_handle = log->batch_segment.handle;
        return OK;
    }
    return segment_make(log, number, ret_handle);
}

static void seal(struct chunk *c, uint64_t segment_bytes, uint64_t durable) {
    size_t at = c->position % segment_bytes == 0 ? SEGMENT_HEADER_BYTES : 0;
    while (at < c->n)
        at += frame_seal(c->p + at, durable);
}

static void count_sync(struct log_stats *stats, int64_t us) {
    size_t bucket = 0;
    while (bucket + 1 < LOG_SYNC_BUCKETS && us > (int64_t)LOG_SYNC_FIRST_US << bucket)
        bucket++;
    stats->syncs++;
    stats->sync_us += us > 0 ? (uint64_t)us : 0;
    stats->syncs_by_time[bucket]++;
}

static enum err sync_handle(struct log *log, int handle) {
    if (log->skip_sync)
        return OK;
    int64_t begin = clock_monotonic_us();
    int e = log->io->sync(log->io_ctx, handle);
    if (e < 0) {
        errno = -e;
        return ERR_IO;
    }
    count_sync(&log->batch_stats, clock_monotonic_us() - begin);
    return OK;
}

static enum err finish_segment_writes(struct log *log, int handle) {
    enum err e = sync_handle(log, handle);
    if (e == OK && log->io->is_unlinked != NULL && log->io->is_unlinked(log->io_ctx, handle))
        return log_err_of(-ESTALE); /* L8 */
    return e;
}

static bool ends_segment(const struct log *log, const struct chunk *c) {
    uint64_t next = c->next ? c->next->position : log->taken_end;
    return segment_of(log, next) != segment_of(log, c->position);
}

/* The handle for a chunk. The next segment is made before this one's end is written (L7), even if nothing
 * for it came yet (log_follow). */
static enum err prepare(struct log *log, const struct chunk *c, int *ret_handle) {
    uint64_t number = segment_of(log, c->position);
    enum err e = handle_for(log, number, ret_handle);
    int next;
    if (e == OK && ends_segment(log, c))
        e = handle_for(log, number + 1, &next);
    return e;
}

/* Pads the last page with zeros: the kernel would first read a partly written page that is not cached. */
static int write_chunk(struct log *log, int handle, struct chunk *c) {
    uint64_t offset = offset_of(log, c->position), end = offset + c->n;
    size_t padded = c->n + (size_t)(-end % PAGE_BYTES);
    if (padded > c->cap || offset + padded > log->segment_bytes)
        padded = c->n;
    memset(c->p + c->n, 0, padded - c->n);
    log_reuse_inspect(log, c);
    int e = log_cache_is_transient(log, c->position)
                ? log->io->write_transient(log->io_ctx, handle, (int64_t)offset, c->p, padded)
                : log->io->write(log->io_ctx, handle, (int64_t)offset, c->p, padded);
    /* The device can write this chunk while the next one is checksummed and copied. */
    if (e >= 0 && c->next != NULL && !log->skip_sync && log->io->start_writeback != NULL)
        log->io->start_writeback(log->io_ctx, handle, (int64_t)offset, (int64_t)c->n);
    return e >= 0 && ends_segment(log, c) ? log_reuse_finish(log, handle, offset + padded) : e;
}

static enum err write_chunks(struct log *log) {
    int handle = -1;
    uint64_t number = 0;
    for (struct chunk *c = log->taken.first; c; c = c->next) {
        if (!c->is_sealed) {
            seal(c, log->segment_bytes, log->skip_sync ? 0 : log->batch_begin);
            log_copy_out(log, c);
        }
        if (handle >= 0 && segment_of(log, c->position) != number) {
            enum err e = finish_segment_writes(log, handle);
            if (e != OK)
                return e;
        }
        number = segment_of(log, c->position);
        enum err e = prepare(log, c, &handle);
        if (e != OK)
            return e;
        int w = write_chunk(log, handle, c);
        if (w < 0)
            return log_err_of(w);
        log->batch_stats.written_bytes += c->n;
    }
    return handle >= 0 ? finish_segment_writes(log, handle) : OK;
}

static enum err write_batch(struct log *log) {
    enum err e = write_chunks(log);
    if (e == ERR_DISK_FULL && log->dropping.count > 0) {
        /* What is being removed was durable elsewhere before this batch: it may make the room that
         * is missing. */
        e = log_remove_dropped(log);
        if (e == OK)
            e = write_chunks(log);
    }
    if (e == OK) {
        log->batch_bytes = log->taken_end - log->written_end;
        log->batch_bytes_average =
            (log->batch_bytes_average * (AVERAGE_BATCHES - 1) + log->batch_bytes) / AVERAGE_BATCHES;
        log->written_end = log->taken_end;
        log->uncaching = log->batch_uncache;
    }
    if (e == OK)
        e = log_remove_dropped(log);
    if (e == OK)
        e = log_spares_fill(log);
    if (e == OK && log->copier != NULL)
        log->batch_kept = log->copier->synced(log->copier->ctx, log->written_end);
    if (e == ERR_DISK_FULL)
        log_tell_no_room(log);
    return e;
}

static enum err check_lock(const struct log *log) {
    bool is_held = log->io->holds_lock == NULL || log->io->holds_lock(log->io_ctx);
    return is_held ? OK : log_err_of(-ESTALE);
}

enum err log_batch_write(struct log *log) {
    assert(log->batch_out);
    enum err e = check_lock(log); /* L8 */
    if (e == OK)
        e = write_batch(log);
    if (e == OK && !log->skip_sync) /* a sync can take any time */
        e = check_lock(log);
    log->write_attempts++;
    return e;
}

bool log_between_batches(struct log *log) {
    log_cache_drop(log);
    return log_give_back(log) || log_zero_ahead(log);
}

void log_batch_done(struct log *log) {
    assert(log->batch_out);
    for (size_t i = 0; i < log->made.count; i++)
        segments_add(&log->segments, log->made.items[i].number, log->made.items[i].handle);
    log->batch_stats.segments_made += log->made.count;
    log->made.count = 0;
    uint64_t frames = log->stats.frames;
    log->stats = log->batch_stats;
    log->stats.frames = frames;
    log->durable = log->taken_end;
    log->kept = log->batch_kept;
    log->batch_out = false;
    log_health_end_batch(log);
    chunks_recycle(log);
}

struct log_stats log_stats(const struct log *log) {
    struct log_stats s = log->stats;
    s.full = !log_has_room(log, LOG_USE_ACCEPT, 0);
    return s;
}

void log_free(struct log *log) {
    if (!log)
        return;
    log_prefetch_stop(log);
    for (size_t i = 0; i < log->segments.count; i++)
        if (log->segments.items[i].handle >= 0) /* else opening failed before it */
            log->io->close(log->io_ctx, log->segments.items[i].handle);
    for (size_t i = 0; i < log->made.count; i++)
        log->io->close(log->io_ctx, log->made.items[i].handle);
    for (size_t i = 0; i < log->dropping.count; i++)
        log->io->close(log->io_ctx, log->dropping.items[i].handle);
    for (size_t i = 0; i < log->removed.count; i++)
        log->io->close(log->io_ctx, log->removed.items[i].handle);
    for (size_t i = 0; i < log->drop_count; i++)
        log->io->close(log->io_ctx, log->drops[i].segment.handle);
    log_zero_end(log);
    log_verified_free(log);
    damage_table_release(&log->damage);
    chunks_free(&log->filling);
    chunks_free(&log->taken);
    chunks_free(&log->recent);
    free(log->segments.items);
    free(log->made.items);
    free(log->dropping.items);
    free(log->removed.items);
    free(log->drops);
    free(log->skips);
    log->io->unlock(log->io_ctx);
    free(log);
}
