/* Publishing to a topic: atomicity, shared ids, deduplication and delay. */
#define RIG_CHECKPOINTS 20
#include "engine/memory.h"
#include "model/metadata/metadata.h"
#include "sim/purge.h"
#include "topology_rig.h"

#define HOUR_MS 3600000

static struct enqueued results[LIMIT_BATCH];
static char filler[300000];

static void begin(struct rig *r) {
    topology_begin(r);
    exchange(r, "t", EXCHANGE_FANOUT);
    declare(r, "a", NULL);
    declare(r, "b", NULL);
    bind(r, "t", "a", "", NULL);
    bind(r, "t", "b", "", NULL);
}

static enum err send_batch(struct rig *r, const char *topic, const struct message_new *m,
                           size_t n) {
    return engine_publish(r->engine, r->now,
                          &(struct publish){.topic = s(topic), .messages = m, .count = n}, results);
}

static enum err send_keyed(struct rig *r, const char *key) {
    return send_batch(r, "t", &(struct message_new){.idempotency_key = s(key)}, 1);
}

/* Replaces every segment of the log, and removes all messages. */
static void churn(struct rig *r) {
    for (int i = 0; i < 20; i++) {
        uint64_t purged;
        CHECK(send_batch(r, "t", &(struct message_new){.payload = span_of(filler, sizeof filler)},
                         1) == OK);
        CHECK(purge_all(r->engine, r->now, s("a"), &purged) == OK);
        CHECK(purge_all(r->engine, r->now, s("b"), &purged) == OK);
        do
            rig_commit(r);
        while (engine_clean(r->engine));
    }
    CHECK(log_bytes(r->log) < 5 * RIG_SEGMENT_BYTES);
}

static void key_survives_compaction_until_it_expires(void) {
    struct rig r;
    begin(&r);
    uint64_t idle_bytes = engine_memory(r.engine).used_bytes;
    CHECK(send_keyed(&r, "k") == OK);
    uint64_t id = results[0].id;
    churn(&r);
    topology_restart(&r);
    r.now += HOUR_MS - 1;
    CHECK(send_keyed(&r, "k") == OK && results[0].duplicate && results[0].id == id);
    CHECK(engine_memory(r.engine).used_bytes > idle_bytes);
    r.now += 1000;
    while (engine_tick(r.engine, r.now) <= r.now)
        continue;
    topology_restart(&r);
    CHECK(engine_memory(r.engine).used_bytes == idle_bytes);
    CHECK(send_keyed(&r, "k") == OK && results[0].queues == 2);
    rig_end(&r);
}

static void batch_beyond_one_frame_stores_nothing(void) {
    struct rig r;
    begin(&r);
    const struct message_new m[] = {
        {.payload = span_of(filler, sizeof filler), .idempotency_key = s("k")},
        {.payload = span_of(filler, sizeof filler)},
        {.payload = span_of(filler, sizeof filler)},
        {.payload = span_of(filler, sizeof filler)}};
    CHECK(send_batch(&r, "t", m, 4) == ERR_TOO_LARGE);
    CHECK(ready(&r, "a") == 0 && ready(&r, "b") == 0);
    CHECK(send_batch(&r, "t", m, 1) == OK && results[0].queues == 2);
    rig_end(&r);
}

static void fan_out_in_steps_keeps_id_and_delay(void) {
    struct rig r;
    char name[16];
    begin(&r);
    CHECK(engine_exchange_declare(
              r.engine, r.now, &(struct exchange_new){.name = s("d"), .is_delayed = true}) == OK);
    CHECK(engine_bind(r.engine, r.now,
                      &(struct binding_new){
                          .source = s("t"), .destination = s("d"), .to_exchange = true}) == OK);
    for (int i = 0; i < LIMIT_PUBLISH_QUEUES; i++) {
        snprintf(name, sizeof name, "q%d", i);
        declare(&r, name, NULL);
        bind(&r, "d", name, "", NULL);
    }
    struct publish_rest rest = {0};
    const struct message_new m = {.headers = s("{\"x-delay\":500}")};
    const struct publish p = {
        .topic = s("t"), .messages = &m, .count = 1, .is_partial = true, .rest = &rest};
    int steps = 0;
    do
        CHECK(engine_publish(r.engine, r.now, &p, results) == OK);
    while (++steps < 10 && rest.queues != NULL);
    CHECK(steps == 3 && results[0].queues == LIMIT_PUBLISH_QUEUES + 2);
    CHECK(hold(&r, "a") == results[0].id);
    struct message_view last = message(&r, name, first_id(&r, name, STATE_PENDING));
    CHECK(last.publish_id == results[0].id && last.available_at == r.now + 500);
    rig_end(&r);
}

int main(void) {
    RUN(key_survives_compaction_until_it_expires);
    RUN(batch_beyond_one_frame_stores_nothing);
    RUN(fan_out_in_steps_keeps_id_and_delay);
    return check_done();
}
