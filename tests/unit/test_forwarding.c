/* Seeded runs of forwarding and routing rules on a disk that loses power:
 *
 *     source -> topic -> plain, changed (two actions), broken (a failing filter), relay -> sink (which fills up) */
#define RIG_CHECKPOINTS 2
#include "engine_rig.h"

#include "base/rng.h"
#include "engine/topics.h"

enum { SEEDS = 8, STEPS = 300, SINK_MESSAGES = 150 };

static const struct act act;
static unsigned lost_forwards;

static void create_queue(struct rig *r, const char *name, const char *extensions,
                         const char *rules) {
    struct policy policy = policy_default();
    policy.keep_succeeded_max = 1;
    policy.messages_max = strcmp(name, "sink") == 0 ? SINK_MESSAGES : 0;
    const struct policy_texts texts = {.extensions = span_str(extensions)};
    bool flag;
    CHECK(engine_queue_put(r->engine, r->now, span_str(name), &policy, &texts, &act, &flag) == OK);
    if (rules == NULL)
        return;
    char arguments[256];
    snprintf(arguments, sizeof arguments, "{\"x-nixie-rules\":[%s]}", rules);
    const struct subscription s = {.topic = span_str("topic"),
                                   .queue = span_str(name),
                                   .key_count = 1,
                                   .arguments = span_str(arguments)};
    CHECK(engine_subscribe(r->engine, r->now, &s, &act, &flag) == OK);
}

static void create_all(struct rig *r) {
    while (engine_begin(r->engine, r->now))
        continue;
    const struct exchange_new topic = {
        .name = span_str("topic"), .type = EXCHANGE_FANOUT, .durable = true};
    CHECK(engine_topic_create(r->engine, r->now, &topic, &act) == OK);
    create_queue(r, "source", "{\"forward_to\":\"topic\"}", NULL);
    create_queue(r, "sink", NULL, NULL);
    create_queue(r, "plain", NULL, "{\"name\":\"a\"},{\"name\":\"b\",\"sql\":\"n = 1\"}");
    create_queue(
        r, "changed", NULL,
        "{\"name\":\"a\",\"action\":\"SET id = newid()\"},{\"name\":\"b\",\"action\":\"REMOVE n\"}");
    create_queue(r, "broken", NULL, "{\"name\":\"a\",\"sql\":\"n / 0 = 1\"}");
    create_queue(r, "relay", "{\"forward_to\":\"sink\"}", "{\"name\":\"a\"}");
    rig_commit(r);
}

static struct queue_view view(struct rig *r, const char *name) {
    struct queue_view q = {0};
    CHECK(engine_queue(r->engine, span_str(name), &q) == OK && queue_view_holds(&q));
    return q;
}

/* Returns how many messages have left the source. */
static uint64_t check_counts(struct rig *r) {
    uint64_t forwarded = view(r, "source").ledger.succeeded;
    CHECK_EQ(view(r, "plain").ledger.accepted, forwarded);
    CHECK_EQ(view(r, "changed").ledger.accepted, 2 * forwarded);
    CHECK_EQ(view(r, "broken").ledger.accepted, forwarded);
    CHECK_EQ(view(r, "broken").count[STATE_DEAD], forwarded);
    CHECK_EQ(view(r, "relay").ledger.accepted, forwarded);
    CHECK_EQ(view(r, "sink").ledger.accepted, view(r, "relay").ledger.succeeded);
    return forwarded;
}

static void lose_power(struct rig *r, struct rng *rng) {
    uint64_t before = check_counts(r);
    crash_io_die_in(r->disk, 1 + (unsigned)rng_below(rng, 3));
    if (log_batch_take(r->log) && log_batch_write(r->log) == OK)
        log_batch_done(r->log);
    rig_close(r);
    crash_io_restart(r->disk, true);
    rig_open(r);
    lost_forwards += check_counts(r) < before;
    while (engine_begin(r->engine, r->now))
        continue;
}

static void run_seed(uint64_t seed) {
    static const char payload[2000];
    struct rig r;
    struct rng rng;
    rng_seed(&rng, seed);
    rig_begin(&r);
    crash_io_reseed(r.disk, seed);
    create_all(&r);
    for (unsigned i = 0; i < STEPS && !check_failed_in_case; i++) {
        const struct message_new m = {.payload = span_of(payload, rng_below(&rng, sizeof payload)),
                                      .headers = span_str("{\"n\":1}"),
                                      .delay_ms = (int64_t)rng_below(&rng, 4),
                                      .ttl_ms = -1};
        struct enqueued result;
        CHECK(engine_enqueue(r.engine, r.now, span_str("source"), &m, 1, &result) == OK);
        rig_commit(&r);
        (void)engine_tick(r.engine, r.now += (int64_t)rng_below(&rng, 3));
        if (rng_below(&rng, 30) == 0)
            lose_power(&r, &rng);
        rig_commit(&r);
        (void)engine_clean(r.engine);
        rig_commit(&r);
        while (log_between_batches(r.log))
            continue;
        (void)check_counts(&r);
    }
    for (r.now += 10; engine_tick(r.engine, r.now) <= r.now;)
        rig_commit(&r);
    rig_restart(&r);
    CHECK_EQ(check_counts(&r), STEPS);
    CHECK_EQ(view(&r, "sink").count[STATE_PENDING], SINK_MESSAGES);
    CHECK_EQ(view(&r, "relay").count[STATE_DEAD], STEPS - SINK_MESSAGES);
    rig_end(&r);
}

static void every_message_is_forwarded_once(void) {
    for (uint64_t seed = 1; seed <= SEEDS && !check_failed_in_case; seed++)
        run_seed(seed);
    CHECK(lost_forwards > 0);
}

int main(void) {
    RUN(every_message_is_forwarded_once);
    return check_done();
}
