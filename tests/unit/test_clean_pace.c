/* A saturated event loop compacts once per iteration, however much the iteration appended. */
#define RIG_SEGMENT_BYTES (4 * 1024 * 1024)

#include "engine/upkeep.h"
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

int main(void) {
    RUN(compaction_keeps_pace_with_large_iterations);
    return check_done();
}
