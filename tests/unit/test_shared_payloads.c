/* Payloads that are stored once for all copies of a published message. */
#define RIG_CHECKPOINTS 20
#include "engine/store/context.h"
#include "sim/purge.h"
#include "topology_rig.h"

enum { QUEUES = 50, PAYLOAD_BYTES = 100000 };

static uint8_t payload[PAYLOAD_BYTES];

static const char *name_of(int queue) {
    static char name[16];
    snprintf(name, sizeof name, "q%d", queue);
    return name;
}

static void begin(struct rig *r, int queues, const char *arguments) {
    for (size_t i = 0; i < sizeof payload; i++)
        payload[i] = (uint8_t)(i * 7 % 251);
    topology_begin(r);
    exchange(r, "t", EXCHANGE_FANOUT);
    for (int i = 0; i < queues; i++) {
        declare(r, name_of(i), arguments);
        bind(r, "t", name_of(i), "", NULL);
    }
}

/* Returns the number of bytes that the log grew by. */
static uint64_t fan_out(struct rig *r, bool is_partial) {
    const struct message_new m = {.payload = span_of(payload, sizeof payload), .ttl_ms = -1};
    const struct publish p = {
        .topic = s("t"), .messages = &m, .count = 1, .is_partial = is_partial};
    struct enqueued result;
    uint64_t before = log_end(r->log);
    CHECK(engine_publish(r->engine, r->now, &p, &result) == OK);
    return log_end(r->log) - before;
}

static bool has_payload(struct rig *r, const char *queue, enum state state) {
    return span_equal(message(r, queue, first_id(r, queue, state)).payload,
                      span_of(payload, sizeof payload));
}

static void purge(struct rig *r, const char *queue) {
    uint64_t purged;
    CHECK(purge_all(r->engine, r->now, s(queue), &purged) == OK);
}

/* Adds garbage until compaction has removed the oldest segment. */
static void compact_oldest(struct rig *r) {
    const struct message_new m = {.payload = span_of(payload, sizeof payload), .ttl_ms = -1};
    struct enqueued result;
    for (uint64_t oldest = log_oldest(r->log); log_oldest(r->log) == oldest; rig_commit(r)) {
        CHECK(engine_enqueue(r->engine, r->now, s("garbage"), &m, 1, &result) == OK);
        purge(r, "garbage");
        (void)engine_clean(r->engine);
    }
    rig_commit(r);
    rig_commit(r);
}

static void stored_once_until_the_last_copy_is_gone(void) {
    for (int is_partial = 0; is_partial < 2; is_partial++) {
        struct rig r;
        begin(&r, QUEUES, NULL);
        CHECK(fan_out(&r, is_partial) < PAYLOAD_BYTES + QUEUES * 300);
        compact_oldest(&r);
        CHECK(engine_stats(r.engine).cleaned_bytes < 2 * PAYLOAD_BYTES);
        topology_restart(&r);
        for (int i = 0; i < QUEUES; i++) {
            CHECK(engine_stats(r.engine).live_bytes > PAYLOAD_BYTES);
            CHECK(has_payload(&r, name_of(i), STATE_PENDING));
            purge(&r, name_of(i));
        }
        CHECK(engine_stats(r.engine).live_bytes < PAYLOAD_BYTES);
        for (uint64_t end = log_end(r.log); log_oldest(r.log) <= end / RIG_SEGMENT_BYTES;)
            compact_oldest(&r);
        topology_restart(&r);
        CHECK(payload_by_number(&r.engine->st.payloads, 1) == NULL);
        rig_end(&r);
    }
}

static void a_move_keeps_the_reference(void) {
    struct rig r;
    begin(&r, 2, "{\"x-dead-letter-exchange\":\"\",\"x-dead-letter-routing-key\":\"dead\"}");
    declare(&r, "dead", NULL);
    (void)fan_out(&r, false);
    log_roll(r.log); /* recovery will read the move before the payload */
    uint64_t before = log_end(r.log);
    reject(&r, "q0");
    CHECK(log_end(r.log) - before < PAYLOAD_BYTES / 10);
    purge(&r, "q1");
    compact_oldest(&r);
    topology_restart(&r);
    CHECK(has_payload(&r, "dead", STATE_PENDING));
    rig_end(&r);
}

static void a_dead_letter_exchange_shares_the_payload(void) {
    struct rig r;
    struct enqueued result;
    begin(&r, QUEUES, NULL);
    declare(&r, "work", "{\"x-dead-letter-exchange\":\"t\"}");
    const struct message_new m = {.payload = span_of(payload, sizeof payload), .ttl_ms = -1};
    CHECK(engine_enqueue(r.engine, r.now, s("work"), &m, 1, &result) == OK);
    reject(&r, "work");
    topology_restart(&r);
    CHECK(engine_stats(r.engine).live_bytes < 2 * PAYLOAD_BYTES);
    for (int i = 0; i < QUEUES; i++)
        CHECK(has_payload(&r, name_of(i), STATE_PENDING));
    rig_end(&r);
}

static void an_edit_changes_only_its_copy(void) {
    static const uint8_t zeros[PAYLOAD_BYTES];
    struct rig r;
    begin(&r, 2, NULL);
    (void)fan_out(&r, false);
    reject(&r, "q0");
    const struct edit edit = {.has_payload = true, .payload = span_of(zeros, sizeof zeros)};
    uint64_t id = 0;
    CHECK(engine_edit(r.engine, r.now, s("q0"), first_id(&r, "q0", STATE_DEAD), &edit,
                      &(struct act){0}, &id) == OK);
    topology_restart(&r);
    CHECK(span_equal(message(&r, "q0", id).payload, edit.payload));
    CHECK(has_payload(&r, "q0", STATE_DEAD) && has_payload(&r, "q1", STATE_PENDING));
    rig_end(&r);
}

static void succeeded_copies_are_evicted_before_their_payload_is_copied(void) {
    struct rig r;
    begin(&r, 2, NULL);
    engine_keep_succeeded(r.engine, 0);
    (void)fan_out(&r, false);
    settle_with(&r, "q0", hold(&r, "q0"), SETTLE_SUCCEED, NULL, NULL);
    CHECK(r.engine->st.succeeded_bytes < PAYLOAD_BYTES);
    settle_with(&r, "q1", hold(&r, "q1"), SETTLE_SUCCEED, NULL, NULL);
    CHECK(r.engine->st.succeeded_bytes > PAYLOAD_BYTES);
    compact_oldest(&r);
    CHECK(r.engine->st.messages == 0 && engine_stats(r.engine).cleaned_bytes == 0);
    rig_end(&r);
}

int main(void) {
    RUN(stored_once_until_the_last_copy_is_gone);
    RUN(a_move_keeps_the_reference);
    RUN(a_dead_letter_exchange_shares_the_payload);
    RUN(an_edit_changes_only_its_copy);
    RUN(succeeded_copies_are_evicted_before_their_payload_is_copied);
    return check_done();
}
