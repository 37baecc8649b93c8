/* The log's side of compaction: reading the oldest segment and dropping it (L5). Loop thread. */
#include "log/log_int.h"
#include "log/scan.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

uint64_t log_oldest(const struct log *log) {
    return log->segments.items[0].number;
}

uint64_t log_bytes(const struct log *log) {
    return log->end - log_oldest(log) * log->segment_bytes;
}

uint64_t log_skipped(const struct log *log) {
    return log->skipped;
}

bool log_can_clean(const struct log *log) {
    return log->segments.count > 1 && log_oldest(log) < log->durable / log->segment_bytes;
}

void log_clean_drop(struct log *log) {
    assert(log_can_clean(log));
    if (log->drop_count == log->drop_cap) {
        log->drop_cap = log->drop_cap ? log->drop_cap * 2 : 8;
        log->drops = mem_grow(log->drops, log->drop_cap * sizeof *log->drops);
    }
    log->drops[log->drop_count++] =
        (struct drop){.segment = log->segments.items[0], .after = log->end};
    damage_table_remove(&log->damage, 0, (log_oldest(log) + 1) * log->segment_bytes);
    log->segments.count--;
    memmove(log->segments.items, log->segments.items + 1,
            log->segments.count * sizeof *log->segments.items);
    log->skipped -= log->skips[0];
    memmove(log->skips, log->skips + 1, --log->skip_count * sizeof *log->skips);
    log->clean_position = 0;
    log->is_clean_stuck = false;
    window_release(&log->clean_window);
}

bool log_is_dropping(const struct log *log) {
    return log->drop_count > 0 || (log->batch_out && log->batch_drops);
}

struct pass {
    struct log *log;
    const struct log_reader *reader;
};

static enum err pass_record(void *ctx, const struct log_record *record) {
    const struct pass *pass = ctx;
    if (pass->log->clean_passed < record->position)
        pass->log->clean_passed = record->position;
    const uint64_t end = pass->log->end;
    enum err err = pass->reader->record(pass->reader->ctx, record);
    pass->log->relocated_filling += pass->log->end - end;
    return err;
}

static void report(void *ctx, struct log_damage damage, const char *cause) {
    log_require_readable_disk(ctx);
    log_damage_report(ctx, damage, cause);
}

bool log_clean_read(struct log *log, size_t bytes, const struct log_reader *reader) {
    assert(log_can_clean(log) && !log->is_clean_stuck);
    struct window *w = &log->clean_window;
    struct segment oldest = log->segments.items[0];
    uint64_t begin = oldest.number * log->segment_bytes;
    if (log->clean_position < begin) {
        log->clean_position = begin + SEGMENT_HEADER_BYTES;
        window_init(w, log->io, log->io_ctx);
        window_file(w, oldest.handle, log->segment_bytes);
        log->io->prefetch(log->io_ctx, oldest.handle, 0, (int64_t)log->segment_bytes);
    }
    struct pass pass = {.log = log, .reader = reader};
    const struct log_reader tracking = {.ctx = &pass, .record = pass_record};
    struct scan s = {.window = w,
                     .segment_begin = begin,
                     .offset = log->clean_position - begin,
                     .budget = bytes,
                     .trusted = true,
                     .reader = &tracking,
                     .tolerates_below = UINT64_MAX,
                     .damaged = report,
                     .damaged_ctx = log};
    log->merge_from = log->end;
    enum scan_stop stop = scan_frames(&s);
    log->merge_from = 0;
    log->clean_position = begin + s.offset;
    if (log->clean_passed < log->clean_position)
        log->clean_passed = log->clean_position;
    log->is_clean_stuck = stop == SCAN_IO || stop == SCAN_BAD;
    if (log->is_clean_stuck)
        report(log, (struct log_damage){log->clean_position, FRAME_HEADER_BYTES, true},
               stop == SCAN_IO ? log_read_error(log, log->clean_position, w->error)
                               : "a frame's checksum does not match");
    return stop == SCAN_END;
}

bool log_clean_is_stuck(const struct log *log) {
    return log->is_clean_stuck;
}

size_t log_clean_supply(struct log *log, const struct log_record *records, size_t count,
                        size_t bytes, const struct log_reader *reader) {
    struct pass pass = {.log = log, .reader = reader};
    size_t done = 0;
    log->merge_from = log->end;
    for (size_t used = 0; done < count && used < bytes && pass_record(&pass, &records[done]) == OK;)
        used += records[done++].bytes;
    log->merge_from = 0;
    return done;
}
