/* Removes data that no consumer needs from the page cache, so that a growing log writes into the pages that it has
 * just freed (docs/design/storage.md#page-cache). This is only a hint to the kernel: all data stays readable. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct log;

#define LOG_RANGE_BYTES (UINT64_C(4) * 1024 * 1024)
#define LOG_RANGES 8192
/* The newest ranges are left alone, because consumers finish messages somewhat out of order. */
#define LOG_RANGES_KEPT 8

/* For each range of positions, the number of records in it that must stay cached. Ranges that are LOG_RANGES apart share
 * a counter, which can only keep more data in the cache. */
struct log_pins {
    uint32_t counts[LOG_RANGES];
};

/* Pins a record if `sign` is 1, and unpins it if `sign` is -1, modulo 2^32. */
static inline void log_pins_count(struct log_pins *pins, uint64_t position, size_t bytes,
                                  uint32_t sign) {
    uint64_t end = position + bytes;
    for (uint64_t range = position / LOG_RANGE_BYTES; range * LOG_RANGE_BYTES < end; range++)
        pins->counts[range % LOG_RANGES] += sign;
}

/* Selects the next durable ranges without pins, which the log thread removes from the cache after the next batch if the
 * load is heavy. Pinned ranges before them are not examined again. Loop thread; cheap enough for every iteration. */
void log_cache_trim(struct log *log, const struct log_pins *pins);
