/* Deleted queues that hold dead letters. */
#include "topology_rig.h"

#include "base/clock.h"
#include "log/record.h"

#define MANY 3000 /* more than a turn removes */

static const struct act nobody;

static void vacate(struct rig *r, const char *queue) {
    CHECK(engine_queue_vacate(r->engine, r->now, s(queue), &nobody) == OK);
}

static void fill(struct rig *r) {
    declare(r, "q", NULL);
    CHECK_EQ(publish(r, "", "q"), 1);
    reject(r, "q");
    for (int i = 0; i < MANY; i++)
        CHECK_EQ(publish(r, "", "q"), 1);
}

static bool is_there(struct rig *r, const char *queue) {
    struct queue_view v;
    return engine_queue(r->engine, s(queue), &v) == OK;
}

static void tick(struct rig *r) {
    while (engine_tick(r->engine, r->now) <= r->now)
        continue;
}

/* What is on its way out is not told, nor there again when the name is used at once. */
static void what_waited_is_gone_at_once(void) {
    struct rig r;
    topology_begin(&r);
    fill(&r);
    uint64_t held = hold(&r, "q");
    vacate(&r, "q");
    CHECK_EQ(view(&r, "q").count[STATE_PENDING], 0);
    CHECK_EQ(view(&r, "q").count[STATE_PROCESSING], 0);
    CHECK_EQ(dead(&r, "q"), 1);
    CHECK_EQ(publish(&r, "", "q"), 0);
    const struct settle item = {.action = SETTLE_REJECT, .id = held};
    enum err result;
    CHECK(engine_settle(r.engine, r.now, s("q"), &item, 1, &result) == ERR_NO_QUEUE);
    topology_restart(&r);
    CHECK_EQ(hold(&r, "q"), 0);
    declare(&r, "q", NULL);
    CHECK_EQ(ready(&r, "q"), 0);
    CHECK_EQ(hold(&r, "q"), 0);
    CHECK_EQ(dead(&r, "q"), 1);
    CHECK_EQ(view(&r, "q").ledger.discarded, MANY);
    rig_end(&r);
}

static void it_goes_with_its_last_letter(void) {
    struct rig r;
    topology_begin(&r);
    fill(&r);
    vacate(&r, "q");
    tick(&r);
    uint64_t id = first_id(&r, "q", STATE_DEAD);
    CHECK(engine_discard(r.engine, r.now, s("q"), id, DISCARD_OBSOLETE, &nobody) == OK);
    tick(&r);
    CHECK(!is_there(&r, "q"));
    CHECK(engine_undiscard(r.engine, r.now, s("q"), id, &nobody) == OK);
    CHECK(is_there(&r, "q"));
    CHECK(engine_discard(r.engine, r.now, s("q"), id, DISCARD_OBSOLETE, &nobody) == OK);
    uint64_t queues = engine_stats(r.engine).queues;
    r.now += LIMIT_UNDISCARD_MS;
    tick(&r);
    CHECK_EQ(engine_stats(r.engine).queues, queues - 1);
    rig_end(&r);
}

static void one_without_letters_goes_at_once(void) {
    struct rig r;
    topology_begin(&r);
    declare(&r, "q", NULL);
    vacate(&r, "q");
    CHECK(!is_there(&r, "q"));
    CHECK(engine_queue_vacate(r.engine, r.now, s("q"), &nobody) == ERR_NO_QUEUE);
    rig_end(&r);
}

/* Whoever asks comes again; each time a part goes, however many ask. */
static void it_makes_way_in_parts(void) {
    struct rig r;
    topology_begin(&r);
    fill(&r);
    vacate(&r, "q");
    uint64_t left = MANY;
    for (int turns = MANY / RECORD_GONE_IDS; turns > 0; turns--) {
        bool is_last = turns == 1;
        for (int i = 0; i < 3; i++)
            CHECK(engine_queue_is_free(r.engine, s("q")) == is_last);
        left -= RECORD_GONE_IDS;
        CHECK_EQ(engine_stats(r.engine).messages, left + 1);
        CHECK(engine_queue_is_free(r.engine, s("another")));
        (void)engine_trim(r.engine, r.now);
        if (turns == 2)
            topology_restart(&r); /* killed half-way */
    }
    declare(&r, "q", NULL);
    CHECK_EQ(publish(&r, "", "q"), 1);
    CHECK_EQ(ready(&r, "q"), 1);
    CHECK_EQ(dead(&r, "q"), 1);
    CHECK_EQ(view(&r, "q").ledger.discarded, MANY);
    rig_end(&r);
}

/* A letter that goes there waits until there is nothing else. */
static void a_redrive_brings_it_back_in_parts(void) {
    struct rig r;
    topology_begin(&r);
    fill(&r);
    vacate(&r, "q");
    const struct job_new job = {
        .kind = JOB_REDRIVE, .queue = s("q"), .stop_if_ppm = STOP_NEVER, .act = nobody};
    uint32_t number;
    CHECK(engine_job_start(r.engine, r.now, &job, &number) == OK);
    CHECK(engine_stats(r.engine).messages > MANY - 2 * RECORD_GONE_IDS);
    while (engine_tick(r.engine, r.now) != TIME_NEVER)
        r.now += 5;
    CHECK_EQ(ready(&r, "q"), 1);
    CHECK_EQ(view(&r, "q").ledger.discarded, MANY);
    rig_end(&r);
}

int main(void) {
    RUN(what_waited_is_gone_at_once);
    RUN(it_goes_with_its_last_letter);
    RUN(one_without_letters_goes_at_once);
    RUN(it_makes_way_in_parts);
    RUN(a_redrive_brings_it_back_in_parts);
    return check_done();
}
