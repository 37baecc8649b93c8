/* Prefetching with a page cache that never keeps anything. tests/crash/test_cold_reads.py uses the real one. */
#include "damage_rig.h"

#include "engine/store/prefetch.h"

enum { COUNT = 20, LEASE_MS = 1000 };

static struct rig rig;
static uint64_t ids[COUNT];

static bool is_never_cached(void *io_ctx, int handle, int64_t offset, size_t n) {
    (void)io_ctx, (void)handle, (void)offset, (void)n;
    return false;
}

static int64_t now_us(void) {
    return 0;
}

static void begin_with(const char *arguments) {
    static const uint8_t payload[9000];
    const struct message_new m = {.payload = span_of(payload, sizeof payload), .ttl_ms = -1};
    damage_begin(&rig, 1);
    if (arguments != NULL)
        declare(&rig, "q", arguments);
    for (size_t i = 0; i < COUNT; i++) {
        struct enqueued result;
        CHECK(engine_enqueue(rig.engine, rig.now, s("q"), &m, 1, &result) == OK);
        ids[i] = result.id;
    }
    rig_commit(&rig);
    static const int64_t slice_us = 4000;
    log_prefetch_start(rig.log, &(struct prefetch_config){.is_cached = is_never_cached,
                                                          .now_us = now_us,
                                                          .slice_us = &slice_us});
}

static void begin(void) {
    begin_with(NULL);
}

static size_t run_fetches(void) {
    size_t count = 0;
    while (log_prefetch_run(rig.log))
        count++;
    return count;
}

/* The number of claimed messages. */
static size_t claim_all(bool is_one_shot) {
    const struct claim claim = {
        .count = COUNT, .lease_ms = LEASE_MS, .bytes_max = SIZE_MAX, .is_one_shot = is_one_shot};
    size_t n;
    const enum err e = engine_claim(rig.engine, rig.now, s("q"), &claim, (uint64_t[COUNT]){0}, &n);
    CHECK_EQ(e, n > 0 ? OK : ERR_UNCACHED);
    return n;
}

static void a_claim_reads_ahead_and_requests_each_record_once(void) {
    begin();
    CHECK_EQ(claim_all(false), 0);
    CHECK(log_prefetch_run(rig.log));
    CHECK_EQ(claim_all(false), 1);
    CHECK_EQ(run_fetches(), COUNT - 1);
    CHECK_EQ(claim_all(false), COUNT - 1);
    rig_end(&rig);
}

static void slow_and_failing_fetches_end_the_wait(void) {
    begin();
    bad_sectors[bad_sector_count++] = slot_position(slot_of(&rig, ids[3]));
    for (size_t i = 0; i < COUNT; i++) {
        CHECK_EQ(claim_all(true), 0);
        CHECK(log_prefetch_run(rig.log));
        log_prefetch_turn(rig.log, (int64_t)i * 1000);
    }
    bad_sector_count = 0;
    CHECK_EQ(claim_all(true), COUNT);
    log_prefetch_turn(rig.log, COUNT * 1000);
    CHECK(!engine_prefetch(rig.engine, ids, 1, PREFETCH_RECORD));
    rig_end(&rig);
}

static void a_one_shot_claim_does_not_read_past_expired_messages(void) {
    begin_with("{\"x-message-ttl\":10}");
    rig.now += 10;
    CHECK_EQ(claim_all(true), 0);
    CHECK(log_prefetch_run(rig.log));
    CHECK_EQ(claim_all(true), 0);
    CHECK_EQ(queue_in_use(&rig.engine->st, s("q"))->ready, COUNT - 1);
    rig_end(&rig);
}

static void a_length_limit_waits_for_a_consumer_and_then_for_its_own_fetch(void) {
    begin_with("{\"x-max-length\":20}");
    struct queue *q;
    CHECK(engine_watch(rig.engine, rig.now, s("q"), &q) == OK);
    for (size_t i = 0; i < 2; i++)
        CHECK(engine_enqueue(rig.engine, rig.now, s("q"), &(struct message_new){.ttl_ms = -1}, 1,
                             &(struct enqueued){0}) == OK);
    CHECK_EQ(claim_all(false), 0);
    CHECK(log_prefetch_run(rig.log));
    (void)engine_trim(rig.engine, rig.now);
    CHECK_EQ(q->ready, COUNT + 2);
    (void)engine_trim(rig.engine, rig.now); /* the consumer has not asked again */
    CHECK_EQ(q->ready, COUNT + 1);
    CHECK(log_prefetch_run(rig.log));
    (void)engine_trim(rig.engine, rig.now);
    CHECK_EQ(q->ready, COUNT);
    engine_unwatch(rig.engine, q);
    rig_end(&rig);
}

static void leases_expire_in_order_once_their_messages_are_cached(void) {
    begin();
    CHECK_EQ(claim_all(true), 0);
    CHECK_EQ(run_fetches(), COUNT);
    CHECK_EQ(claim_all(true), COUNT);
    log_prefetch_turn(rig.log, 0);
    log_prefetch_turn(rig.log, 1000); /* forgets the fetches */
    rig.now += LEASE_MS;
    for (size_t i = 0; i < COUNT; i++) {
        CHECK_EQ(engine_tick(rig.engine, rig.now), rig.now + PREFETCH_RETRY_MS);
        for (size_t k = 0; k < COUNT; k++)
            CHECK((slot_of(&rig, ids[k])->state == STATE_PROCESSING) == (k >= i));
        CHECK(log_prefetch_run(rig.log));
    }
    rig_end(&rig);
}

int main(void) {
    RUN(a_claim_reads_ahead_and_requests_each_record_once);
    RUN(slow_and_failing_fetches_end_the_wait);
    RUN(a_one_shot_claim_does_not_read_past_expired_messages);
    RUN(a_length_limit_waits_for_a_consumer_and_then_for_its_own_fetch);
    RUN(leases_expire_in_order_once_their_messages_are_cached);
    return check_done();
}
