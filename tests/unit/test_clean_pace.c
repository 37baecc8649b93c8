/* A saturated event loop compacts once per iteration, however much the iteration appended. */
#define RIG_SEGMENT_BYTES (4 * 1024 * 1024)

#include "engine/upkeep.h"
#include "log/log_prefetch.h"
#include "topology_rig.h"

enum { PAYLOAD_BYTES = 16 * 1024, MESSAGES = 100, ITERATIONS = 24 };

static void run_iteration(struct rig *r) {
    static const uint8_t payload[PAYLOAD_BYTES];
    const struct message_new m = {
        .payload = span_of(payload, sizeof payload), .delay_ms = -1, .ttl_ms = -1};
    const struct rig_death all = {.queue = "q"};
    struct enqueued done;
    uint64_t ids[MESSAGES];
    for (int i = 0; i < MESSAGES; i++)
        CHECK(engine_enqueue(r->engine, r->now, s("q"), &m, 1, &done) == OK);
    rig_claim(r, &all, MESSAGES, ids);
    rig_settle(r, &all, SETTLE_SUCCEED, ids, MESSAGES);
    (void)engine_clean(r->engine);
    rig_commit(r);
}

static void compaction_keeps_pace_with_large_iterations(void) {
    struct rig r;
    rig_begin(&r);
    engine_keep_succeeded(r.engine, 0);
    for (int i = 0; i < ITERATIONS; i++)
        run_iteration(&r);
    CHECK(log_bytes(r.log) < UINT64_C(4) * RIG_SEGMENT_BYTES);
    rig_end(&r);
}

static const int64_t slice_us = 500;

/* Each reading takes more than a slice. */
static int64_t slow_clock_us(void) {
    static int64_t now_us;
    return now_us += 2 * slice_us;
}

static bool is_always_cached(void *io_ctx, int handle, int64_t offset, size_t n) {
    (void)io_ctx, (void)handle, (void)offset, (void)n;
    return true;
}

static void begin_with_slices(struct rig *r) {
    rig_begin(r);
    engine_keep_succeeded(r->engine, 0);
    log_prefetch_start(r->log, &(struct prefetch_config){.is_cached = is_always_cached,
                                                         .now_us = slow_clock_us,
                                                         .slice_us = &slice_us});
}

static void time_slices_defer_only_a_bounded_backlog(void) {
    struct rig r;
    begin_with_slices(&r);
    for (int i = 0; i < ITERATIONS; i++)
        run_iteration(&r);
    CHECK(log_bytes(r.log) < UINT64_C(4) * RIG_SEGMENT_BYTES);
    rig_end(&r);
}

static void compaction_is_behind_until_later_slices_have_caught_up(void) {
    struct rig r;
    begin_with_slices(&r);
    for (int i = 0; i < ITERATIONS && !engine_compaction_is_behind(r.engine); i++)
        run_iteration(&r);
    CHECK(engine_compaction_is_behind(r.engine));
    int steps = 0;
    for (; steps < 1000 && engine_compaction_is_behind(r.engine); steps++) {
        (void)engine_clean(r.engine);
        rig_commit(&r);
    }
    CHECK(steps > 1 && steps < 1000);
    rig_end(&r);
}

int main(void) {
    RUN(compaction_keeps_pace_with_large_iterations);
    RUN(time_slices_defer_only_a_bounded_backlog);
    RUN(compaction_is_behind_until_later_slices_have_caught_up);
    return check_done();
}
