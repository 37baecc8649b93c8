/* F1 A fetched range counts as cached, even if the read failed or the kernel has evicted it again. So a retry ends, at worst in a
 *    blocking read, which also reports any damage.
 * F2 Ranges are forgotten only after a period without fetches, or when the table is full. So F1 also holds for an operation that
 *    needs several slow fetches.
 * F3 A reader opens the segment itself and discards the bytes, so compaction need not wait for it. */
#include "log/log_prefetch.h"

#include "base/crash.h"
#include "base/mem.h"
#include "base/time_budget.h"
#include "log/log_cache.h"
#include "log/log_int.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    READERS_MAX = 8,
    READ_BYTES_MAX = 128 * 1024,
    FETCHES_MAX = 256,
    READ_AHEAD_FETCHES = 64,
    READ_AHEAD_BYTES = 1024 * 1024,
    BUCKETS = 16384,
    PERIOD_MS = 100, /* data is assumed to stay cached for this long */
};

/* Whole pages. */
struct range {
    uint64_t position;
    uint32_t bytes; /* 0: a free bucket */
    bool is_cached; /* otherwise it is being fetched */
};

struct prefetcher {
    struct prefetch_config config;
    struct range known[BUCKETS]; /* open addressing */
    uint16_t used[BUCKETS / 2];  /* indexes into `known` */
    size_t known_count;
    size_t pending_count, pending_bytes; /* queued, running or finished */
    uint64_t misses;
    uint64_t horizon, next_horizon;
    int64_t period_end_ms;
    bool has_fetched; /* in this period */
    struct budget_pool budget_pool;
    pthread_t readers[READERS_MAX];
    size_t reader_count;

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t has_work;
    struct range queue[FETCHES_MAX], finished[FETCHES_MAX];
    size_t queue_head, queue_tail, finished_count;
    bool is_stopping;
};

/* -- reader threads -------------------------------------------------------------------------- */

static void read_range(const struct log *log, struct range r) {
    const int handle = log_segment_open(log->io, log->io_ctx, segment_of(log, r.position));
    if (handle < 0)
        return;
    void *scratch = mem_grow(NULL, MIN(r.bytes, READ_BYTES_MAX));
    for (size_t done = 0; done < r.bytes; done += READ_BYTES_MAX)
        (void)log->io->read(log->io_ctx, handle, (int64_t)offset_of(log, r.position + done),
                            scratch, MIN(r.bytes - done, READ_BYTES_MAX));
    free(scratch);
    log->io->close(log->io_ctx, handle);
}

bool log_prefetch_run(struct log *log) {
    struct prefetcher *p = log->prefetcher;
    pthread_mutex_lock(&p->mutex);
    const bool has_work = p->queue_head != p->queue_tail;
    if (has_work) {
        const struct range r = p->queue[p->queue_head++ % FETCHES_MAX];
        pthread_mutex_unlock(&p->mutex);
        read_range(log, r);
        pthread_mutex_lock(&p->mutex);
        p->finished[p->finished_count++] = r;
    }
    pthread_mutex_unlock(&p->mutex);
    if (has_work && p->config.wake != NULL)
        p->config.wake(p->config.ctx);
    return has_work;
}

/* False if the reader must stop. */
static bool wait_for_work(struct prefetcher *p) {
    pthread_mutex_lock(&p->mutex);
    while (p->queue_head == p->queue_tail && !p->is_stopping)
        pthread_cond_wait(&p->has_work, &p->mutex);
    const bool is_stopping = p->is_stopping;
    pthread_mutex_unlock(&p->mutex);
    return !is_stopping;
}

static void *run_reader(void *arg) {
    crash_register_thread("prefetch");
    struct log *log = arg;
    while (wait_for_work(log->prefetcher))
        (void)log_prefetch_run(log);
    return NULL;
}

void log_prefetch_start(struct log *log, const struct prefetch_config *config) {
    struct prefetcher *p = log->prefetcher = mem_alloc(sizeof *p);
    p->config = *config;
    p->budget_pool.now_us = config->now_us;
    p->budget_pool.slice_us = config->slice_us;
    p->horizon = p->next_horizon = log->durable;
    pthread_mutex_init(&p->mutex, NULL);
    pthread_cond_init(&p->has_work, NULL);
}

void log_prefetch_stop(struct log *log) {
    struct prefetcher *p = log->prefetcher;
    if (p == NULL)
        return;
    pthread_mutex_lock(&p->mutex);
    p->is_stopping = true;
    pthread_mutex_unlock(&p->mutex);
    pthread_cond_broadcast(&p->has_work);
    for (size_t i = 0; i < p->reader_count; i++)
        pthread_join(p->readers[i], NULL);
    pthread_cond_destroy(&p->has_work);
    pthread_mutex_destroy(&p->mutex);
    free(p);
    log->prefetcher = NULL;
}

/* -- known ranges ---------------------------------------------------------------------------- */

/* The range's bucket, or a free one. */
static struct range *find_bucket(struct prefetcher *p, struct range r) {
    size_t i = (size_t)(r.position / PAGE_BYTES * UINT64_C(0x9e3779b97f4a7c15) >> 32) % BUCKETS;
    while (p->known[i].bytes > 0 &&
           (p->known[i].position != r.position || p->known[i].bytes != r.bytes))
        i = (i + 1) % BUCKETS;
    return &p->known[i];
}

static void forget_ranges(struct prefetcher *p) {
    while (p->known_count > 0)
        p->known[p->used[--p->known_count]].bytes = 0;
}

static void remember_range(struct prefetcher *p, struct range r) {
    if (p->known_count == BUCKETS / 2)
        forget_ranges(p);
    struct range *bucket = find_bucket(p, r);
    if (bucket->bytes == 0)
        p->used[p->known_count++] = (uint16_t)(bucket - p->known);
    *bucket = r;
}

static void collect_finished(struct prefetcher *p) {
    if (p->pending_count == 0)
        return;
    p->has_fetched = true;
    pthread_mutex_lock(&p->mutex);
    while (p->finished_count > 0) {
        struct range r = p->finished[--p->finished_count];
        r.is_cached = true;
        remember_range(p, r);
        p->pending_count--;
        p->pending_bytes -= r.bytes;
    }
    pthread_mutex_unlock(&p->mutex);
}

void log_prefetch_turn(struct log *log, int64_t now_ms) {
    struct prefetcher *p = log->prefetcher;
    if (p == NULL)
        return;
    budget_pool_renew(&p->budget_pool);
    collect_finished(p);
    /* Under a heavy load, log_cache_trim evicts data within one period. */
    p->horizon = MAX(p->horizon, log->trim_next * LOG_RANGE_BYTES);
    if (now_ms < p->period_end_ms)
        return;
    if (!p->has_fetched)
        forget_ranges(p);
    p->has_fetched = false;
    p->period_end_ms = now_ms + PERIOD_MS;
    p->horizon = MAX(p->horizon, p->next_horizon);
    p->next_horizon = log->durable;
}

/* -- requests -------------------------------------------------------------------------------- */

static void start_fetch(struct log *log, struct range r) {
    struct prefetcher *p = log->prefetcher;
    remember_range(p, r);
    p->pending_count++;
    p->pending_bytes += r.bytes;
    pthread_mutex_lock(&p->mutex);
    p->queue[p->queue_tail++ % FETCHES_MAX] = r;
    pthread_mutex_unlock(&p->mutex);
    pthread_cond_signal(&p->has_work);
    if (p->config.wake == NULL || p->reader_count >= MIN(p->pending_count, READERS_MAX))
        return;
    if (pthread_create(&p->readers[p->reader_count], NULL, run_reader, log) == 0)
        p->reader_count++;
    else if (p->reader_count == 0)
        (void)log_prefetch_run(log);
}

bool log_prefetch(struct log *log, uint64_t position, size_t bytes) {
    if (position >= log_prefetch_horizon(log) || bytes == 0)
        return true;
    struct prefetcher *p = log->prefetcher;
    const uint64_t offset = offset_of(log, position), begin = offset - offset % PAGE_BYTES;
    const uint64_t end = MIN(roundup(offset + bytes, (uint64_t)PAGE_BYTES), log->segment_bytes);
    struct range r = {.position = position - offset + begin, .bytes = (uint32_t)(end - begin)};
    collect_finished(p);
    const struct range *known = find_bucket(p, r);
    if (known->bytes > 0) {
        r = *known;
    } else {
        r.is_cached = p->config.is_cached(log->io_ctx, log_segment_handle(log, position),
                                          (int64_t)begin, r.bytes);
        if (r.is_cached)
            remember_range(p, r);
        else if (p->pending_count < FETCHES_MAX)
            start_fetch(log, r);
    }
    p->misses += !r.is_cached;
    return r.is_cached;
}

bool log_prefetch_record(struct log *log, uint64_t position) {
    return position >= log_prefetch_horizon(log) ||
           (log_prefetch(log, position, RECORD_HEADER_BYTES) &&
            log_prefetch(log, position, log_record_size(log, position)));
}

uint64_t log_prefetch_horizon(const struct log *log) {
    return log->prefetcher != NULL ? log->prefetcher->horizon : 0;
}

bool log_prefetch_has_room(const struct log *log) {
    const struct prefetcher *p = log->prefetcher;
    return p != NULL && p->pending_count < READ_AHEAD_FETCHES &&
           p->pending_bytes < READ_AHEAD_BYTES;
}

uint64_t log_prefetch_misses(const struct log *log) {
    return log->prefetcher != NULL ? log->prefetcher->misses : 0;
}

struct budget_pool *log_budget_pool(const struct log *log) {
    return log->prefetcher != NULL ? &log->prefetcher->budget_pool : NULL;
}
