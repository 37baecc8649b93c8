/* The log's side of compaction: accounting for its progress, and dropping the oldest segment (L5). Loop thread. */
#include "log/log_int.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

uint64_t log_oldest(const struct log *log) {
    return log->segments.items[0].number;
}

uint64_t log_oldest_end(const struct log *log) {
    return (log_oldest(log) + 1) * log->segment_bytes;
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
    damage_table_remove(&log->damage, 0, log_oldest_end(log));
    log->segments.count--;
    memmove(log->segments.items, log->segments.items + 1,
            log->segments.count * sizeof *log->segments.items);
    log->skipped -= log->skips[0];
    memmove(log->skips, log->skips + 1, --log->skip_count * sizeof *log->skips);
}

bool log_is_dropping(const struct log *log) {
    return log->drop_count > 0 || (log->batch_out && log->batch_drops);
}

void log_clean_step_begin(struct log *log) {
    assert(log_can_clean(log));
    log->merge_from = log->end;
}

void log_clean_step_end(struct log *log) {
    log->relocated_filling += log->end - log->merge_from;
    log->merge_from = 0;
}

void log_clean_advance(struct log *log, uint64_t position) {
    if (log->clean_passed < position)
        log->clean_passed = position;
}
