/* Which letters of a log belong to one record, and are therefore sent once. */
#include "redrive_rig.h"

#include "engine/kept_copies.h"
#include "model/metadata/value.h"

/* A payment that failed in a consumer group. */
static struct source_record payment(const char *group, int64_t offset) {
    static char position[32];
    struct source_record r = keyed("payment", offset);
    r.origin.consumer = span_str(group);
    r.origin.partition = 0;
    r.origin.timestamp = 1000 + offset;
    snprintf(position, sizeof position, "orders/0/%d", (int)offset);
    r.sent_id = span_str(position);
    return r;
}

/* Sends the unsent letters, and returns the number of records that reach the broker. */
static unsigned send_records(void) {
    unsigned sent = 0;
    for (struct send_round round; rig_begin_round(&rig, NAME, &round); finish(&round, ROUND_SENT))
        for (size_t i = 0; i < round.count; i++)
            sent += !round.letters[i].is_duplicate;
    pass(1);
    return sent;
}

static unsigned redrive_records(const char *filter) {
    (void)redrive((struct job_new){.filter = span_str(filter)});
    return send_records();
}

static void a_record_that_fails_again_in_two_groups_is_still_one_record(void) {
    begin();
    store(payment("billing", 7), 1);
    store(payment("fraud", 7), 1);
    CHECK_EQ(redrive_records("consumer:billing"), 1);
    store_marked(payment("fraud", 8), 1);
    store_marked(payment("billing", 8), 1);
    restart();
    CHECK(view(3).parent_id == 1 && view(3).redrive_count == 1);
    CHECK_EQ(redrive_records(NULL), 1);
    CHECK(has_status(1, "sent") && has_status(2, "sent") && has_status(3, "sent"));
    end();
}

static void a_failure_in_another_group_is_sent_again(void) {
    begin();
    store(payment("billing", 7), 1);
    store(payment("fraud", 7), 1);
    CHECK_EQ(redrive_records("consumer:billing"), 1);
    store_marked(payment("fraud", 8), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    end();
}

static void a_late_failure_and_its_recalled_letter_are_one_record(void) {
    begin();
    store(payment("billing", 7), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    pass(OBSERVE_MS);
    store_marked(payment("billing", 8), 1);
    for (struct recall all = {0}; !all.is_done;)
        CHECK(engine_recall_some(rig.engine, rig.now, NAME, &act, &all) == OK);
    CHECK(has_status(1, "dead") && has_status(2, "dead"));
    CHECK_EQ(redrive_records(NULL), 1);
    end();
}

static void a_replay_always_sends_and_serves_a_later_job(void) {
    begin();
    store(payment("billing", 7), 1);
    store(payment("fraud", 7), 1);
    store(payment("ledger", 7), 1);
    pass(1);
    rig_replay(&rig, "shop", 1);
    rig_replay(&rig, "shop", 2);
    CHECK_EQ(send_records(), 2);
    CHECK_EQ(redrive_records(NULL), 0);
    end();
}

static void a_send_serves_a_slower_group_but_not_its_own(void) {
    begin();
    store(payment("billing", 7), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    pass(OBSERVE_MS);
    store(payment("fraud", 7), 1);
    CHECK_EQ(redrive_records(NULL), 0);
    pass(OBSERVE_MS);
    store(payment("billing", 7), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    end();
}

static void an_equal_record_at_a_new_offset_is_no_second_failure(void) {
    begin();
    store(payment("billing", 7), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    store(payment("billing", 20), 1);
    CHECK(has_status(1, "sent") && has_status(2, "dead") && view(2).redrive_count == 0);
    store(payment("billing", 7), 1); /* a consumer that repeats the first position */
    CHECK(has_status(1, "dead"));
    end();
}

static void an_offset_without_a_partition_or_key_identifies_no_record(void) {
    begin();
    struct source_record r = letter("orders", "tick");
    r.origin.offset = 0;
    store(r, 2);
    CHECK_EQ(redrive_records(NULL), 2);
    end();
}

static void a_failure_of_one_record_leaves_the_letter_of_an_equal_one(void) {
    begin();
    store(payment("billing", 7), 1);
    store(payment("fraud", 8), 1);
    CHECK_EQ(redrive_records(NULL), 2);
    store_marked(payment("billing", 10), 2);
    CHECK(has_status(1, "sent") && has_status(3, "dead") && view(3).parent_id == 2);
    store_marked(payment("billing", 9), 1);
    CHECK_EQ(redrive_records(NULL), 2);
    end();
}

static void a_shared_send_fails_in_the_letter_of_its_own_record(void) {
    begin();
    store(payment("fraud", 6), 1);
    store(payment("billing", 7), 1);
    store(payment("fraud", 7), 1);
    CHECK_EQ(redrive_records(NULL), 2);
    store_marked(payment("fraud", 9), 2);
    CHECK(has_status(1, "sent") && has_status(2, "sent") && has_status(3, "dead"));
    end();
}

/* The result is valid until the next call. */
static struct source_record with_header(struct source_record r, const char *name,
                                        const char *value) {
    static uint8_t bytes[128];
    struct buf list = {.max = sizeof bytes};
    typed_header_encode(
        &(struct typed_header){span_str(name), {.type = VALUE_STRING, .bytes = span_str(value)}},
        &list);
    r.metadata.headers = span_of(memcpy(bytes, list.p, list.n), list.n);
    buf_release(&list);
    return r;
}

static struct source_record with_uuid(const char *dialect, const char *uuid) {
    struct source_record r = letter("orders", "payment");
    r.origin.dialect = span_str(dialect);
    return with_header(r, "_watermill_message_uuid", uuid);
}

static void an_equal_message_with_another_id_is_no_second_failure(void) {
    begin();
    store(with_uuid("watermill", "first"), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    store(with_uuid("watermill", "second"), 1);
    store_marked(with_uuid("watermill", "third"), 1);
    CHECK(has_status(1, "sent") && has_status(2, "dead") && has_status(3, "dead"));
    store(with_uuid("watermill", "first"), 1);
    CHECK(has_status(1, "dead"));
    end();
}

static void a_custom_consumer_may_give_each_letter_a_new_id(void) {
    begin();
    store(with_uuid("custom", "first"), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    store(with_uuid("custom", "second"), 1);
    CHECK(has_status(1, "dead"));
    end();
}

static void a_failure_prefers_the_letter_with_its_key(void) {
    begin();
    store(keyed("payment", -1), 1);
    store(letter("orders", "payment"), 1);
    CHECK_EQ(redrive_records(NULL), 2);
    store(letter("orders", "payment"), 1);
    CHECK(has_status(1, "sent") && has_status(2, "dead"));
    end();
}

static void a_record_without_a_position_must_repeat_the_headers(void) {
    begin();
    store(with_header(payment("billing", 7), "order", "1"), 1);
    CHECK_EQ(redrive_records(NULL), 1);
    store(with_header(keyed("payment", -1), "order", "2"), 1);
    CHECK(has_status(1, "sent") && has_status(2, "dead"));
    store(with_header(keyed("payment", -1), "order", "1"), 1);
    CHECK(has_status(1, "dead"));
    end();
}

int main(void) {
    RUN(a_record_that_fails_again_in_two_groups_is_still_one_record);
    RUN(a_failure_in_another_group_is_sent_again);
    RUN(a_late_failure_and_its_recalled_letter_are_one_record);
    RUN(a_replay_always_sends_and_serves_a_later_job);
    RUN(a_send_serves_a_slower_group_but_not_its_own);
    RUN(an_equal_record_at_a_new_offset_is_no_second_failure);
    RUN(an_offset_without_a_partition_or_key_identifies_no_record);
    RUN(a_failure_of_one_record_leaves_the_letter_of_an_equal_one);
    RUN(a_shared_send_fails_in_the_letter_of_its_own_record);
    RUN(an_equal_message_with_another_id_is_no_second_failure);
    RUN(a_record_without_a_position_must_repeat_the_headers);
    RUN(a_custom_consumer_may_give_each_letter_a_new_id);
    RUN(a_failure_prefers_the_letter_with_its_key);
    return check_done();
}
