/* Changes of the backlog (engine/backlog.h), mostly of the time to live and interrupted partway. */
#include "engine/backlog.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/lineage.h"
#include "engine_rig.h"

enum { MESSAGES = 3 * COST_STEP / COST_READ, TTL_MS = 3600 * 1000 };

static struct rig rig;
static int64_t sent_at;

static const struct queue *queue(void) {
    return queue_by_name(&rig.engine->st, span_str("q"));
}

static enum err step(int64_t ttl_ms, struct backlog_update *u) {
    struct policy policy = queue()->effective.base;
    policy.ttl_ms = ttl_ms;
    return engine_backlog_update(rig.engine, rig.now, span_str("q"), &policy, u);
}

static void put(int64_t ttl_ms) {
    struct policy policy = queue()->effective.base;
    policy.ttl_ms = ttl_ms;
    bool is_created;
    CHECK(engine_queue_put(rig.engine, rig.now, span_str("q"), &policy, &queue()->effective.texts,
                           &(struct act){0}, &is_created) == OK);
}

static void begin_change(void) {
    rig_begin(&rig);
    sent_at = rig.now;
    rig_enqueue(&rig, &(struct rig_death){.queue = "q"}, MESSAGES);
    struct backlog_update u = {0};
    CHECK(step(TTL_MS, &u) == OK && !u.is_done);
    rig_commit(&rig);
}

static void change(int64_t ttl_ms) {
    for (struct backlog_update u = {0}; !u.is_done;)
        CHECK(step(ttl_ms, &u) == OK);
    put(ttl_ms);
}

static void run(void) {
    for (int i = 0; i < 100; i++) {
        rig.now += 100;
        (void)engine_tick(rig.engine, rig.now);
        (void)engine_clean(rig.engine);
        rig_commit(&rig);
        while (log_between_batches(rig.log))
            ;
    }
}

static void end_with_ttl(int64_t ttl_ms) {
    run();
    rig_restart(&rig);
    const struct engine_state *st = &rig.engine->st;
    CHECK(queue()->effective.base.ttl_ms == ttl_ms && !queue()->backlog_change.is_pending);
    for (uint64_t id = 1; id <= MESSAGES; id++)
        CHECK(slot_extra(st, slot_at(st, slot_find(st, id)))->expires_at ==
              (ttl_ms ? sent_at + ttl_ms : 0));
    rig_end(&rig);
}

static void resumes_after_a_restart(void) {
    begin_change();
    rig_restart(&rig);
    end_with_ttl(TTL_MS);
}

static void resumes_after_a_full_disk(void) {
    begin_change();
    log_limit(rig.log, 8 * RIG_SEGMENT_BYTES);
    rig_commit(&rig);
    while (log_room(rig.log) > RIG_SEGMENT_BYTES &&
           log_has_room(rig.log, LOG_USE_CLAIM, STATE_RECORD_BYTES))
        emit_engine(rig.engine);
    struct backlog_update u = {0};
    enum err err = OK;
    while (err == OK && !u.is_done)
        err = step(TTL_MS, &u);
    CHECK(err == ERR_DISK_FULL);
    end_with_ttl(TTL_MS);
}

static void a_second_change_reaches_every_message(void) {
    for (int64_t ttl_ms = 0; ttl_ms <= 2 * TTL_MS; ttl_ms += TTL_MS) {
        begin_change();
        change(ttl_ms);
        end_with_ttl(ttl_ms);
    }
}

static void a_new_policy_supersedes_it(void) {
    for (int64_t ttl_ms = TTL_MS; ttl_ms <= 2 * TTL_MS; ttl_ms += TTL_MS) {
        begin_change();
        CHECK(step(TTL_MS, &(struct backlog_update){0}) ==
              OK); /* updates a third of the messages */
        put(ttl_ms);
        rig_commit(&rig);
        rig_restart(&rig);
        end_with_ttl(ttl_ms);
    }
}

/* The message's own limit equals its queue's. In format 11, it counts as inherited. */
static void a_message_keeps_its_own_limit(void) {
    for (unsigned format = OWN_MAX_RETRIES_FORMAT - 1; format <= OWN_MAX_RETRIES_FORMAT; format++) {
        rig_begin(&rig);
        log_limit_format(rig.log, format);
        const struct message_new items[] = {{.max_retries = 3, .ttl_ms = -1}, {.ttl_ms = -1}};
        struct enqueued done[2];
        CHECK(engine_enqueue(rig.engine, rig.now, span_str("q"), items, 2, done) == OK);
        struct policy policy = queue()->effective.base;
        CHECK_EQ(policy.max_retries, 3);
        policy.max_retries = 5;
        for (struct backlog_update u = {0}; !u.is_done;)
            CHECK(engine_backlog_update(rig.engine, rig.now, span_str("q"), &policy, &u) == OK);
        rig_restart(&rig);
        const struct engine_state *st = &rig.engine->st;
        const struct slot *own = slot_at(st, slot_find(st, 1)),
                          *inherited = slot_at(st, slot_find(st, 2));
        const bool is_stored = format == OWN_MAX_RETRIES_FORMAT;
        CHECK(own->has_own_max_retries == is_stored && own->max_retries == (is_stored ? 3 : 5));
        CHECK(!inherited->has_own_max_retries && inherited->max_retries == 5);
        rig_end(&rig);
    }
}

int main(void) {
    RUN(resumes_after_a_restart);
    RUN(resumes_after_a_full_disk);
    RUN(a_second_change_reaches_every_message);
    RUN(a_new_policy_supersedes_it);
    RUN(a_message_keeps_its_own_limit);
    return check_done();
}
