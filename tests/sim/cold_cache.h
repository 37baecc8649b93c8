/* Runs the engine with a page cache that lacks half of the data, fetches that finish late, and a budget that runs out at random. */
#pragma once

#include "base/hash.h"
#include "engine/upkeep.h"
#include "log/log_prefetch.h"

static struct {
    uint64_t random;
    int64_t now_us, now_ms;
} cold_cache;

static inline uint64_t cold_random(uint64_t n) {
    cold_cache.random = hash64(span_of(&n, sizeof n), cold_cache.random);
    return cold_cache.random % n;
}

static inline bool cold_is_cached(void *io_ctx, int handle, int64_t offset, size_t n) {
    (void)io_ctx, (void)handle, (void)offset, (void)n;
    return cold_random(2) == 0;
}

static inline int64_t cold_now_us(void) {
    return cold_cache.now_us += (int64_t)cold_random(2000);
}

/* It lasts until log_prefetch_stop. */
static inline void cold_start(struct log *log) {
    cold_cache.random = log_end(log);
    static const int64_t slice_us = 4000;
    log_prefetch_start(log, &(struct prefetch_config){.is_cached = cold_is_cached,
                                                      .now_us = cold_now_us,
                                                      .slice_us = &slice_us});
}

/* Ends a loop iteration. */
static inline void cold_turn(struct log *log) {
    while (log_prefetch_misses(log) > 0 && cold_random(3) > 0 && log_prefetch_run(log))
        continue;
    log_prefetch_turn(log, cold_cache.now_ms += (int64_t)cold_random(100));
}

/* One iteration with engine_tick. True if more is due, or waits for a fetch. */
static inline bool cold_tick(struct engine *e, struct log *log, int64_t now) {
    const uint64_t misses = log_prefetch_misses(log);
    const bool is_due = engine_tick(e, now) <= now;
    cold_turn(log);
    return is_due || log_prefetch_misses(log) != misses;
}

/* One step of compaction, which is repeated for a while if it waits for a fetch. */
static inline void cold_clean(struct engine *e, struct log *log) {
    cold_start(log);
    for (int turns = 0; turns < 20 && !engine_clean(e) && log_prefetch_misses(log) > 0; turns++)
        cold_turn(log);
    log_prefetch_stop(log);
}

/* For the loop around an operation, after cold_start. True, in a new iteration, if it must be repeated; otherwise the cache is warm again. */
static inline bool cold_repeats(struct log *log, enum err result) {
    if (result == ERR_UNCACHED)
        cold_turn(log);
    else
        log_prefetch_stop(log);
    return result == ERR_UNCACHED;
}
