/* Corners of the space policy (engine/store/space.h) that random workloads rarely reach. */
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/lineage.h"
#include "engine_rig.h"

#define LIMIT (8 * RIG_SEGMENT_BYTES)

static const struct act OPERATOR = {0};
static struct rig rig;

static void fill(void) {
    while (!log_stats(rig.log).full) {
        rig_enqueue(&rig, &(struct rig_death){.queue = "q"}, 500);
        rig_commit(&rig);
    }
}

static void begin(void) {
    rig_begin(&rig);
    log_limit(rig.log, LIMIT);
    rig_commit(&rig);
}

static void write_garbage_until_refused(enum log_use use) {
    while (log_has_room(rig.log, use, STATE_RECORD_BYTES))
        emit_engine(rig.engine);
    rig_commit(&rig);
}

static void run(void) {
    for (int i = 0; i < 300; i++) {
        rig.now += 100;
        (void)engine_tick(rig.engine, rig.now);
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
        while (log_between_batches(rig.log))
            ;
    }
}

static void stalled_compaction_exceeds_the_limit_temporarily(void) {
    begin();
    fill();
    write_garbage_until_refused(LOG_USE_CLEAN);
    run();
    CHECK(log_has_room(rig.log, LOG_USE_CLAIM, LOG_DEATH_ROOM));
    CHECK(engine_queue_delete(rig.engine, rig.now, span_str("q"), true, &OPERATOR) == OK);
    run();
    CHECK(!log_stats(rig.log).full);
    CHECK(crash_io_counts(rig.disk).bytes <= LIMIT);
    rig_end(&rig);
}

static void audit_entries_cannot_stop_consumers(void) {
    begin();
    fill();
    for (int pass = 0; pass < 3; pass++) {
        while (engine_queue_pause(rig.engine, rig.now, span_str("q"), true, &OPERATOR) == OK)
            CHECK(engine_queue_pause(rig.engine, rig.now, span_str("q"), false, &OPERATOR) == OK);
        CHECK(log_has_room(rig.log, LOG_USE_CLAIM, LOG_DEATH_ROOM));
        run();
    }
    uint64_t end = log_end(rig.log);
    run();
    CHECK_EQ(log_end(rig.log), end); /* compaction rests when it has nothing to gain */
    rig_end(&rig);
}

static void an_expired_message_waits_for_room_to_move(void) {
    begin();
    struct policy policy = policy_default();
    policy.ttl_ms = 1000;
    policy.target_reasons = 1U << REASON_EXPIRED;
    const struct policy_texts texts = {.target = span_str("q")};
    bool created;
    CHECK(engine_queue_put(rig.engine, rig.now, span_str("delay"), &policy, &texts, &OPERATOR,
                           &created) == OK);
    rig_enqueue(&rig, &(struct rig_death){.queue = "delay"}, 10);
    fill();
    write_garbage_until_refused(LOG_USE_OPTIONAL);
    for (int i = 0; i < 10; i++)
        emit_engine(rig.engine);
    const struct queue *delay = queue_by_name(&rig.engine->st, span_str("delay"));
    rig.now += 2000;
    (void)engine_tick(rig.engine, rig.now);
    CHECK_EQ(delay->count[STATE_PENDING], 10);
    run();
    CHECK_EQ(delay->ledger.moved_out, 10);
    rig_end(&rig);
}

int main(void) {
    RUN(stalled_compaction_exceeds_the_limit_temporarily);
    RUN(audit_entries_cannot_stop_consumers);
    RUN(an_expired_message_waits_for_room_to_move);
    return check_done();
}
