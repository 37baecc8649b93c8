/* The log removes finished messages from the page cache, and nothing that would be expensive to read back. */
#define RIG_SEGMENT_BYTES (3 * 1024 * 1024) /* so that ranges span segments */

#include "base/clock.h"
#include "base/le.h"
#include "engine/upkeep.h"
#include "log/log_cache.h"
#include "log/log_int.h"
#include "log/log_prefetch.h"
#include "topology_rig.h"

enum { RANGES = 16, MESSAGES = 32, PAYLOAD_BYTES = 16 * 1024, LARGE_BYTES = 2 * 1024 * 1024 };

static struct rig rig;
static uint64_t uncached[4 * RANGES]; /* bytes of each range */
static unsigned transient_writes, early_writebacks;
static const uint8_t payload[LARGE_BYTES];

static void note_uncached(void *ctx, int handle, int64_t offset, int64_t n) {
    uint8_t header[SEGMENT_HEADER_BYTES];
    CHECK(crash_io_table.read(ctx, handle, 0, header, sizeof header) == 0);
    uint64_t begin = le_get64(header + 16) * RIG_SEGMENT_BYTES + (uint64_t)offset;
    uint64_t end = begin + (uint64_t)n;
    CHECK(n > 0 && offset + n <= RIG_SEGMENT_BYTES && end <= log_durable(rig.log));
    for (uint64_t at = begin; at < end; at += PAGE_BYTES)
        uncached[at / LOG_RANGE_BYTES] += PAGE_BYTES;
}

static int write_transient(void *ctx, int handle, int64_t offset, const void *p, size_t n) {
    transient_writes++;
    return crash_io_table.write(ctx, handle, offset, p, n);
}

static void note_writeback(void *ctx, int handle, int64_t offset, int64_t n) {
    (void)ctx, (void)handle;
    CHECK(n > 0 && offset + n <= RIG_SEGMENT_BYTES);
    early_writebacks++;
}

static uint64_t newest_range(void) {
    return log_end(rig.log) / LOG_RANGE_BYTES;
}

static unsigned uncached_ranges(void) {
    unsigned n = 0;
    for (size_t i = 0; i < sizeof uncached / sizeof *uncached; i++)
        n += uncached[i] > 0;
    return n;
}

static void begin(void) {
    static struct log_io io;
    io = crash_io_table;
    io.uncache = note_uncached;
    io.write_transient = write_transient;
    io.start_writeback = note_writeback;
    transient_writes = early_writebacks = 0;
    memset(uncached, 0, sizeof uncached);
    topology_begin(&rig);
    rig.log->io = &io;
}

static void enqueue(const char *queue, size_t bytes, int count) {
    const struct message_new m = {.payload = span_of(payload, bytes), .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    for (int i = 0; i < count; i++)
        CHECK(engine_enqueue(rig.engine, rig.now, s(queue), &m, 1, &done) == OK);
}

/* Claims and finishes messages, and commits. */
static void consume(int count) {
    const struct rig_death all = {.queue = "q"};
    uint64_t ids[MESSAGES];
    rig_claim(&rig, &all, (size_t)count, ids);
    (void)engine_clean(rig.engine);
    rig_settle(&rig, &all, SETTLE_SUCCEED, ids, (size_t)count);
    (void)log_between_batches(rig.log);
}

static void cycle_until(uint64_t range, int count) {
    while (newest_range() < range) {
        enqueue("q", PAYLOAD_BYTES, count);
        consume(count);
    }
}

static void finished_messages_leave_the_cache_once(void) {
    begin();
    cycle_until(RANGES, MESSAGES);
    CHECK_EQ(uncached[0], LOG_RANGE_BYTES - RIG_SEGMENT_BYTES); /* there is no segment 0 */
    for (int i = 1; i < RANGES - LOG_RANGES_KEPT - 1; i++)
        CHECK_EQ(uncached[i], LOG_RANGE_BYTES);
    for (int i = RANGES - LOG_RANGES_KEPT; i <= RANGES; i++)
        CHECK_EQ(uncached[i], 0);
    rig_end(&rig);
}

static void leave_unfinished(int count, uint64_t expected_uncached) {
    uint64_t ids[MESSAGES];
    begin();
    cycle_until(2, MESSAGES);
    enqueue("idle", 1, count);
    cycle_until(4, MESSAGES);
    rig_die(&rig, &(struct rig_death){.queue = "failing", .permanent = true}, (size_t)count, ids);
    cycle_until(RANGES, MESSAGES);
    for (int i = 1; i <= 5; i++)
        CHECK_EQ(uncached[i], i == 2 || i == 4 ? expected_uncached : LOG_RANGE_BYTES);
    rig_end(&rig);
}

static void pending_messages_and_dead_letters_stay(void) {
    leave_unfinished(17, 0);
}

static void a_few_messages_do_not_keep_a_range(void) {
    leave_unfinished(16, LOG_RANGE_BYTES);
}

static void evicted_data_needs_a_prefetch_however_new_it_is(void) {
    begin();
    static const int64_t slice_us = 4000;
    log_prefetch_start(
        rig.log, &(struct prefetch_config){.now_us = clock_monotonic_us, .slice_us = &slice_us});
    cycle_until(RANGES, MESSAGES);
    log_prefetch_turn(rig.log, 0);
    CHECK(uncached_ranges() > 1);
    CHECK_EQ(log_prefetch_horizon(rig.log), uncached_ranges() * LOG_RANGE_BYTES);
    rig_end(&rig);
}

/* Range 4 begins in the middle of segment 5, and only the payload reaches into it. */
static void keeps_both_ranges(void (*add)(void)) {
    begin();
    while (log_end(rig.log) < 5 * (uint64_t)RIG_SEGMENT_BYTES) {
        enqueue("q", PAYLOAD_BYTES, MESSAGES);
        consume(MESSAGES);
    }
    add();
    CHECK_EQ(newest_range(), 4);
    cycle_until(RANGES, MESSAGES);
    for (int i = 2; i <= 5; i++)
        CHECK_EQ(uncached[i], i == 3 || i == 4 ? 0 : LOG_RANGE_BYTES);
    rig_end(&rig);
}

static void add_large_message(void) {
    enqueue("idle", LARGE_BYTES, 1);
}

static void add_shared_payload(void) {
    exchange(&rig, "t", EXCHANGE_FANOUT);
    declare(&rig, "a", NULL);
    declare(&rig, "b", NULL);
    bind(&rig, "t", "a", "", NULL);
    bind(&rig, "t", "b", "", NULL);
    const struct message_new m = {.payload = span_of(payload, LARGE_BYTES), .ttl_ms = -1};
    const struct publish p = {.topic = s("t"), .messages = &m, .count = 1};
    struct enqueued done;
    CHECK(engine_publish(rig.engine, rig.now, &p, &done) == OK);
}

static void a_payload_keeps_every_range_that_it_touches(void) {
    keeps_both_ranges(add_large_message);
    keeps_both_ranges(add_shared_payload);
}

static void publish_until(uint64_t range) {
    while (newest_range() < range) {
        enqueue("q", PAYLOAD_BYTES, MESSAGES);
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
        (void)log_between_batches(rig.log);
    }
}

static void a_backlog_stays_until_it_is_consumed(void) {
    begin();
    publish_until(RANGES - 2);
    CHECK(uncached_ranges() == 0 && transient_writes == 0);
    cycle_until(RANGES + 2, MESSAGES); /* the consumer is now about four ranges into the backlog */
    CHECK(uncached[1] == LOG_RANGE_BYTES && uncached[6] == 0);
    rig_end(&rig);
}

static void transient_writes_end_when_a_backlog_grows(void) {
    begin();
    cycle_until(LOG_RANGES_KEPT + 2, MESSAGES);
    publish_until(newest_range() + UINT64_C(2) * LOG_RANGES_KEPT);
    unsigned before = transient_writes;
    publish_until(newest_range() + 1);
    CHECK(before > 0 && transient_writes == before);
    rig_end(&rig);
}

static bool survives_power_loss(bool syncs_lie) {
    begin();
    cycle_until(LOG_RANGES_KEPT + 2, MESSAGES);
    CHECK(transient_writes > 0);
    crash_io_lie(rig.disk, syncs_lie);
    early_writebacks = 0;
    enqueue("q", PAYLOAD_BYTES, MESSAGES);
    rig_commit(&rig);
    CHECK(early_writebacks > 0);
    uint64_t sum = engine_checksum(rig.engine);
    rig_close(&rig);
    bool survives = true;
    struct crash_io *original = rig.disk;
    for (uint64_t seed = 0; seed < 3; seed++) {
        rig.disk = crash_io_copy(original);
        crash_io_reseed(rig.disk, seed);
        crash_io_restart(rig.disk, true);
        rig_open(&rig);
        survives &= engine_checksum(rig.engine) == sum;
        rig_end(&rig);
    }
    crash_io_free(original);
    return survives;
}

static void transient_writes_are_durable(void) {
    CHECK(survives_power_loss(false));
    CHECK(!survives_power_loss(true)); /* negative control */
}

static void a_real_file_keeps_its_data(void) {
    static uint8_t written[LARGE_BYTES + 1000], found[sizeof written];
    for (size_t i = 0; i < sizeof written; i++)
        written[i] = (uint8_t)(i % 251);
    FILE *file = tmpfile();
    assert(file != NULL);
    int fd = fileno(file);
    CHECK(log_io_posix.write_transient(NULL, fd, 8, written, sizeof written) == 0);
    log_io_posix.start_writeback(NULL, fd, 8, LARGE_BYTES);
    CHECK(log_io_posix.sync(NULL, fd) == 0);
    log_io_posix.uncache(NULL, fd, 0, LARGE_BYTES);
    CHECK(log_io_posix.read(NULL, fd, 8, found, sizeof found) == 0);
    CHECK(memcmp(written, found, sizeof found) == 0);
    fclose(file);
}

static void a_light_load_leaves_the_cache_alone(void) {
    begin();
    cycle_until(RANGES, 1);
    CHECK_EQ(uncached_ranges(), 0);
    CHECK(early_writebacks <= log_stats(rig.log).segments_made); /* batches that span two files */
    rig_end(&rig);
}

/* Retention holds the log at a size at which its oldest ranges qualify. */
static void trimming_continues_during_compaction(void) {
    begin();
    log_limit(rig.log, 200 * (int64_t)RIG_SEGMENT_BYTES);
    engine_keep_succeeded(rig.engine, 4);
    cycle_until(RANGES, MESSAGES);
    CHECK(log_oldest(rig.log) > 1 && log_bytes(rig.log) > (LOG_RANGES_KEPT + 2) * LOG_RANGE_BYTES);
    for (int i = 3; i < RANGES - LOG_RANGES_KEPT - 1; i++)
        CHECK_EQ(uncached[i], LOG_RANGE_BYTES);
    rig_end(&rig);
}

int main(void) {
    RUN(finished_messages_leave_the_cache_once);
    RUN(pending_messages_and_dead_letters_stay);
    RUN(a_few_messages_do_not_keep_a_range);
    RUN(evicted_data_needs_a_prefetch_however_new_it_is);
    RUN(a_payload_keeps_every_range_that_it_touches);
    RUN(a_backlog_stays_until_it_is_consumed);
    RUN(transient_writes_end_when_a_backlog_grows);
    RUN(transient_writes_are_durable);
    RUN(a_real_file_keeps_its_data);
    RUN(a_light_load_leaves_the_cache_alone);
    RUN(trimming_continues_during_compaction);
    return check_done();
}
