/* What release 0.5 added to a queue's record is stored in a form that 0.4 accepts, and is read in both forms. */
#include "engine/alert_state.h"
#include "engine_rig.h"

#include "engine/state/retention_start.h"
#include "log/record_fields.h"

#define QUEUE span_str("orders")
#define SNOOZE "{\"snoozed_until\":7}"

static struct queue_view view_of(struct rig *rig) {
    struct queue_view q = {0};
    CHECK(engine_queue(rig->engine, QUEUE, &q) == OK);
    return q;
}

static void set_retention(struct rig *rig, int64_t keep_ms) {
    struct policy policy = policy_default();
    policy.keep_dead_ms = keep_ms;
    bool is_created;
    CHECK(engine_queue_put(rig->engine, rig->now, QUEUE, &policy, &(struct policy_texts){0},
                           &(struct act){0}, &is_created) == OK);
}

static void the_retention_start_and_the_alert_state_keep_each_other(void) {
    struct rig rig;
    rig_begin(&rig);
    set_retention(&rig, 1000);
    CHECK(engine_change_alert_state(rig.engine, QUEUE, span_str(SNOOZE)) == OK);
    set_retention(&rig, 2000);
    rig_restart(&rig);
    CHECK(span_equal_str(view_of(&rig).alert_state,
                         "{\"snoozed_until\":7,\"retention_start\":{\"dead_seq\":1}}"));
    set_retention(&rig, 0);
    CHECK(span_equal_str(view_of(&rig).alert_state, SNOOZE));
    set_retention(&rig, 1000);
    CHECK(engine_set_alert_member(rig.engine, QUEUE, "snoozed_until", (struct span){0}) == OK);
    CHECK(span_equal_str(view_of(&rig).alert_state, RETENTION_COVERS_ALL_JSON));
    set_retention(&rig, 0);
    CHECK_EQ(view_of(&rig).alert_state.n, 0);
    rig_end(&rig);
}

static void of_two_retention_starts_the_earlier_one_applies(void) {
    const struct letter_place none = {0}, early = {5, 2}, late = {9, 3}, all = RETENTION_COVERS_ALL;
    const struct letter_place cases[][3] = {
        {none, none, none},   {late, none, late}, {none, late, late}, {early, late, early},
        {late, early, early}, {all, late, all},   {late, all, all}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct record_queue r = {0};
        struct buf storage = {.max = SIZE_MAX};
        retention_start_set(&r, cases[i][0], &storage);
        r.legacy_retention_start = cases[i][1];
        CHECK_EQ(retention_start_get(&r).died_at, cases[i][2].died_at);
        CHECK_EQ(retention_start_get(&r).dead_seq, cases[i][2].dead_seq);
        buf_release(&storage);
    }
}

static void a_deleted_temporary_queue_needs_no_new_flag(void) {
    struct any_record r = {RECORD_QUEUE, .queue = {.name = QUEUE,
                                                   .policy = policy_default(),
                                                   .has_amqp = true,
                                                   .amqp.settings = queue_settings_none()}};
    struct encoded_record plain, temporary;
    record_encode(queue_fields, &r, &plain);
    r.queue.amqp.was_temporary = true;
    record_encode(queue_fields, &r, &temporary);
    size_t at = 0;
    while (at < plain.meta_bytes && plain.meta[at] == temporary.meta[at])
        at++;
    CHECK_EQ(temporary.meta[at], 2);
    for (int is_legacy = 0; is_legacy < 2; is_legacy++) {
        temporary.meta[at] = is_legacy ? 128 : 2;
        CHECK(record_decode(queue_fields, span_of(temporary.meta, temporary.meta_bytes),
                            (struct span){0}, &r) == OK);
        CHECK(r.queue.amqp.was_temporary && !r.queue.amqp.durable);
    }
}

int main(void) {
    RUN(the_retention_start_and_the_alert_state_keep_each_other);
    RUN(of_two_retention_starts_the_earlier_one_applies);
    RUN(a_deleted_temporary_queue_needs_no_new_flag);
    return check_done();
}
