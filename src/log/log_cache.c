#include "log/log_cache.h"

#include "log/log_int.h"

#include <sys/param.h>

#define RANGES_PER_BATCH_MAX 16
#define TRANSIENT_LAG_BYTES (LOG_RANGE_BYTES * 2 * LOG_RANGES_KEPT)

static bool is_pinned(const struct log_pins *pins, uint64_t range) {
    return pins->costs[range % LOG_RANGES] > LOG_PIN_COST_MAX;
}

void log_cache_trim(struct log *log, const struct log_pins *pins) {
    uint64_t newest = log->durable / LOG_RANGE_BYTES;
    if (newest == log->trimmed_at || newest < LOG_RANGES_KEPT || log->uncache.end > 0)
        return;
    log->trimmed_at = newest;
    uint64_t limit = newest - LOG_RANGES_KEPT;
    uint64_t first = MAX(log->trim_next, log_oldest(log) * log->segment_bytes / LOG_RANGE_BYTES);
    if (limit > first + LOG_RANGES)
        first = limit - LOG_RANGES;
    while (first < limit && is_pinned(pins, first))
        first++;
    uint64_t end = first;
    while (end < MIN(limit, first + RANGES_PER_BATCH_MAX) && !is_pinned(pins, end))
        end++;
    if (end == first)
        return; /* a backlog, whose ranges are examined again */
    log->uncache = (struct positions){first * LOG_RANGE_BYTES, end * LOG_RANGE_BYTES};
    log->trim_next = end;
}

/* A light load gains nothing, and without syncs the pages may still be dirty. */
void log_cache_drop(struct log *log) {
    const struct positions range = log->uncaching;
    log->uncaching = (struct positions){0};
    if (log->io->uncache == NULL || log->skip_sync || !log_is_bulk(log))
        return;
    for (uint64_t at = range.begin, n; at < range.end; at += n) {
        n = MIN(range.end - at, log->segment_bytes - offset_of(log, at));
        int handle = log_segment_open(log->io, log->io_ctx, segment_of(log, at));
        if (handle < 0) /* compaction may have removed it */
            continue;
        log->io->uncache(log->io_ctx, handle, (int64_t)offset_of(log, at), (int64_t)n);
        log->io->close(log->io_ctx, handle);
        log->uncached_end = at + n;
    }
}

bool log_cache_is_transient(const struct log *log, uint64_t position) {
    return log->uncached_end > 0 && position < log->uncached_end + TRANSIENT_LAG_BYTES &&
           log_is_bulk(log);
}
