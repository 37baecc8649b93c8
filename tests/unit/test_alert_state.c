/* The alert state in a queue's record, and the record format that alerts need. */
#include "engine_rig.h"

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

static void it_needs_format_4_and_outlasts_a_change_of_policy(void) {
    static const char slack[] = "[{\"kind\":\"rate\",\"format\":\"slack\",\"url\":\"https://a\"}]";
    struct rig rig;
    struct queue_view q;
    rig_begin(&rig);
    log_limit_format(rig.log, 3);
    CHECK(put_alerts(&rig, "[{\"kind\":\"rate\",\"url\":\"https://a\"}]") == OK);
    CHECK(put_alerts(&rig, slack) == ERR_OLD_NODE);
    CHECK(engine_queue_set_alert_state(rig.engine, QUEUE, STATE) == ERR_OLD_NODE);
    log_limit_format(rig.log, 4);
    CHECK(engine_queue_set_alert_state(rig.engine, QUEUE, STATE) == OK);
    CHECK(put_alerts(&rig, slack) == OK);
    rig_restart(&rig);
    CHECK(engine_queue(rig.engine, QUEUE, &q) == OK && span_equal(q.alert_state, STATE));
    rig_end(&rig);
}

static void the_kinds_failing_and_waiting_need_format_6(void) {
    static const char failing[] = "[{\"kind\":\"failing\",\"url\":\"https://a\"}]";
    static const char waiting[] = "[{\"kind\":\"waiting\",\"url\":\"https://a\"}]";
    static const char quoted[] =
        "[{\"kind\":\"rate\",\"url\":\"https://a\",\"secret\":\"\\\"kind\\\":\\\"failing\\\"\"}]";
    struct rig rig;
    struct queue_view q;
    rig_begin(&rig);
    log_limit_format(rig.log, 5);
    CHECK(put_alerts(&rig, failing) == ERR_OLD_NODE);
    CHECK(put_alerts(&rig, waiting) == ERR_OLD_NODE);
    CHECK(put_alerts(&rig, quoted) == OK);
    log_limit_format(rig.log, 6);
    CHECK(put_alerts(&rig, failing) == OK);
    rig_restart(&rig);
    CHECK(engine_queue(rig.engine, QUEUE, &q) == OK && span_equal_str(q.texts->alerts, failing));
    rig_end(&rig);
}

static void shared_json_incidents_and_external_endpoints_need_format_11(void) {
    static const char shared[] =
        "[{\"kind\":\"objective\",\"url\":\"https://a\",\"share_incidents\":true}]";
    const struct policy policy = policy_default();
    const struct policy_texts external = {
        .extensions = span_str("{\"push\":{\"url\":\"https://a\",\"external\":true}}")};
    struct rig rig;
    rig_begin(&rig);
    for (unsigned format = 10; format <= 11; format++) {
        const enum err expected = format == 10 ? ERR_OLD_NODE : OK;
        log_limit_format(rig.log, format);
        CHECK(put_alerts(&rig, shared) == expected);
        CHECK(engine_queue_put(rig.engine, rig.now, QUEUE, &policy, &external, &(struct act){0},
                               &(bool){false}) == expected);
    }
    rig_end(&rig);
}

int main(void) {
    RUN(it_is_independent_of_a_backlog_change);
    RUN(it_needs_format_4_and_outlasts_a_change_of_policy);
    RUN(the_kinds_failing_and_waiting_need_format_6);
    RUN(shared_json_incidents_and_external_endpoints_need_format_11);
    return check_done();
}
