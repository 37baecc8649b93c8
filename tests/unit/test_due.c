/* What time does to many at once. */
#include "engine/upkeep.h"
#include "sim/purge.h"
#include "topology_rig.h"

#define MANY 500

/* Slots that were used before, in no order, are given out again the other way round. */
static void use_slots(struct rig *r) {
    declare(r, "before", NULL);
    for (int i = 0; i < MANY; i++)
        CHECK_EQ(publish(r, "", "before"), 1);
    uint64_t n;
    CHECK(purge_all(r->engine, r->now, s("before"), &n) == OK);
    CHECK_EQ(n, MANY);
}

static void tick(struct rig *r, int64_t ms) {
    r->now += ms;
    while (engine_tick(r->engine, r->now) <= r->now)
        continue;
}

/* How many messages of the queue, the first to go first, have an id below that of the one before. */
static int out_of_order(struct rig *r, const char *queue) {
    int wrong = 0;
    uint64_t last = 0, id;
    for (int i = 0; i < MANY; i++, last = id) {
        id = hold(r, queue);
        wrong += id <= last;
    }
    return wrong;
}

static void expired_in_one_millisecond(void) {
    struct rig r;
    topology_begin(&r);
    use_slots(&r);
    declare(&r, "wait",
            "{\"x-message-ttl\":50,\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":"
            "\"work\"}");
    declare(&r, "work", NULL);
    for (int i = 0; i < MANY; i++)
        CHECK_EQ(publish(&r, "", "wait"), 1);
    topology_restart(&r);
    tick(&r, 50);
    CHECK_EQ(ready(&r, "work"), MANY);
    CHECK_EQ(out_of_order(&r, "work"), 0);
    rig_end(&r);
}

/* To how many queues they go counts as work: one turn moves a part of them, and the rest comes in order,
 * also after a crash. */
static void expired_into_many_queues(void) {
    struct rig r;
    char name[16];
    topology_begin(&r);
    exchange(&r, "copies", EXCHANGE_FANOUT);
    for (int i = 0; i < 20; i++) {
        snprintf(name, sizeof name, "copy-%d", i);
        declare(&r, name, NULL);
        bind(&r, "copies", name, "", NULL);
    }
    declare(&r, "wait", "{\"x-message-ttl\":50,\"x-dead-letter-exchange\":\"copies\"}");
    for (int i = 0; i < MANY; i++)
        CHECK_EQ(publish(&r, "", "wait"), 1);
    r.now += 50;
    CHECK(engine_tick(r.engine, r.now) <= r.now);
    uint64_t moved = ready(&r, "copy-0");
    CHECK(moved > 0 && moved < MANY / 2);
    CHECK_EQ(ready(&r, "copy-19"), moved);
    topology_restart(&r);
    tick(&r, 0);
    for (int i = 0; i < 20; i += 19) {
        snprintf(name, sizeof name, "copy-%d", i);
        CHECK_EQ(ready(&r, name), MANY);
        CHECK_EQ(out_of_order(&r, name), 0);
    }
    rig_end(&r);
}

/* Their leases end together: they die in their order. */
static void leases_of_one_millisecond(void) {
    struct rig r;
    topology_begin(&r);
    use_slots(&r);
    declare(&r, "work", "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"dead\"}");
    declare(&r, "dead", NULL);
    struct policy p = policy_default();
    p.max_retries = 1;
    const struct policy_texts texts = {0};
    const struct act act = {0};
    bool created;
    CHECK(engine_queue_put(r.engine, r.now, s("work"), &p, &texts, &act, &created) == OK);
    const struct claim claim = {.count = 1, .bytes_max = SIZE_MAX, .lease_ms = 1000};
    for (int i = 0; i < MANY; i++)
        CHECK_EQ(publish(&r, "", "work"), 1);
    for (int i = 0; i < MANY; i++) {
        uint64_t id;
        size_t n;
        CHECK(engine_claim(r.engine, r.now, s("work"), &claim, &id, &n) == OK && n == 1);
    }
    tick(&r, 1000);
    CHECK_EQ(out_of_order(&r, "dead"), 0);
    rig_end(&r);
}

static bool is_held(struct rig *r, const char *queue) {
    struct queue_view q;
    CHECK(engine_queue(r->engine, s(queue), &q) == OK);
    return q.count[STATE_PROCESSING] == 1;
}

static void claim_for(struct rig *r, const char *queue, int64_t lease_ms) {
    const struct claim claim = {.count = 1, .lease_ms = lease_ms, .bytes_max = SIZE_MAX};
    uint64_t id;
    size_t n;
    declare(r, queue, NULL);
    CHECK_EQ(publish(r, "", queue), 1);
    CHECK(engine_claim(r->engine, r->now, s(queue), &claim, &id, &n) == OK && n == 1);
}

/* Time in which no worker was heard does not count, and all get a moment to report. */
static void leases_outlast_an_absence(void) {
    struct rig r;
    topology_begin(&r);
    claim_for(&r, "short", 2000);
    claim_for(&r, "long", 60000);
    r.now += 100000;
    engine_came_back(r.engine, r.now, 100000);
    tick(&r, 0);
    CHECK(is_held(&r, "short") && is_held(&r, "long"));
    claim_for(&r, "new", 2000);
    tick(&r, 2000);
    CHECK(!is_held(&r, "new"));
    tick(&r, LIMIT_REPORT_MS - 2001);
    CHECK(is_held(&r, "short"));
    tick(&r, 1);
    CHECK(!is_held(&r, "short"));
    tick(&r, 60000 - LIMIT_REPORT_MS - 1);
    CHECK(is_held(&r, "long"));
    tick(&r, 1);
    CHECK(!is_held(&r, "long"));
    rig_end(&r);
}

static void leases_outlast_a_restart(void) {
    struct rig r;
    topology_begin(&r);
    CHECK_EQ(engine_newest_change(r.engine), 0);
    claim_for(&r, "work", 2000);
    topology_restart(&r);
    CHECK(engine_newest_change(r.engine) == r.now);
    r.now += 3600000;
    engine_came_back(r.engine, r.now, 0);
    tick(&r, LIMIT_REPORT_MS - 1);
    CHECK(is_held(&r, "work"));
    tick(&r, 1);
    CHECK(!is_held(&r, "work"));
    rig_end(&r);
}

int main(void) {
    RUN(expired_in_one_millisecond);
    RUN(expired_into_many_queues);
    RUN(leases_of_one_millisecond);
    RUN(leases_outlast_an_absence);
    RUN(leases_outlast_a_restart);
    return check_done();
}
