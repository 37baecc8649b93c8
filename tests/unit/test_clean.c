/* Cleaning when room is short: succeeded messages make way, what keeps their idempotency keys known stays, and a story does not grow
 * without end. */
#define RIG_SEGMENT_BYTES (256 * 1024)

#include "engine/upkeep.h"
#include "topology_rig.h"

#define PAYLOAD 20000
#define CAPACITY (12 * RIG_SEGMENT_BYTES)

static void begin(struct rig *r, unsigned percent) {
    rig_begin(r);
    crash_io_capacity(r->disk, CAPACITY);
    engine_keep_succeeded(r->engine, percent);
}

static void upkeep(struct rig *r) {
    rig_commit(r);
    while (engine_clean(r->engine))
        rig_commit(r);
    rig_commit(r);
}

/* Accepted, done and succeeded at once; 0 = there was no room. */
static uint64_t work_one(struct rig *r, const char *key) {
    static char text[PAYLOAD + 1];
    memset(text, 'x', PAYLOAD);
    const struct message_new m = {.payload = span_str(text),
                                  .idempotency_key = span_str(key),
                                  .max_retries = 3,
                                  .delay_ms = -1,
                                  .ttl_ms = -1};
    struct enqueued done;
    enum err e = engine_enqueue(r->engine, r->now, s("q"), &m, 1, &done);
    if (e != OK || done.duplicate)
        return e == OK ? done.id : 0;
    const struct rig_death all = {.queue = "q"};
    uint64_t id;
    rig_claim(r, &all, 1, &id);
    rig_settle(r, &all, SETTLE_SUCCEED, &id, 1);
    CHECK(id == done.id);
    upkeep(r);
    r->now++;
    return id;
}

static bool is_there(struct rig *r, uint64_t id) {
    struct message_view v;
    return engine_message(r->engine, s("q"), id, &v) == OK;
}

/* Forty times what there is room for goes through a queue that holds one at a time. */
static void succeeded_ones_make_way(void) {
    struct rig r;
    begin(&r, 10);
    uint64_t first = 0, last = 0;
    for (int i = 0; i < 40 * CAPACITY / PAYLOAD && (last || !i); i++) {
        last = work_one(&r, NULL);
        first = first ? first : last;
        CHECK(!log_stats(r.log).full);
    }
    CHECK(last != 0);
    CHECK(!is_there(&r, first));
    CHECK(is_there(&r, last - 1) && is_there(&r, last)); /* the oldest go */
    struct queue_view q;
    CHECK(engine_queue(r.engine, s("q"), &q) == OK && queue_view_holds(&q));
    CHECK(q.count[STATE_SUCCEEDED] >= CAPACITY / 10 / PAYLOAD / 2);
    rig_restart(&r);
    rig_end(&r);
}

/* Without a share that is worth less than all of it, they stay until there is no room. */
static void they_stay_where_they_may(void) {
    struct rig r;
    begin(&r, 100);
    int n = 0;
    uint64_t first = work_one(&r, NULL);
    while (work_one(&r, NULL) && n < 10 * CAPACITY / PAYLOAD)
        n++;
    CHECK(n < CAPACITY / PAYLOAD);
    CHECK(log_stats(r.log).full && is_there(&r, first));
    rig_end(&r);
}

static void keys_stay_known(void) {
    struct rig r;
    begin(&r, 10);
    uint64_t first = work_one(&r, "k"), last = first;
    for (int i = 0; i < 4 * CAPACITY / PAYLOAD && last; i++) {
        char key[20];
        snprintf(key, sizeof key, "k%d", i);
        last = work_one(&r, key);
    }
    CHECK(last != 0);
    struct message_view v;
    CHECK(engine_message(r.engine, s("q"), first, &v) == OK);
    CHECK(v.state == STATE_SUCCEEDED && v.payload.n == 0 && v.is_emptied);
    CHECK(engine_message(r.engine, s("q"), last, &v) == OK);
    CHECK(v.payload.n == PAYLOAD && !v.is_emptied);
    CHECK(work_one(&r, "k") == first);
    rig_restart(&r);
    CHECK(work_one(&r, "k") == first);

    r.now += 3600 * 1000; /* the window is over, and so is their retention */
    while (engine_tick(r.engine, r.now) <= r.now)
        rig_commit(&r);
    CHECK(!is_there(&r, first));
    CHECK(work_one(&r, "k") > last);
    rig_end(&r);
}

struct told {
    uint32_t first, last; /* attempts */
};

static void note_line(void *ctx, const struct history_entry *entry) {
    struct told *told = ctx;
    if (told->first == 0)
        told->first = entry->attempt;
    told->last = entry->attempt;
}

/* One that every worker gives back, as often as three times the disk would hold. */
static void what_is_given_back_for_ever_fills_no_disk(void) {
    struct rig r;
    begin(&r, 10);
    const struct message_new m = {
        .payload = s("x"), .max_retries = 3, .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    CHECK(engine_enqueue(r.engine, r.now, s("q"), &m, 1, &done) == OK);
    const struct rig_death all = {.queue = "q", .worker = "ann"};
    uint64_t written = 0;
    uint32_t tries = 0;
    for (uint64_t id; written < 3 * CAPACITY; tries++) {
        rig_claim(&r, &all, 1, &id);
        rig_settle(&r, &all, tries == 500 ? SETTLE_FAIL : SETTLE_RELEASE, &id, 1);
        r.now += 3600 * 1000; /* longer than any backoff */
        (void)engine_tick(r.engine, r.now);
        upkeep(&r);
        written = log_end(r.log);
    }
    CHECK(!log_stats(r.log).full);
    CHECK(engine_stats(r.engine).live_bytes < 64 * 1024);
    struct told told = {0};
    uint32_t omitted;
    CHECK(engine_history(r.engine, s("q"), done.id, note_line, &told, &omitted) == OK);
    CHECK(told.first == 1 && told.last == tries);
    CHECK_EQ(omitted, tries - LIMIT_ATTEMPTS_FIRST - LIMIT_ATTEMPTS_LAST);
    rig_restart(&r);
    rig_end(&r);
}

static void a_large_queue_record_is_recovered_and_relocated(void) {
    static char text[LIMIT_EXTRAS + 1];
    snprintf(text, sizeof text, "{\"x\":\"%0*d\"}", LIMIT_EXTRAS - 8, 0);
    const struct span protocols = span_str(text);
    const struct policy policy = policy_default();
    static const struct policy_texts texts;
    const struct queue_config config = {
        .policy = &policy, .texts = &texts, .protocols = &protocols};
    struct rig r;
    bool is_created;
    begin(&r, 10);
    CHECK_EQ(
        engine_queue_configure(r.engine, r.now, s("q"), &config, &(struct act){0}, &is_created),
        OK);
    /* Recovery and compaction skip large data in all segments but the last. */
    for (int i = 0; i < 4 * RIG_SEGMENT_BYTES / PAYLOAD; i++) {
        CHECK(work_one(&r, NULL) != 0);
        rig_restart(&r);
        engine_keep_succeeded(r.engine, 10);
    }
    for (int i = 0; i < CAPACITY / PAYLOAD; i++)
        CHECK(work_one(&r, NULL) != 0);
    CHECK(log_oldest(r.log) > 1);
    rig_restart(&r);
    rig_end(&r);
}

int main(void) {
    RUN(a_large_queue_record_is_recovered_and_relocated);
    RUN(succeeded_ones_make_way);
    RUN(they_stay_where_they_may);
    RUN(keys_stay_known);
    RUN(what_is_given_back_for_ever_fills_no_disk);
    return check_done();
}
