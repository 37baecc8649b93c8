/* The alert state in a queue's record. */
#include "engine_rig.h"

#include "engine/alert_state.h"
#include "log/record_fields.h"

#define QUEUE span_str("orders")
#define STATE span_str("{\"snoozed_until\":7}")

static void it_is_independent_of_a_backlog_change(void) {
    static const struct backlog_change changes[] = {
        {0}, {true, 1, 2, false, 0, 0}, {true, 1, 2, true, 3, 4}};
    for (size_t i = 0; i < 2 * sizeof changes / sizeof changes[0]; i++) {
        const struct backlog_change *change = &changes[i / 2];
        const struct span state = i % 2 ? STATE : span_of(NULL, 0);
        struct any_record r = {RECORD_QUEUE, .queue = {.name = QUEUE,
                                                       .policy = policy_default(),
                                                       .backlog_change = *change,
                                                       .alert_state = state}};
        struct encoded_record encoded;
        record_encode(queue_fields, &r, &encoded);
        CHECK(record_decode(queue_fields, span_of(encoded.meta, encoded.meta_bytes), state, &r) ==
              OK);
        CHECK(span_equal(r.queue.alert_state, state));
        CHECK_EQ(r.queue.backlog_change.is_pending, change->is_pending);
        CHECK_EQ(r.queue.backlog_change.is_superseded, change->is_superseded);
        CHECK_EQ(r.queue.backlog_change.old_ttl_ms, change->old_ttl_ms);
    }
}

static enum err put_alerts(struct rig *rig, const char *alerts) {
    const struct policy policy = policy_default();
    const struct policy_texts texts = {.alerts = span_str(alerts)};
    bool is_created;
    return engine_queue_put(rig->engine, rig->now, QUEUE, &policy, &texts, &(struct act){0},
                            &is_created);
}

static bool has_state(struct rig *rig, const char *expected) {
    struct queue_view q;
    return engine_queue(rig->engine, QUEUE, &q) == OK && span_equal_str(q.alert_state, expected);
}

static void it_outlasts_a_change_of_policy(void) {
    struct rig rig;
    rig_begin(&rig);
    CHECK(put_alerts(&rig, "[{\"kind\":\"rate\",\"url\":\"https://a\"}]") == OK);
    CHECK(engine_change_alert_state(rig.engine, QUEUE, STATE) == OK);
    CHECK(put_alerts(&rig, "[{\"kind\":\"rate\",\"url\":\"https://b\"}]") == OK);
    rig_restart(&rig);
    CHECK(has_state(&rig, "{\"snoozed_until\":7}"));
    rig_end(&rig);
}

static void a_change_keeps_every_member_that_it_does_not_name(void) {
    struct rig rig;
    rig_begin(&rig);
    CHECK(put_alerts(&rig, "[]") == OK);
    CHECK(engine_set_alert_member(rig.engine, QUEUE, "of_a_new_module", span_str("[1]")) == OK);
    CHECK(engine_change_alert_state(rig.engine, QUEUE, STATE) == OK);
    CHECK(has_state(&rig, "{\"snoozed_until\":7,\"of_a_new_module\":[1]}"));
    CHECK(engine_change_alert_state(rig.engine, QUEUE,
                                    span_str("{\"snoozed_until\":null,\"absent\":null}")) == OK);
    rig_restart(&rig);
    CHECK(has_state(&rig, "{\"of_a_new_module\":[1]}"));
    CHECK(engine_set_alert_member(rig.engine, QUEUE, "of_a_new_module", (struct span){0}) == OK);
    CHECK(has_state(&rig, ""));
    rig_end(&rig);
}

int main(void) {
    RUN(it_is_independent_of_a_backlog_change);
    RUN(it_outlasts_a_change_of_policy);
    RUN(a_change_keeps_every_member_that_it_does_not_name);
    return check_done();
}
