/* Keeps the event loop from waiting for the disk (src/engine/inspect/README.md#prefetching).
 *
 * Before an operation reads old data, it calls log_prefetch. If the data is not in the page cache, a reader thread loads it, and the
 * operation is retried in a later iteration. This is only a hint: records are still read and verified by log_record_read.
 *
 * Without log_prefetch_start, all data counts as cached and budgets have no clock. Loop thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct budget_pool;
struct log;
struct log_part;

struct prefetch_config {
    /* Takes the context and a handle of the log's log_io. Never waits. */
    bool (*is_cached)(void *io_ctx, int handle, int64_t offset, size_t n);
    int64_t (*now_us)(void); /* monotonic, for budgets */
    const int64_t *slice_us; /* the current length of a time slice, for budgets; borrowed */
    /* Called by a reader thread after each fetch. If it is NULL, there are no threads, and the owner calls log_prefetch_run. */
    void (*wake)(void *ctx);
    void *ctx;
};

/* `is_cached` for log_io_posix. False if the file system cannot tell. */
bool log_io_posix_is_cached(void *io_ctx, int handle, int64_t offset, size_t n);

void log_prefetch_start(struct log *log, const struct prefetch_config *config);
/* Waits for the running fetches. Called by log_free. */
void log_prefetch_stop(struct log *log);
/* Ends a loop iteration, and renews the budget. The time is monotonic. */
void log_prefetch_turn(struct log *log, int64_t now_ms);
/* Performs the oldest queued fetch; false if there is none. Any thread. */
bool log_prefetch_run(struct log *log);

/* True if the range, which lies in one segment, can be read now. Otherwise `wake` will be called. */
bool log_prefetch(struct log *log, uint64_t position, size_t bytes);
/* The same for a record of unknown size. */
bool log_prefetch_record(struct log *log, uint64_t position);
/* The same for the next bytes of a part. True if compaction has removed its segment. */
bool log_prefetch_part(const struct log_part *p, size_t bytes);
/* Data from this position on was written so recently that it needs no prefetch. */
uint64_t log_prefetch_horizon(const struct log *log);
/* True while an operation that has to wait should also request the data that it needs next. */
bool log_prefetch_has_room(const struct log *log);
/* The number of times that log_prefetch has returned false. */
uint64_t log_prefetch_misses(const struct log *log);

/* NULL without log_prefetch_start. */
struct budget_pool *log_budget_pool(const struct log *log);
