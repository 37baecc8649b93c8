/* Removes mostly finished data from the page cache, so that the log writes into the pages that it has
 * just freed (src/log/README.md#page-cache). This is only a hint to the kernel: all data stays readable. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct log;

#define LOG_RANGE_BYTES (UINT64_C(4) * 1024 * 1024)
#define LOG_RANGES 8192
/* The newest ranges are left alone, because consumers finish messages somewhat out of order. */
#define LOG_RANGES_KEPT 8

/* The cost of reading a record back from the disk is its size plus that of one request, in pages. A range stays cached if
 * its records would cost more than an eighth of its size. */
#define LOG_PIN_PAGE_BYTES 4096
#define LOG_PIN_REQUEST_COST 8
#define LOG_PIN_COST_MAX (LOG_RANGE_BYTES / LOG_PIN_PAGE_BYTES / 8)

/* For each range of positions, the cost of the records in it that may still be read. Ranges that are LOG_RANGES apart share
 * a counter, which can only keep more data in the cache. */
struct log_pins {
    uint32_t costs[LOG_RANGES];
};

/* Pins a record if `sign` is 1, and unpins it if `sign` is -1, modulo 2^32. */
static inline void log_pins_count(struct log_pins *pins, uint64_t position, size_t bytes,
                                  uint32_t sign) {
    const uint64_t end = position + bytes;
    const uint32_t cost = LOG_PIN_REQUEST_COST + (uint32_t)(bytes / LOG_PIN_PAGE_BYTES);
    for (uint64_t range = position / LOG_RANGE_BYTES; range * LOG_RANGE_BYTES < end; range++)
        pins->costs[range % LOG_RANGES] += sign * cost;
}

/* Selects the next durable ranges with few pins, which the log thread removes from the cache after the next batch if the
 * load is heavy. Pinned ranges before them are not examined again. Loop thread; cheap enough for every iteration. */
void log_cache_trim(struct log *log, const struct log_pins *pins);
