/* Error reports in the engine: scopes, keys and rejections. test_report_model.c has the life cycle. */
#include "engine_rig.h"

#include "engine/store/context.h"
#include "model/source_record.h"

#define TASK "{\"task\":\"pay\",\"id\":\"t1\"}"

static enum report_outcome report(struct rig *r, struct error_report what) {
    what.message_id = span_str("t1");
    what.error = what.error.n > 0 ? what.error : span_str("declined");
    enum report_outcome outcome = REPORT_EXPIRED;
    CHECK(engine_report_error(r->engine, r->now, &what, &outcome) == OK);
    return outcome;
}

static bool has_error(struct rig *r, uint64_t id, const char *error) {
    struct message_view m;
    return engine_letter(r->engine, id, &m) == OK && span_equal_str(m.error, error);
}

static void without_a_queue_the_patterns_are_the_scope(void) {
    struct rig r;
    uint64_t a, b;
    rig_begin(&r);
    rig_die(&r, &(struct rig_death){.queue = "a", .headers = TASK}, 1, &a);
    rig_die(&r, &(struct rig_death){.queue = "b", .headers = TASK}, 1, &b);
    CHECK_EQ(report(&r, (struct error_report){0}), REPORT_AMBIGUOUS);
    CHECK_EQ(report(&r, (struct error_report){.permitted = span_of("c*", 3)}), REPORT_WAITING);
    CHECK_EQ(report(&r, (struct error_report){.permitted = span_of("b*", 3)}), REPORT_ATTACHED);
    CHECK(has_error(&r, a, "unknown error") && has_error(&r, b, "declined"));
    rig_restart(&r);
    rig_end(&r);
}

/* A rejection without an error shows that of the attempt before it. */
static void an_inherited_error_is_replaced(void) {
    struct rig r;
    uint64_t id;
    const struct rig_death d = {.queue = "a", .headers = TASK};
    rig_begin(&r);
    rig_enqueue(&r, &d, 1);
    rig_claim(&r, &d, 1, &id);
    CHECK_EQ(report(&r, (struct error_report){.error = span_str("first")}), REPORT_ATTACHED);
    rig_settle(&r, &d, SETTLE_RETURN, &id, 1);
    rig_claim(&r, &d, 1, &id);
    rig_settle(&r, &d, SETTLE_REJECT, &id, 1);
    CHECK(has_error(&r, id, "first"));
    CHECK_EQ(report(&r, (struct error_report){0}), REPORT_ATTACHED);
    CHECK(has_error(&r, id, "declined") && engine_stats(r.engine).groups == 1);
    rig_end(&r);
}

static void the_index_exists_only_while_errors_are_reported(void) {
    struct rig r;
    uint64_t id;
    rig_begin(&r);
    rig_die(&r, &(struct rig_death){.queue = "a", .headers = TASK}, 1, &id);
    (void)engine_tick(r.engine, r.now);
    CHECK(r.engine->reports.index == NULL);
    CHECK_EQ(report(&r, (struct error_report){0}), REPORT_ATTACHED);
    CHECK(r.engine->reports.index != NULL);
    (void)engine_tick(r.engine, r.now + INT64_C(3600) * 1000);
    CHECK(r.engine->reports.index == NULL);
    rig_end(&r);
}

static bool has_key(struct source_origin origin, const char *id) {
    struct buf provenance = {.max = SIZE_MAX};
    source_origin_pack(&origin, &provenance);
    struct report_keys keys;
    report_keys_read(&(struct message_view){.id = 7, .provenance = buf_span(&provenance)}, &keys);
    buf_release(&provenance);
    bool is_found = false;
    for (size_t i = 0; i < keys.count; i++)
        is_found |= keys.items[i] == report_key_of_id(span_str(id));
    return is_found;
}

static void a_collected_letter_has_only_the_ids_that_its_worker_saw(void) {
    struct source_origin o = SOURCE_ORIGIN_UNKNOWN;
    o.topic = span_str("orders");
    o.partition = 2;
    o.offset = 41;
    CHECK(has_key(o, "orders:2:41") && !has_key(o, "7"));
    o.message_id = span_str("12:3:-1");
    CHECK(has_key(o, "12:3:-1") && !has_key(o, "orders:2:41"));
    o.message_id = span_str("41");
    CHECK(!has_key(o, "41"));
}

static void a_numeric_sender_id_matches_no_id_of_the_server(void) {
    for (uint64_t id = 100; id < 1000; id++)
        CHECK(report_key_of_sender_id(span_str("221")) != report_key_of_number(id));
}

int main(void) {
    RUN(without_a_queue_the_patterns_are_the_scope);
    RUN(an_inherited_error_is_replaced);
    RUN(the_index_exists_only_while_errors_are_reported);
    RUN(a_collected_letter_has_only_the_ids_that_its_worker_saw);
    RUN(a_numeric_sender_id_matches_no_id_of_the_server);
    return check_done();
}
