/* Lanes, samples and second deaths in the engine, with the test in the place of the broker. */
#include "redrive_rig.h"

#include "engine/cohorts.h"
#include "model/metadata/value.h"

/* -- lanes --------------------------------------------------------------------------------------- */

static void a_failing_destination_delays_no_other_letter_of_the_job(void) {
    enum { STUCK = 5000 };
    begin();
    store(letter("legacy", "old"), STUCK);
    store(letter("orders", "new"), 3);
    uint32_t number = redrive((struct job_new){0});
    pass(10);
    for (struct send_round round; rig_begin_round(&rig, NAME, &round);)
        finish(&round, span_equal_str(round.topic, "orders") ? ROUND_SENT : ROUND_FAILED);
    CHECK(job(number).sent == 3 && job(number).unsent < STUCK && job(number).counts.remaining > 0);
    CHECK(strcmp(engine_lanes_error(rig.engine, NAME), "no access") == 0);
    uint64_t next_id = 1;
    for (int i = 0; i < 5; i++) {
        pass(BACKOFF_MS);
        for (struct send_round round; rig_begin_round(&rig, NAME, &round);
             finish(&round, ROUND_SENT))
            for (size_t k = 0; k < round.count; k++)
                CHECK_EQ(round.letters[k].mark.id, next_id++);
    }
    CHECK(next_id == STUCK + 1 && engine_lanes_error(rig.engine, NAME) == NULL);
    end();
}

static void a_failed_or_slow_request_holds_only_its_own_key(void) {
    begin();
    store(keyed("a", 1), 1);
    store(keyed("a", 2), 1);
    store(keyed("b", 3), 1);
    store(keyed("c", 4), 1);
    (void)redrive((struct job_new){0});
    struct send_round first = take_round(), second;
    first.letters[0].outcome = ROUND_FAILED;
    first.letters[2].outcome = ROUND_SENT;
    CHECK(engine_round_end(rig.engine, rig.now, rig.now, NAME, &first) == OK);
    first = take_round();
    CHECK(has_ids(&first, (uint64_t[]){4}, 1) && !rig_begin_round(&rig, NAME, &second));
    pass(BACKOFF_MS);
    second = take_round();
    CHECK(has_ids(&second, (uint64_t[]){1, 2}, 2) && second.letters[0].may_be_repeat &&
          !second.letters[1].may_be_repeat);
    finish(&second, ROUND_SENT);
    finish(&first, ROUND_SENT);
    end();
}

static size_t next_round_size(struct send_round *round, size_t attempted, size_t stride) {
    for (size_t i = 0; i < attempted; i++)
        round->letters[i * stride].outcome = ROUND_SENT;
    CHECK(engine_round_end(rig.engine, rig.now, rig.now, NAME, round) == OK);
    *round = take_round();
    return round->count;
}

static void a_round_offers_few_more_letters_than_a_full_connector_took(void) {
    begin();
    store(letter("orders", "v"), 900);
    (void)redrive((struct job_new){0});
    pass(10);
    struct send_round round = take_round();
    CHECK_EQ(next_round_size(&round, 80, 1), 90);
    CHECK_EQ(next_round_size(&round, 40, 2), 160); /* it passed over some */
    CHECK_EQ(next_round_size(&round, 40, 1), 45);
    CHECK_EQ(next_round_size(&round, 45, 1), 180); /* it took all */
    finish(&round, ROUND_SENT);
    end();
}

static void a_job_does_not_overtake_a_replay_unless_that_fails(void) {
    begin();
    store(keyed("k", 1), 1);
    store(keyed("k", 2), 1);
    rig_replay(&rig, "shop", 1);
    (void)redrive((struct job_new){0});
    struct send_round round = take_round(), other;
    CHECK(has_ids(&round, (uint64_t[]){1}, 1) && !rig_begin_round(&rig, NAME, &other));
    finish(&round, ROUND_FAILED);
    round = take_round();
    CHECK(has_ids(&round, (uint64_t[]){2}, 1));
    finish(&round, ROUND_SENT);
    end();
}

static void a_letter_that_is_damaged_on_the_disk_is_not_sent(void) {
    begin();
    store(letter("orders", "damaged value"), 1);
    store(letter("orders", "intact value"), 1);
    restart();
    const char *name = "segment-0000000000000001";
    int64_t size;
    const uint8_t *bytes = crash_io_bytes(rig.disk, name, &size);
    const uint8_t *value = memmem(bytes, (size_t)size, "damaged value", 13);
    crash_io_poke(rig.disk, name, value - bytes, "?", 1);
    uint32_t number = redrive((struct job_new){0});
    CHECK_EQ(send_all(), 1);
    pass(0);
    CHECK(job(number).counts.skipped[SKIP_REFUSED] == 1);
    CHECK(view(1).is_damaged && span_equal_str(view(1).error_class, "DamagedData"));
    rig_end(&rig);
    source_batch_release(&batch);
}

static void a_round_waits_until_its_letters_are_durable(void) {
    begin();
    store(letter("orders", "a"), 1);
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, false, false, &act) == OK);
    struct send_round round;
    const struct round_request request = {.durable = log_durable(rig.log)};
    CHECK(engine_round_begin(rig.engine, rig.now, NAME, &request, &round) == ROUND_AWAITS_COMMIT);
    end();
}

static void a_key_goes_in_the_order_of_its_origin_also_after_a_second_death(void) {
    begin();
    store(keyed("k", 30), 1);
    store(keyed("k", 10), 1);
    store(keyed("k", 20), 1);
    rig_replay(&rig, "shop", 2);
    CHECK_EQ(send_all(), 1);
    pass(1);
    store_marked(keyed("k", 40), 2);
    (void)redrive((struct job_new){0});
    for (int i = 0; i < 2; i++) {
        struct send_round round = take_round();
        CHECK(has_ids(&round, (uint64_t[]){2, 3, 1}, 3) && round.letters[0].may_be_repeat == i);
        send_round_release(&round);
        restart();
    }
    end();
}

static void letters_of_one_record_are_sent_once_for_each_redrive(void) {
    begin();
    struct source_record r = keyed("k", 7);
    r.origin.consumer = span_str("billing");
    store(r, 1);
    r.origin.consumer = span_str("ledger");
    store(r, 1);
    r.value = span_str("another record at the same offset of a recreated topic");
    store(r, 1);
    (void)redrive((struct job_new){0});
    unsigned sent = 0;
    for (struct send_round round; rig_begin_round(&rig, NAME, &round); finish(&round, ROUND_SENT))
        for (size_t i = 0; i < round.count; i++)
            sent += !round.letters[i].is_duplicate;
    CHECK(sent == 2 && has_status(1, "sent") && has_status(2, "sent"));

    pass(1);
    r.value = r.key;
    store_marked(r, 1); /* only the ledger fails again */
    CHECK(has_status(1, "sent") && has_status(2, "dead"));
    (void)redrive((struct job_new){0});
    struct send_round round = take_round();
    CHECK(has_ids(&round, (uint64_t[]){2}, 1) && !round.letters[0].is_duplicate);
    finish(&round, ROUND_SENT);
    end();
}

static void check_unchanged(uint64_t id, const struct message_view *before, uint32_t redrives) {
    const struct message_view m = view(id);
    CHECK(m.state == STATE_DEAD && m.group_key == before->group_key && m.reason == before->reason &&
          m.died_at == before->died_at && m.redrive_count == redrives &&
          span_equal_str(m.error_class, "Timeout"));
}

static void a_refusal_keeps_the_cause_and_costs_no_redrive(void) {
    begin();
    store(letter("orders", "a"), 1);
    const struct message_view before = view(1);
    pass(5);
    uint32_t number = redrive((struct job_new){0});
    struct send_round round = take_round();
    finish(&round, ROUND_REFUSED);
    pass(1);
    const struct job_view v = job(number);
    CHECK(v.state == JOB_DONE && v.sent == 0 && v.counts.died_again == 0 &&
          v.counts.skipped[SKIP_REFUSED] == 1 && span_equal_str(v.refusal, "no access"));
    restart();
    check_unchanged(1, &before, 0);

    uint64_t copy;
    const struct edit edit = {
        .has_payload = true, .payload = span_str("b"), .topic = span_str("other")};
    CHECK(engine_edit(rig.engine, rig.now, NAME, 1, &edit, &act, &copy) == OK);
    round = take_round();
    CHECK(span_equal_str(round.topic, "other"));
    finish(&round, ROUND_REFUSED);
    restart();
    check_unchanged(copy, &before, 0);
    end();
}

static void a_pause_holds_unsent_letters_and_a_cancellation_withdraws_them(void) {
    begin();
    store(letter("orders", "a"), 3);
    const struct message_view before = view(1);
    uint32_t number = redrive((struct job_new){0});
    struct send_round round;
    change(number, JOB_PAUSED);
    CHECK(!rig_begin_round(&rig, NAME, &round) && job(number).unsent == 3 && job(number).sent == 0);
    change(number, JOB_RUNNING);
    round = take_round();
    change(number, JOB_CANCELLED);
    round.letters[0].outcome = ROUND_SENT;
    round.letters[0].observe_ms = OBSERVE_MS;
    CHECK(engine_round_end(rig.engine, rig.now, rig.now, NAME, &round) == OK);
    restart();
    CHECK(send_all() == 0 && job(number).sent == 1 &&
          job(number).counts.skipped[SKIP_WITHDRAWN] == 2);
    check_unchanged(3, &before, 0);

    rig_replay(&rig, "shop", 3);
    uint64_t count = 0;
    CHECK(engine_source_withdraw(rig.engine, rig.now, NAME, &act, &count) == OK && count == 1);
    check_unchanged(3, &before, 0);
    end();
}

static void only_a_return_is_sent_while_the_source_is_paused(void) {
    begin();
    store(letter("orders", "a"), 2);
    rig_replay(&rig, "shop", 1);
    CHECK(engine_source_pause(rig.engine, rig.now, NAME, true, &act) == OK);
    uint32_t number = redrive((struct job_new){.is_return = true});
    struct send_round round = take_round();
    CHECK(has_ids(&round, (uint64_t[]){2}, 1) && span_equal_str(round.topic, "dlt"));
    finish(&round, ROUND_SENT);
    pass(0);
    CHECK(send_all() == 0 && job(number).state == JOB_DONE && has_status(1, "sending"));
    end();
}

static void stop_if_holds_the_letters_that_wait_in_a_lane(void) {
    begin();
    store(letter("orders", "a"), 2 * LIMIT_STOP_OUTCOMES);
    uint32_t number = redrive((struct job_new){.stop_if_ppm = 0});
    struct send_round round = take_round();
    for (size_t i = 0; i < LIMIT_STOP_OUTCOMES; i++) {
        round.letters[i].outcome = ROUND_SENT;
        round.letters[i].observe_ms = OBSERVE_MS;
    }
    CHECK(engine_round_end(rig.engine, rig.now, rig.now, NAME, &round) == OK);
    for (uint64_t id = 1; id <= LIMIT_STOP_OUTCOMES; id++)
        store_marked(letter("orders", "a"), id);
    pass(1);
    CHECK(job(number).state == JOB_STOPPED && send_all() == 0);
    end();
}

static void a_job_that_began_before_its_source_was_added_strands_no_letter(void) {
    begin();
    store(letter("orders", "a"), 3);
    CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
    uint32_t number = redrive((struct job_new){.rate_milli = 1000});
    put_source("kafka://a");
    CHECK_EQ(send_all(), 0);
    pass(1000);
    CHECK(send_all() == 1 && has_status(2, "sent"));
    pass(1000);
    CHECK(has_status(3, "sending"));
    change(number, JOB_CANCELLED);
    CHECK(has_status(3, "dead"));
    end();
}

static void a_lane_recovers_when_its_failed_letter_returns(void) {
    begin();
    store(letter("orders", "a"), 1);
    uint32_t number = redrive((struct job_new){0});
    struct send_round round = take_round();
    finish(&round, ROUND_FAILED);
    store_marked(letter("orders", "a"), 1);
    pass(BACKOFF_MS);
    CHECK(job(number).state == JOB_DONE && send_all() == 0);
    CHECK(engine_lanes_error(rig.engine, NAME) == NULL);
    end();
}

static void a_destination_without_room_has_not_failed(void) {
    begin();
    store(letter("orders", "a"), 2);
    const uint32_t number = redrive((struct job_new){0});
    struct send_round round = take_round();
    finish(&round, ROUND_FAILED);
    pass(BACKOFF_MS);
    round = take_round();
    round.obstacle = span_str("it is full");
    finish(&round, ROUND_UNTRIED);
    CHECK(engine_lanes_error(rig.engine, NAME) == NULL);
    CHECK(span_equal_str(job(number).waiting_for, "it is full"));
    CHECK(!rig_begin_round(&rig, NAME, &round));
    pass(100);
    CHECK_EQ(send_all(), 2);
    CHECK(!contains(job(number).waiting_for, "it is full"));
    end();
}

/* -- samples ------------------------------------------------------------------------------------- */

static uint32_t send_sample(struct job_new options) {
    begin();
    store(letter("orders", "a"), 5);
    options.sample = 2;
    uint32_t number = redrive(options);
    CHECK_EQ(send_all(), 2);
    return number;
}

static void an_option_lets_silence_pass(void) {
    uint32_t number = send_sample((struct job_new){.without_evidence = true});
    restart();
    CHECK(engine_cohort_next(rig.engine, rig.now + OBSERVE_MS, NAME) == 0);
    pass(OBSERVE_MS);
    pass(1);
    CHECK(job(number).state == JOB_RUNNING);
    end();
}

static void letters_that_go_to_workers_are_no_evidence(void) {
    begin();
    const struct rig_death local = {.queue = "shop", .permanent = true};
    uint64_t id;
    rig_die(&rig, &local, 1, &id);
    pass(1);
    store(letter("orders", "a"), 1);
    uint32_t number = redrive((struct job_new){.sample = 1});
    CHECK_EQ(engine_cohort_next(rig.engine, rig.now + OBSERVE_MS, NAME), 0);
    rig_claim(&rig, &local, 1, &id);
    rig_settle(&rig, &local, SETTLE_SUCCEED, &id, 1);
    pass(1);
    CHECK(job(number).state == JOB_STOPPED && send_all() == 0);
    end();
}

/* -- second deaths ------------------------------------------------------------------------------- */

static void returns_without_headers_are_recognized_by_their_content(void) {
    uint32_t number = send_sample((struct job_new){0});
    restart();
    struct source_record r = letter(NULL, "a");
    r.died_at = rig.now - 3600000;
    store(r, 1); /* failed before the sample was sent */
    store(letter("invoices", "a"), 1);
    store(letter(NULL, "b"), 1);
    CHECK_EQ(job(number).counts.died_again, 0);
    store(letter(NULL, "a"), 3);
    pass(1);
    CHECK(job(number).counts.died_again == 2 && job(number).state == JOB_STOPPED);
    CHECK(view(1).redrive_count == 1 && view(9).redrive_count == 0);
    (void)redrive((struct job_new){.filter = span_str("redrives:1")});
    CHECK_EQ(send_all(), 2); /* they have kept their destination */
    end();
}

static struct source_record event_with_id(const char *id, struct buf *headers) {
    struct source_record r = letter("orders", "{}");
    buf_clear(headers);
    typed_header_encode(
        &(struct typed_header){span_str("event"), {.type = VALUE_STRING, .bytes = span_str(id)}},
        headers);
    r.metadata.headers = buf_span(headers);
    return r;
}

static void of_letters_with_one_value_the_one_with_the_same_headers_has_returned(void) {
    struct buf headers = {.max = SIZE_MAX};
    begin();
    store(event_with_id("first", &headers), 1);
    store(event_with_id("second", &headers), 1);
    (void)redrive((struct job_new){0});
    CHECK_EQ(send_all(), 2);
    store(event_with_id("second", &headers), 1);
    CHECK(has_status(1, "sent") && has_status(2, "dead"));
    buf_release(&headers);
    end();
}

static void a_record_that_inherited_the_mark_is_another_letter(void) {
    uint32_t number = send_sample((struct job_new){0});
    store_marked(letter("invoices", "an invoice"), 1);
    pass(1);
    CHECK(view(6).redrive_count == 0 && view(6).parent_id == 0 &&
          job(number).state == JOB_SAMPLING);
    store_marked(letter("orders", "a follow-up, or the same order with a counter"), 1);
    pass(1);
    CHECK(view(7).redrive_count == 1 && view(7).parent_id == 1);
    CHECK(has_status(1, "sent") && span_equal_str(view(1).payload, "a"));
    CHECK(job(number).counts.died_again == 0 && job(number).state == JOB_STOPPED);
    end();
}

static void a_sent_letter_can_be_sent_again(void) {
    begin();
    store(letter("orders", "a"), 1);
    rig_replay(&rig, "shop", 1);
    CHECK_EQ(send_all(), 1);
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, false, false, &act) == ERR_WRONG_STATE);
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, true, false, &act) == OK && send_all() == 1);
    pass(OBSERVE_MS);
    CHECK(has_status(1, "not_returned"));
    rig_replay(&rig, "shop", 1);
    CHECK(send_all() == 1 && view(1).redrive_count == 3);
    end();
}

/* -- sources ------------------------------------------------------------------------------------- */

static bool has_position(void) {
    struct source_position p;
    return engine_source_position(rig.engine, NAME, 0, &p);
}

static void positions_outlive_a_source_only_for_its_queue_and_kind_of_broker(void) {
    for (int turn = 0; turn < 3; turn++) {
        begin();
        source_batch_set_position(&batch, (struct source_position){span_str("p0"), span_str("7")});
        store_batch();
        CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
        rig_restart(&rig);
        struct source_view v;
        CHECK(!engine_source(rig.engine, NAME, &v) && !engine_source_at(rig.engine, 0, &v));
        if (turn == 2)
            CHECK(engine_queue_delete(rig.engine, rig.now, NAME, true, &act) == OK);
        pass(1);
        put_source(turn == 1 ? "pulsar://a" : "kafka+ssl://b");
        restart();
        CHECK(has_position() == (turn == 0));
        end();
    }
}

static void an_imported_letter_is_not_collected_again(void) {
    begin();
    struct source_record r = letter("orders", "a");
    r.origin.read_offset = 5;
    struct buf provenance = {.max = SIZE_MAX};
    source_origin_pack(&r.origin, &provenance);
    const struct letter_new imported = {.id = 1,
                                        .payload = r.value,
                                        .provenance = buf_span(&provenance),
                                        .reason = REASON_REJECTED,
                                        .max_retries = 1,
                                        .created_at = rig.now,
                                        .died_at = rig.now};
    enum imported result;
    CHECK(engine_import(rig.engine, rig.now, NAME, &imported, 1, false, &act, &result) == OK);
    buf_release(&provenance);
    restart();
    store(r, 1);
    CHECK_EQ(batch.intake.collected, 0);
    r.origin.read_offset++;
    store(r, 1);
    CHECK_EQ(batch.intake.collected, 1);
    end();
}

int main(void) {
    RUN(a_failing_destination_delays_no_other_letter_of_the_job);
    RUN(a_failed_or_slow_request_holds_only_its_own_key);
    RUN(a_round_offers_few_more_letters_than_a_full_connector_took);
    RUN(a_job_does_not_overtake_a_replay_unless_that_fails);
    RUN(a_letter_that_is_damaged_on_the_disk_is_not_sent);
    RUN(a_round_waits_until_its_letters_are_durable);
    RUN(a_key_goes_in_the_order_of_its_origin_also_after_a_second_death);
    RUN(letters_of_one_record_are_sent_once_for_each_redrive);
    RUN(a_refusal_keeps_the_cause_and_costs_no_redrive);
    RUN(a_pause_holds_unsent_letters_and_a_cancellation_withdraws_them);
    RUN(only_a_return_is_sent_while_the_source_is_paused);
    RUN(stop_if_holds_the_letters_that_wait_in_a_lane);
    RUN(a_job_that_began_before_its_source_was_added_strands_no_letter);
    RUN(a_lane_recovers_when_its_failed_letter_returns);
    RUN(a_destination_without_room_has_not_failed);
    RUN(an_option_lets_silence_pass);
    RUN(letters_that_go_to_workers_are_no_evidence);
    RUN(returns_without_headers_are_recognized_by_their_content);
    RUN(of_letters_with_one_value_the_one_with_the_same_headers_has_returned);
    RUN(a_record_that_inherited_the_mark_is_another_letter);
    RUN(a_sent_letter_can_be_sent_again);
    RUN(positions_outlive_a_source_only_for_its_queue_and_kind_of_broker);
    RUN(an_imported_letter_is_not_collected_again);
    return check_done();
}
