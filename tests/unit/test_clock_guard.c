/* The cases of a wrong clock that tests/sim/clock_world.c does not cover. */
#include "topology_rig.h"

#include "engine/archive.h"
#include "engine/clock_guard.h"
#include "engine/key_locks.h"
#include "engine/store/context.h"
#include "engine/tokens.h"
#include "engine/upkeep.h"
#include "model/policy/servicebus_settings.h"

#define MINUTE INT64_C(60000)
#define HOUR (60 * MINUTE)
#define JUMP (400 * 24 * HOUR)
#define GRACE (10 * MINUTE)

static const struct act ann = {0};
static struct steady_clock steady;
static int64_t true_ms, offset_ms;

static void tick(struct rig *r) {
    while (engine_tick(r->engine, r->now) <= r->now)
        rig_commit(r);
}

static void start(struct rig *r) {
    engine_clock_set_grace(r->engine, GRACE);
    r->now = engine_clock_start(r->engine, &steady, true_ms + offset_ms, true_ms * 1000);
}

static void begin(struct rig *r) {
    topology_begin(r);
    true_ms = r->now;
    offset_ms = 0;
    start(r);
}

static void pass(struct rig *r, int64_t ms) {
    true_ms += ms;
    r->now = engine_clock_read(r->engine, &steady, true_ms + offset_ms, true_ms * 1000);
    tick(r);
}

static void shift(struct rig *r, int64_t to_ms) {
    offset_ms = to_ms;
    pass(r, 1);
}

static bool is_in_grace(const struct rig *r) {
    return engine_clock_status(r->engine).grace_since != 0;
}

static void configure(struct rig *r, struct policy policy, bool has_sessions) {
    struct servicebus_settings settings = servicebus_settings_default();
    settings.requires_session = true;
    struct buf text;
    buf_init(&text, SIZE_MAX);
    if (has_sessions)
        servicebus_settings_write(&settings, &policy, (struct span){0}, &text);
    const struct span protocols = buf_span(&text);
    static const struct policy_texts no_texts;
    const struct queue_config config = {
        .policy = &policy, .texts = &no_texts, .protocols = has_sessions ? &protocols : NULL};
    bool is_new;
    CHECK(engine_queue_configure(r->engine, r->now, s("q"), &config, &ann, &is_new) == OK);
    buf_release(&text);
}

static uint64_t enqueue(struct rig *r, int64_t ttl_ms) {
    const struct message_new m = {.key = s("a"), .delay_ms = -1, .ttl_ms = ttl_ms};
    struct enqueued done = {0};
    CHECK(engine_enqueue(r->engine, r->now, s("q"), &m, 1, &done) == OK);
    return done.id;
}

static void ignore_wake(struct key_lock *lock) {
    (void)lock;
}

static uint64_t claim_in_session(struct rig *r) {
    struct key_lock lock = {.wake = ignore_wake};
    CHECK(engine_key_lock(r->engine, r->now, s("q"), s("a"), &lock) == OK);
    const struct claim claim = {.count = 1, .bytes_max = SIZE_MAX, .lock = &lock};
    uint64_t id = 0;
    size_t n;
    CHECK(engine_claim(r->engine, r->now, s("q"), &claim, &id, &n) == OK);
    if (n > 0)
        settle_with(r, "q", id, SETTLE_SUCCEED, NULL, NULL);
    engine_key_unlock(r->engine, r->now, &lock, NULL);
    return id;
}

static void a_session_keeps_its_order(void) {
    struct rig r;
    begin(&r);
    configure(&r, policy_default(), true);
    const uint64_t before = enqueue(&r, HOUR);
    shift(&r, JUMP);
    const uint64_t during = enqueue(&r, -1);
    CHECK_EQ(claim_in_session(&r), 0);
    offset_ms = 0;
    r.now = engine_clock_read(r.engine, &steady, true_ms, true_ms * 1000);
    const uint64_t after = enqueue(&r, -1); /* before the correction has run */
    tick(&r);
    topology_restart(&r);
    CHECK_EQ(claim_in_session(&r), before);
    CHECK_EQ(claim_in_session(&r), during);
    CHECK_EQ(claim_in_session(&r), after);
    rig_end(&r);
}

static void a_breaker_that_opened_in_the_future_closes(void) {
    struct rig r;
    begin(&r);
    struct policy policy = policy_default();
    policy.breaker = (struct breaker_policy){.is_on = true,
                                             .share_ppm = 500000,
                                             .outcomes_min = 1,
                                             .probes = 1,
                                             .window_ms = MINUTE,
                                             .open_ms = MINUTE};
    configure(&r, policy, false);
    shift(&r, JUMP);
    enqueue(&r, -1);
    enqueue(&r, -1);
    settle_with(&r, "q", hold(&r, "q"), SETTLE_FAIL, "Timeout", "no answer");
    shift(&r, 0);
    CHECK_EQ(hold(&r, "q"), 0);
    pass(&r, 2 * MINUTE);
    CHECK(hold(&r, "q") != 0);
    rig_end(&r);
}

static bool is_duplicate(struct rig *r, const char *key) {
    const struct message_new m = {.idempotency_key = s(key), .delay_ms = -1, .ttl_ms = -1};
    const struct publish p = {.topic = s("t"), .messages = &m, .count = 1};
    struct enqueued done = {0};
    CHECK(engine_publish(r->engine, r->now, &p, &done) == OK);
    return done.duplicate;
}

static void topic_keys_snapshots_and_sessions_are_held(void) {
    struct rig r;
    begin(&r);
    declare(&r, "q", NULL);
    exchange(&r, "t", EXCHANGE_FANOUT);
    bind(&r, "t", "q", "", NULL);
    struct snapshot_build *build;
    const struct snapshot_new wanted = {
        .name = s("snap"), .queue = s("q"), .lifetime_ms = 9 * HOUR};
    CHECK(engine_snapshot_begin(r.engine, r.now, &wanted, &build) == OK);
    for (bool is_done = false; !is_done;)
        CHECK(engine_snapshot_step(build, r.now, &is_done) == OK);
    engine_snapshot_free(build);
    CHECK(!is_duplicate(&r, "before"));
    CHECK(engine_session_end(r.engine, r.now, 1, r.now + HOUR) == OK);

    shift(&r, JUMP);
    CHECK(!is_duplicate(&r, "during"));
    CHECK(engine_session_end(r.engine, r.now, 2, r.now + HOUR) == OK);
    shift(&r, 0);
    struct snapshot_view snapshot;
    CHECK(engine_snapshot(r.engine, r.now, s("snap"), &snapshot));
    CHECK(engine_session_has_ended(r.engine, 1));
    CHECK(is_duplicate(&r, "before") && is_duplicate(&r, "during"));
    pass(&r, 2 * HOUR);
    CHECK(!is_duplicate(&r, "before") && !is_duplicate(&r, "during"));
    rig_end(&r);
}

static void an_idle_server_restarts_without_a_grace_period(void) {
    struct rig r;
    begin(&r);
    configure(&r, policy_default(), false);
    enqueue(&r, -1);
    for (int i = 0; i < 100; i++)
        pass(&r, 5 * MINUTE);
    topology_restart(&r);
    start(&r);
    CHECK(!is_in_grace(&r));
    topology_restart(&r);
    true_ms += HOUR;
    start(&r);
    CHECK(is_in_grace(&r));
    rig_end(&r);
}

static void a_step_back_beyond_the_jump_undoes_only_the_jump(void) {
    struct rig r;
    begin(&r);
    configure(&r, policy_default(), true);
    const uint64_t id = enqueue(&r, HOUR);
    shift(&r, JUMP);
    shift(&r, -JUMP);
    CHECK(r.now <= true_ms && r.now > true_ms - MINUTE && !is_in_grace(&r));
    CHECK_EQ(claim_in_session(&r), id);
    shift(&r, HOUR);
    CHECK(r.now == true_ms + HOUR && is_in_grace(&r));
    shift(&r, 0);
    CHECK(r.now == true_ms && !is_in_grace(&r));
    rig_end(&r);
}

static void a_purge_removes_withheld_messages(void) {
    enum { WITHHELD = 1100 }; /* more than one step removes */
    struct rig r;
    begin(&r);
    configure(&r, policy_default(), false);
    const struct message_new delayed = {.delay_ms = 3 * HOUR, .ttl_ms = HOUR};
    struct enqueued done;
    CHECK(engine_enqueue(r.engine, r.now, s("q"), &delayed, 1, &done) == OK);
    for (int i = 0; i < WITHHELD; i++) {
        enqueue(&r, HOUR);
        rig_commit(&r);
    }
    shift(&r, 2 * HOUR);
    struct purge purge = {.scope = PURGE_READY};
    while (!purge.is_over)
        CHECK(engine_queue_purge_some(r.engine, r.now, s("q"), &ann, &purge) == OK);
    CHECK_EQ(purge.count, WITHHELD);
    shift(&r, 0);
    CHECK_EQ(hold(&r, "q"), 0);
    pass(&r, 3 * HOUR);
    CHECK_EQ(hold(&r, "q"), done.id);
    rig_end(&r);
}

static void other_nodes_prolong_the_grace_period(void) {
    struct rig r;
    begin(&r);
    engine_clock_compare(r.engine, r.now, CLOCK_SKEW_MIN_MS - 1);
    CHECK(!is_in_grace(&r));
    engine_clock_compare(r.engine, r.now, CLOCK_SKEW_MIN_MS);
    pass(&r, 2 * GRACE);
    CHECK(is_in_grace(&r));
    engine_clock_compare(r.engine, r.now, 0);
    tick(&r);
    CHECK(!is_in_grace(&r));
    rig_end(&r);
}

/* Starting again with another offset is what a failover does. */
static void a_node_with_a_slow_clock_does_not_move_time_back(void) {
    struct rig r;
    begin(&r);
    engine_clock_compare(r.engine, r.now, JUMP);
    CHECK_EQ(engine_clock_status(r.engine).jump_ms, JUMP);
    offset_ms = -JUMP;
    start(&r);
    CHECK(r.now >= true_ms && is_in_grace(&r));
    rig_end(&r);
}

static void the_jump_of_a_node_with_a_fast_clock_is_undone(void) {
    struct rig r;
    begin(&r);
    pass(&r, HOUR);
    offset_ms = 5 * MINUTE;
    start(&r);
    engine_clock_compare(r.engine, r.now, offset_ms);
    offset_ms = 0;
    start(&r);
    CHECK(r.now == true_ms && !is_in_grace(&r));
    rig_end(&r);
}

static void a_cause_keeps_its_recent_counts(void) {
    const struct rig_death death = {.queue = "q", .error = "boom", .permanent = true};
    static uint64_t ids[1000];
    struct rig r;
    begin(&r);
    rig_die(&r, &death, 1, ids);
    pass(&r, 30 * HOUR);
    rig_die(&r, &death, 20, ids);
    pass(&r, 3 * HOUR);
    for (int i = 0; i < 5; i++) /* more than one step counts */
        rig_die(&r, &death, 1000, ids);
    shift(&r, JUMP);
    rig_die(&r, &death, 300, ids);
    shift(&r, 0);
    for (int i = 0; i < 100; i++) { /* the correction pauses for the disk */
        rig_commit(&r);
        pass(&r, 10);
    }
    topology_restart(&r);
    uint64_t hour, day;
    group_window(group_at(&r.engine->st, 1), r.now, &hour, &day);
    CHECK_EQ(hour, 5300);
    CHECK_EQ(day, 5320);
    rig_end(&r);
}

int main(void) {
    RUN(a_cause_keeps_its_recent_counts);
    RUN(a_session_keeps_its_order);
    RUN(a_breaker_that_opened_in_the_future_closes);
    RUN(topic_keys_snapshots_and_sessions_are_held);
    RUN(an_idle_server_restarts_without_a_grace_period);
    RUN(a_step_back_beyond_the_jump_undoes_only_the_jump);
    RUN(a_purge_removes_withheld_messages);
    RUN(other_nodes_prolong_the_grace_period);
    RUN(a_node_with_a_slow_clock_does_not_move_time_back);
    RUN(the_jump_of_a_node_with_a_fast_clock_is_undone);
    return check_done();
}
