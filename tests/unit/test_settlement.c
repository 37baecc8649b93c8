/* The cases of deferral, dead-letter leases, key locks and transactions that test_settlement_model.c does not cover, and
 * the Service Bus settings. */
#define RIG_SEGMENT_BYTES (4 * 1024 * 1024)
#include "topology_rig.h"

#include "engine/key_locks.h"
#include "engine/letter_leases.h"
#include "engine/lookup.h"
#include "engine/memory.h"
#include "engine/seek.h"
#include "engine/transaction.h"
#include "model/metadata/envelope.h"
#include "model/policy/servicebus_settings.h"

static const struct act ann = {0};

static void configure(struct rig *r, const char *queue, const struct servicebus_settings *settings,
                      struct policy policy) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    CHECK(servicebus_settings_check(settings) == NULL);
    servicebus_settings_write(settings, &policy, (struct span){0}, &text);
    const struct span protocols = buf_span(&text);
    static const struct policy_texts no_texts;
    const struct queue_config config = {
        .policy = &policy, .texts = &no_texts, .protocols = &protocols};
    bool created;
    CHECK(engine_queue_configure(r->engine, r->now, s(queue), &config, &ann, &created) == OK);
    buf_release(&text);
}

static void create(struct rig *r, const char *queue, bool requires_session) {
    struct servicebus_settings settings = servicebus_settings_default();
    settings.requires_session = requires_session;
    configure(r, queue, &settings, servicebus_policy_default());
}

static uint64_t enqueue(struct rig *r, const char *key, int64_t delay_ms, int64_t ttl_ms) {
    const struct message_new m = {.key = s(key), .delay_ms = delay_ms, .ttl_ms = ttl_ms};
    struct enqueued done;
    CHECK(engine_enqueue(r->engine, r->now, s("q"), &m, 1, &done) == OK);
    return done.id;
}

static uint64_t claim_one(struct rig *r, const struct key_lock *lock) {
    uint64_t id = 0;
    size_t n;
    CHECK(engine_claim(r->engine, r->now, s("q"), &(struct claim){.count = 1, .lock = lock}, &id,
                       &n) == OK);
    return id;
}

static uint64_t claim_letter(struct rig *r) {
    uint64_t id = 0;
    size_t n;
    CHECK(engine_claim_letters(r->engine, r->now, s("q"), &(struct claim){.count = 1}, &id, &n) ==
          OK);
    return id;
}

static void settle(struct rig *r, uint64_t id, enum settle_action action) {
    const struct settle item = {.action = action,
                                .id = id,
                                .lease = engine_claim_info(r->engine, id).lease,
                                .delay_ms = -1,
                                .error = s("later")};
    enum err result;
    CHECK(engine_settle(r->engine, r->now, s("q"), &item, 1, &result) == OK && result == OK);
}

static void advance(struct rig *r, int64_t ms) {
    r->now += ms;
    while (engine_tick(r->engine, r->now) <= r->now)
        rig_commit(r);
}

static struct queue_view look(struct rig *r, const char *queue) {
    struct queue_view v;
    CHECK(engine_queue(r->engine, s(queue), &v) == OK && queue_view_holds(&v));
    return v;
}

static bool resolves(struct rig *r, const char *name, const char *expected) {
    struct span found;
    enum err e = engine_queue_resolve(r->engine, s(name), &found);
    return expected ? e == OK && span_equal_str(found, expected) : e == ERR_NO_QUEUE;
}

static void names_are_found_without_case(void) {
    static const char *const names[] = {"ORDER",     "Order_", "Orders/EU2", "oRders/eu",
                                        "orders/EV", "orders", "Orders",     "zz"};
    struct rig r;
    rig_begin(&r);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        create(&r, names[i], false);
    CHECK(resolves(&r, "ORDERS/EU", "oRders/eu") && resolves(&r, "orders/eu2", "Orders/EU2"));
    CHECK(resolves(&r, "orders", "orders") && resolves(&r, "ORDERS", "Orders"));
    CHECK(resolves(&r, "ZZ", "zz") && resolves(&r, "order", "ORDER"));
    CHECK(resolves(&r, "orders/e", NULL) && resolves(&r, "zzz", NULL) && resolves(&r, "", NULL));
    rig_end(&r);
}

static void settings_beyond_the_policy_are_kept(void) {
    struct rig r;
    rig_begin(&r);
    struct servicebus_settings given = servicebus_settings_default(), got;
    given.max_delivery_count = INT32_MAX;
    given.ttl_ms = 400 * INT64_C(86400000);
    given.batched_operations = false;
    given.user_metadata = s("a \"note\"");
    configure(&r, "q", &given, servicebus_policy_default());
    rig_restart(&r);
    struct queue_view v = look(&r, "q");
    struct json *owner = servicebus_settings_read(v.policy, v.protocols, &got);
    CHECK(got.max_delivery_count == INT32_MAX && got.ttl_ms == given.ttl_ms);
    CHECK(!got.batched_operations && got.supports_ordering);
    CHECK(span_equal(got.user_metadata, given.user_metadata));
    CHECK(v.effective->message_bytes_max == 256 * 1024 && v.policy->ttl_ms == 0);
    json_free(owner);
    given.max_delivery_count = 0;
    CHECK(servicebus_settings_check(&given) != NULL);
    rig_end(&r);
}

static void the_ttl_is_a_ceiling_and_starts_when_due(void) {
    for (int keeps = 0; keeps < 2; keeps++) {
        struct rig r;
        rig_begin(&r);
        struct servicebus_settings settings = servicebus_settings_default();
        settings.ttl_ms = 10000;
        settings.dead_letters_expired = keeps;
        configure(&r, "q", &settings, servicebus_policy_default());
        uint64_t deferred = enqueue(&r, "", -1, -1);
        settle(&r, claim_one(&r, NULL), SETTLE_DEFER);
        (void)enqueue(&r, "", -1, 99000);
        (void)enqueue(&r, "", 4000, -1);
        advance(&r, 10000);
        CHECK_EQ(look(&r, "q").count[STATE_PENDING], 2);
        advance(&r, 4000);
        CHECK_EQ(look(&r, "q").count[STATE_DEAD], keeps ? 2 : 0);
        CHECK_EQ(look(&r, "q").ledger.discarded, keeps ? 0 : 2);
        uint64_t ids[2];
        size_t n;
        const struct list list = {.state = STATE_PENDING, .kind = PENDING_DEFERRED, .limit = 2};
        engine_list(r.engine, s("q"), &list, ids, &n);
        CHECK(n == 1 && ids[0] == deferred);
        rig_end(&r);
    }
}

static void jobs_skip_a_leased_letter(void) {
    struct rig r;
    rig_begin(&r);
    uint64_t ids[4];
    rig_die(&r, &(struct rig_death){.queue = "q", .error = "first"}, 4, ids);
    uint64_t arrivals = engine_letter_arrivals(r.engine);
    CHECK_EQ(claim_letter(&r), ids[0]);
    CHECK_EQ(engine_letter_arrivals(r.engine), arrivals);
    const struct job_new job = {
        .kind = JOB_REDRIVE, .queue = s("q"), .rate_milli = 1000, .stop_if_ppm = STOP_NEVER};
    uint32_t number;
    CHECK(engine_job_start(r.engine, r.now, &job, &number) == OK);
    advance(&r, 0);
    CHECK_EQ(claim_letter(&r), ids[2]); /* selected, and waiting for the rate limit */
    advance(&r, 1000);
    advance(&r, 1000);
    struct job_view v;
    CHECK(engine_job(r.engine, r.now, number, &v) == OK);
    CHECK(v.counts.skipped[SKIP_TAKEN] == 2 && v.counts.open == 2);
    settle(&r, ids[0], SETTLE_FAIL);
    CHECK(engine_letter_arrivals(r.engine) != arrivals);
    struct message_view m;
    CHECK(engine_message(r.engine, s("q"), ids[0], &m) == OK);
    CHECK(m.state == STATE_DEAD && m.deliveries == 1 && span_equal_str(m.error, "first"));

    uint64_t copy;
    CHECK(engine_edit(r.engine, r.now, s("q"), ids[0], &(struct edit){0}, &ann, &copy) == OK);
    CHECK_EQ(claim_letter(&r), 0);
    CHECK(engine_queue_delete(r.engine, r.now, s("q"), true, &ann) == OK);
    advance(&r, 0);
    CHECK_EQ(engine_stats(r.engine).messages, 0);
    rig_end(&r);
}

static unsigned wakes;

static void count_wake(struct key_lock *lock) {
    (void)lock;
    wakes++;
}

static void add_key(void *ctx, struct span key) {
    buf_add_span(ctx, key);
}

static bool lists(struct rig *r, struct key_list list, const char *expected) {
    struct buf keys;
    buf_init(&keys, SIZE_MAX);
    engine_keys(r->engine, s("q"), &list, add_key, &keys);
    bool is_equal = span_equal_str(buf_span(&keys), expected);
    buf_release(&keys);
    return is_equal;
}

static void a_locked_key_belongs_to_its_holder(void) {
    struct rig r;
    rig_begin(&r);
    create(&r, "q", true);
    uint64_t scheduled = enqueue(&r, "a", 5000, -1), first = enqueue(&r, "a", -1, -1);
    uint64_t other = enqueue(&r, "b", -1, -1);
    struct key_lock lock = {.wake = count_wake}, second = lock;
    struct span key;
    CHECK(engine_key_lock_next(r.engine, r.now, s("q"), &lock, &key) == OK);
    CHECK(span_equal_str(key, "a"));
    CHECK(engine_key_lock(r.engine, r.now, s("q"), s("a"), &second) == ERR_IN_USE);
    CHECK(claim_one(&r, NULL) == other && claim_one(&r, NULL) == 0);
    CHECK(engine_key_lock_next(r.engine, r.now, s("q"), &second, &key) == ERR_NO_MESSAGE);
    CHECK(claim_one(&r, &lock) == first && claim_one(&r, &lock) == 0);
    wakes = 0;
    advance(&r, 5000);
    CHECK(wakes > 0 && claim_one(&r, &lock) == scheduled);

    static const char large[200 * 1024];
    struct span state = span_of(large, sizeof large);
    engine_limit_memory(r.engine, engine_memory(r.engine).used_bytes + 1);
    CHECK(engine_key_state_put(r.engine, r.now, s("q"), s("c"), &state) == OK);
    CHECK(engine_key_state_put(r.engine, r.now, s("q"), s("d"), &state) == ERR_MEMORY_FULL);
    CHECK(lists(&r, (struct key_list){.count = 9}, "cab"));
    CHECK(lists(&r, (struct key_list){.skip = 1, .count = 1}, "a"));
    CHECK(lists(&r, (struct key_list){.since = r.now - 1, .count = 9}, "c"));
    CHECK(lists(&r, (struct key_list){.since = r.now, .count = 9}, ""));

    wakes = 0;
    CHECK(engine_queue_delete(r.engine, r.now, s("q"), true, &ann) == OK);
    CHECK(wakes > 0 && !engine_key_is_held(r.engine, r.now, &lock));
    engine_key_unlock(r.engine, r.now, &lock, NULL);
    rig_restart(&r);
    advance(&r, 0);
    create(&r, "q", true);
    CHECK(!engine_key_state(r.engine, s("q"), s("c"), &state));
    rig_end(&r);
}

static void a_transaction_is_one_frame_or_refused(void) {
    struct rig r;
    rig_begin(&r);
    struct policy policy = servicebus_policy_default();
    policy.messages_max = 12;
    const struct servicebus_settings settings = servicebus_settings_default();
    configure(&r, "q", &settings, policy);
    static const char payload[300 * 1024]; /* several chunks of the log's buffer */
    const struct message_new m = {
        .payload = span_of(payload, sizeof payload), .delay_ms = -1, .ttl_ms = -1};
    struct publish publishes[8];
    for (size_t i = 0; i < 8; i++)
        publishes[i] = (struct publish){.queue = s("q"), .messages = &m, .count = 1};
    struct transaction t = {.publishes = publishes, .publish_count = 8};
    for (uint64_t pending = 8; pending <= 12; pending += 4) {
        uint64_t frames = log_stats(r.log).frames;
        CHECK(engine_commit(r.engine, r.now, &t) == OK);
        CHECK_EQ(log_stats(r.log).frames, frames + 1);
        rig_restart(&r);
        struct queue *watched;
        CHECK(engine_watch(r.engine, r.now, s("q"), &watched) == OK);
        t.publish_count = 5;
        CHECK(engine_commit(r.engine, r.now, &t) == ERR_QUEUE_FULL);
        CHECK_EQ(look(&r, "q").count[STATE_PENDING], pending);
        engine_unwatch(r.engine, watched);
        t.publish_count = 4;
    }
    publishes[0].queue = s("missing");
    CHECK(engine_commit(r.engine, r.now, &t) == ERR_NO_QUEUE);
    CHECK(engine_transaction_begin(r.engine, RIG_SEGMENT_BYTES, true) == ERR_TOO_LARGE);
    rig_end(&r);
}

static void the_end_of_a_seek_wakes_the_holders_of_locks(void) {
    struct rig r;
    rig_begin(&r);
    create(&r, "q", true);
    struct key_lock lock = {.wake = count_wake};
    CHECK(engine_key_lock(r.engine, r.now, s("q"), s("a"), &lock) == OK);
    struct seek *seek = NULL;
    CHECK(engine_seek_begin(r.engine, r.now, &(struct seek_request){.queue = s("q")}, &seek) == OK);
    uint64_t id = enqueue(&r, "a", -1, -1);
    CHECK(claim_one(&r, &lock) == 0);
    wakes = 0;
    engine_seek_free(seek);
    CHECK(wakes > 0 && claim_one(&r, &lock) == id);
    engine_key_unlock(r.engine, r.now, &lock, NULL);
    rig_end(&r);
}

int main(void) {
    RUN(names_are_found_without_case);
    RUN(settings_beyond_the_policy_are_kept);
    RUN(the_ttl_is_a_ceiling_and_starts_when_due);
    RUN(jobs_skip_a_leased_letter);
    RUN(a_locked_key_belongs_to_its_holder);
    RUN(a_transaction_is_one_frame_or_refused);
    RUN(the_end_of_a_seek_wakes_the_holders_of_locks);
    return check_done();
}
