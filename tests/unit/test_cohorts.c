/* The closing of letters that were sent to a broker, with the test in the place of the observer. */
#include "redrive_rig.h"

#include "engine/cohorts.h"
#include "log/log_prefetch.h"
#include "model/dialect/attempt.h"
#include "model/metadata/value.h"

enum { PERIOD_S = 10 };

static const char *failing_topic = "", *abandoned_topic = "";
static uint64_t queue_depth;
static bool is_advancing, is_settled;

static uint32_t send_first(unsigned letters, struct job_new options) {
    begin();
    store(letter("orders", "a"), letters);
    const uint32_t number = redrive(options);
    CHECK(send_all() > 0);
    return number;
}

static void report(uint64_t id, enum evidence evidence) {
    struct cohort_view cohort = engine_cohort_view(rig.engine, id);
    const bool is_abandoned = span_equal_str(cohort.targets.first->topic, abandoned_topic);
    send_targets_release(&cohort.targets);
    const struct cohort_report result = {.evidence = is_abandoned ? EVIDENCE_BEHIND : evidence,
                                         .reason = span_str("the reason"),
                                         .wait_ms = PERIOD_S * INT64_C(1000),
                                         .has_advanced = is_advancing,
                                         .depth = queue_depth,
                                         .is_settled = is_settled};
    engine_cohort_report(rig.engine, rig.now, id, &result);
}

/* Gives this result to each reading, and sends the letters that the job releases. */
static void observe(enum evidence evidence, int seconds) {
    for (int i = 0; i < 2 * seconds; i++) {
        pass(500);
        for (uint64_t id; (id = engine_cohort_next(rig.engine, rig.now, NAME));)
            report(id, evidence);
        (void)engine_cohorts_close(rig.engine, rig.now, rig.now, NAME);
        pass(0);
        for (struct send_round round; rig_begin_round(&rig, NAME, &round);)
            finish(&round, span_equal_str(round.topic, failing_topic) ? ROUND_FAILED : ROUND_SENT);
    }
}

static void a_job_waits_for_its_consumer_and_continues_after_the_proof(void) {
    const uint32_t number = send_first(5, (struct job_new){.sample = 2, .is_adaptive = true});
    observe(EVIDENCE_BEHIND, 30 * PERIOD_S);
    CHECK(job(number).state == JOB_SAMPLING && contains(job(number).waiting_for, "the reason"));
    restart();
    observe(EVIDENCE_PROVEN, PERIOD_S - 1);
    CHECK_EQ(job(number).sent, 2);
    observe(EVIDENCE_BEHIND, 3 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 2 && job(number).counts.open == 3);
    observe(EVIDENCE_PROVEN, 2 * PERIOD_S);
    CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 0);
    end();
}

static void by_default_the_wait_ends_once_the_consumer_has_stalled(void) {
    for (uint32_t sample = 0; sample <= 2; sample += 2) {
        const uint32_t number = send_first(5, (struct job_new){.sample = sample});
        is_advancing = true;
        observe(EVIDENCE_BEHIND, 30 * PERIOD_S);
        is_advancing = false;
        observe(EVIDENCE_BEHIND, 9 * PERIOD_S);
        CHECK_EQ(job(number).counts.succeeded, 0);
        observe(EVIDENCE_BEHIND, 2 * PERIOD_S);
        const struct job_view v = job(number);
        CHECK_EQ(v.counts.unverified, v.sent);
        CHECK(sample ? v.state == JOB_STOPPED && contains(v.stop_reason, "the reason")
                     : v.state == JOB_DONE);
        end();
    }
}

static void an_active_consumer_does_not_pass_a_sample(void) {
    const uint32_t number = send_first(30, (struct job_new){.sample = 2});
    observe(EVIDENCE_ACTIVE, 3 * PERIOD_S);
    const struct job_view v = job(number);
    CHECK(v.state == JOB_STOPPED && contains(v.stop_reason, "the reason"));
    CHECK(v.sent == 2 && v.counts.unverified == 2 && contains(v.missing_proof, "the reason"));
    end();
}

static void after_a_resume_without_proof_the_window_at_most_doubles_per_period(void) {
    const uint32_t number = send_first(32, (struct job_new){.sample = 2});
    observe(EVIDENCE_ACTIVE, 2 * PERIOD_S);
    change(number, JOB_RUNNING);
    CHECK(!job(number).without_evidence);
    for (uint64_t sent = 2, window = 4; sent < 32; window *= 2) {
        observe(EVIDENCE_ACTIVE, PERIOD_S);
        CHECK(job(number).sent > sent && job(number).sent <= sent + window);
        sent = job(number).sent;
    }
    observe(EVIDENCE_ACTIVE, 2 * PERIOD_S);
    restart();
    CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 32);
    CHECK(job(number).missing_proof.n > 0);
    end();
}

static void counters_prove_a_cohort_only_at_the_end_of_its_period(void) {
    for (int is_lasting = 0; is_lasting <= 1; is_lasting++) {
        const uint32_t number = send_first(5, (struct job_new){.sample = 2});
        is_settled = true;
        observe(EVIDENCE_ACTIVE, PERIOD_S - 2);
        CHECK_EQ(job(number).counts.succeeded, 0);
        is_settled = is_lasting;
        observe(EVIDENCE_ACTIVE, 4);
        CHECK_EQ(job(number).counts.unverified, is_lasting ? 0 : 2);
        CHECK_EQ(job(number).state, is_lasting ? JOB_RUNNING : JOB_STOPPED);
        is_settled = false;
        end();
    }
}

static void one_idle_reading_does_not_report_an_absent_consumer(void) {
    const uint32_t number = send_first(5, (struct job_new){.sample = 2});
    observe(EVIDENCE_ACTIVE, 2);
    observe(EVIDENCE_IDLE, 2);
    CHECK(contains(job(number).waiting_for, "observation period of 10 s"));
    observe(EVIDENCE_IDLE, PERIOD_S);
    CHECK(contains(job(number).waiting_for, "the reason") &&
          !contains(job(number).waiting_for, "observation period"));
    end();
}

static void each_wait_names_the_option_that_ends_it(void) {
    const uint32_t number = send_first(4, (struct job_new){.sample = 2});
    observe(EVIDENCE_BEHIND, 2);
    CHECK(span_equal_str(job(number).waiting_for,
                         "the reason; to send the rest without this wait, cancel the job and "
                         "redrive with --without-evidence"));
    observe(EVIDENCE_ACTIVE, 2);
    CHECK(contains(job(number).waiting_for, "--observe") &&
          contains(job(number).waiting_for, "--without-evidence"));
    observe(EVIDENCE_PROVEN, 2);
    CHECK(contains(job(number).waiting_for, "--observe"));
    observe(EVIDENCE_BEHIND, 2 * PERIOD_S);
    CHECK(span_equal_str(job(number).waiting_for,
                         "the reason; nixie jobs 1 --cancel ends this wait"));
    change(number, JOB_CANCELLED);
    CHECK_EQ(job(number).waiting_for.n, 0);
    end();
}

static void an_absence_does_not_complete_a_period(void) {
    const uint32_t number = send_first(5, (struct job_new){.sample = 2});
    observe(EVIDENCE_ACTIVE, 1);
    observe(EVIDENCE_IDLE, 3 * PERIOD_S);
    observe(EVIDENCE_ACTIVE, 2);
    observe(EVIDENCE_BEHIND, 1);
    observe(EVIDENCE_ACTIVE, PERIOD_S - 1);
    CHECK_EQ(job(number).counts.succeeded, 0);
    end();
}

static void no_letter_closes_while_the_source_cannot_see_failures(void) {
    const uint32_t number = send_first(5, (struct job_new){.sample = 2});
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_BEHIND);
    observe(EVIDENCE_PROVEN, 3 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 0 && contains(job(number).waiting_for, "disconnected"));
    end();
}

static void a_job_without_evidence_stops_until_it_is_resumed(void) {
    for (int hold = 0; hold < 2; hold++) {
        const uint32_t number = send_first(5, (struct job_new){.sample = 2, .hold = hold});
        observe(EVIDENCE_UNAVAILABLE, 2 * PERIOD_S);
        restart();
        const struct job_view v = job(number);
        CHECK(v.state == JOB_STOPPED && contains(v.stop_reason, "the reason") &&
              !v.is_awaiting_approval && v.sent == 2);
        change(number, JOB_RUNNING);
        pass(1);
        CHECK_EQ(send_all(), 2);
        observe(EVIDENCE_UNAVAILABLE, 3 * PERIOD_S);
        CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 5);
        end();
    }
}

static void a_job_without_a_sample_waits_only_if_its_consumer_is_known_to_be_behind(void) {
    static const enum evidence readings[] = {EVIDENCE_PENDING, EVIDENCE_UNAVAILABLE,
                                             EVIDENCE_BEHIND};
    for (size_t i = 0; i < sizeof readings / sizeof *readings; i++) {
        const uint32_t number = send_first(3, (struct job_new){0});
        observe(readings[i], 3 * PERIOD_S);
        CHECK_EQ(job(number).counts.unverified, readings[i] == EVIDENCE_BEHIND ? 0 : 3);
        end();
    }
}

static void a_failing_destination_does_not_fill_the_window(void) {
    begin();
    store(letter("legacy", "old"), 40);
    store(letter("orders", "new"), 20);
    const uint32_t number = redrive((struct job_new){.sample = 2});
    CHECK_EQ(send_all(), 2);
    failing_topic = "legacy";
    observe(EVIDENCE_PROVEN, 10 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 22 && job(number).counts.remaining > 0);
    failing_topic = "";
    end();
}

static void a_destination_without_a_consumer_does_not_hold_up_the_others(void) {
    begin();
    store(letter("legacy", "old"), 100);
    store(letter("orders", "new"), 100);
    const uint32_t number = redrive((struct job_new){.sample = 10, .is_adaptive = true});
    abandoned_topic = "legacy";
    observe(EVIDENCE_PROVEN, 20 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 100 && job(number).counts.open == 5);
    abandoned_topic = "";
    observe(EVIDENCE_PROVEN, 2 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 105 && job(number).counts.open == 10);
    observe(EVIDENCE_PROVEN, 10 * PERIOD_S);
    CHECK(job(number).state == JOB_DONE);
    end();
}

/* The sample passes without the five letters of "legacy", and "orders" has letters left. */
static uint32_t stall_legacy(uint32_t stop_if_ppm) {
    begin();
    store(letter("legacy", "old"), 100);
    store(letter("orders", "new"), 100);
    const uint32_t number =
        redrive((struct job_new){.sample = 10, .is_adaptive = true, .stop_if_ppm = stop_if_ppm});
    abandoned_topic = "legacy";
    observe(EVIDENCE_PROVEN, 8 * PERIOD_S);
    CHECK(job(number).state == JOB_RUNNING && job(number).counts.remaining > 95);
    return number;
}

static void a_restart_does_not_end_a_stall(void) {
    const uint32_t number = stall_legacy(200000);
    restart();
    observe(EVIDENCE_PROVEN, 20 * PERIOD_S);
    CHECK(job(number).counts.succeeded == 100 && job(number).counts.open == 5);
    abandoned_topic = "";
    observe(EVIDENCE_PROVEN, 12 * PERIOD_S);
    CHECK(job(number).state == JOB_DONE);
    end();
}

static void a_stall_that_ends_without_proof_stops_the_job_once(void) {
    static const struct {
        enum evidence evidence;
        uint32_t stop_if_ppm;
        bool stops;
    } cases[] = {{EVIDENCE_UNAVAILABLE, STOP_NEVER, true},
                 {EVIDENCE_ACTIVE, 200000, true},
                 {EVIDENCE_ACTIVE, 500000, false}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const uint32_t number = stall_legacy(cases[i].stop_if_ppm);
        observe(EVIDENCE_PROVEN, 20 * PERIOD_S);
        abandoned_topic = "";
        observe(cases[i].evidence, 2 * PERIOD_S);
        const struct job_view v = job(number);
        CHECK_EQ(v.state, cases[i].stops ? JOB_STOPPED : JOB_RUNNING);
        if (cases[i].stops) {
            CHECK(v.counts.remaining == 95 && contains(v.stop_reason, "the reason"));
            change(number, JOB_RUNNING);
        }
        observe(cases[i].evidence, PERIOD_S / 2);
        restart();
        observe(cases[i].evidence, 20 * PERIOD_S);
        CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 100);
        end();
    }
}

static void a_sample_does_not_pass_if_a_part_of_it_closed_without_a_source(void) {
    begin();
    store(letter("legacy", "old"), 1);
    store(letter("orders", "new"), 4);
    const uint32_t number = redrive((struct job_new){.sample = 2});
    abandoned_topic = "legacy";
    observe(EVIDENCE_PROVEN, 2 * PERIOD_S);
    abandoned_topic = "";
    change(number, JOB_PAUSED);
    CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
    pass(60000);
    put_source("kafka://a");
    change(number, JOB_RUNNING);
    pass(1);
    CHECK(job(number).state == JOB_STOPPED && job(number).counts.remaining == 3);
    end();
}

static void letters_beyond_the_depth_of_their_queue_free_the_window(void) {
    const uint32_t number = send_first(1000, (struct job_new){.sample = 10, .stop_if_ppm = 200000});
    queue_depth = 3; /* three failures would fail the sample */
    observe(EVIDENCE_ACTIVE, 2);
    CHECK_EQ(job(number).sent, 10);
    queue_depth = 2;
    observe(EVIDENCE_ACTIVE, 2);
    const uint64_t sent = queue_depth = job(number).sent;
    observe(EVIDENCE_ACTIVE, 2);
    CHECK(sent > 10 && job(number).sent == sent);
    queue_depth = 8;
    observe(EVIDENCE_ACTIVE, PERIOD_S / 2);
    CHECK_EQ(job(number).counts.open, 1000);
    observe(EVIDENCE_ACTIVE, 2 * PERIOD_S);
    CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 8);
    queue_depth = 0;
    end();
}

static void a_late_return_counts_once_for_its_job(void) {
    begin();
    store(letter("orders", "a"), 1);
    store(letter("orders", "b"), 1);
    store(letter("orders", "c"), 1);
    const uint32_t number = redrive((struct job_new){0});
    observe(EVIDENCE_PROVEN, 2 * PERIOD_S);
    CHECK(job(number).state == JOB_DONE);
    pass(INT64_C(5) * 86400000);
    const int64_t kept_until = view(1).kept_until;
    for (int i = 0; i < 2; i++) {
        store_marked(letter("orders", "a"), 1);
        store(letter("orders", "b"), 1);
        restart();
        CHECK(job(number).counts.died_again == 2 && job(number).counts.succeeded == 1);
    }
    CHECK(view(4).parent_id == 1 && view(4).redrive_count == 1 && view(1).kept_until == kept_until);
    end();
}

/* `headers` has names and values, and ends with NULL. Returns -1 for retries of unknown length. */
static int64_t retry_ms(const char *const *headers) {
    struct buf list = {.max = SIZE_MAX};
    for (; *headers; headers += 2)
        typed_header_encode(
            &(struct typed_header){span_str(headers[0]),
                                   {.type = VALUE_STRING, .bytes = span_str(headers[1])}},
            &list);
    const struct attempt_history history = attempt_history_read(buf_span(&list));
    buf_release(&list);
    return history.has_unknown_retries ? -1 : history.retry_ms;
}

static void headers_reveal_delayed_retries(void) {
    static const struct {
        const char *headers[7];
        int64_t ms;
    } cases[] = {
        {{"NServiceBus.Retries", "3"}, 60000},
        {{"NServiceBus.Retries", "2", "NServiceBus.Retries.Timestamp",
          "2026-01-31 12:00:00:000000 Z", "NServiceBus.TimeOfFailure",
          "2026-01-31 12:02:00:000000 Z"},
         180000},
        {{"NServiceBus.Retries", "999999"}, 3600000},
        {{"MT-Redelivery-Count", "2"}, -1},
        {{"x-retry-count", "2"}, -1},
        {{"x-retry-count", "0", "MT-Fault-RetryCount", "5"}, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        CHECK_EQ(retry_ms(cases[i].headers), cases[i].ms);
}

/* Letter 1 is sent, and the others are its duplicates. */
static uint32_t send_duplicates(unsigned letters, struct job_new options) {
    begin();
    store(keyed("a", 7), letters);
    const uint32_t number = redrive(options);
    CHECK(send_all() > 0);
    return number;
}

static void fail_in_log(uint64_t id) {
    struct source_record r = keyed("a", 8);
    r.error_class = span_str("Refused");
    r.sent_id = span_str("orders/0/8");
    store_marked(r, id);
}

static void duplicates_die_with_the_letter_that_was_sent(void) {
    enum { LETTERS = 40, BEFORE = 1, AFTER = 2, CANCELLED = 3 };
    for (int event = 0; event <= CANCELLED; event++) {
        const uint32_t number = send_duplicates(LETTERS, (struct job_new){0});
        if (event == BEFORE)
            restart();
        if (event == CANCELLED)
            change(number, JOB_CANCELLED);
        fail_in_log(1);
        if (event == AFTER)
            restart();
        observe(EVIDENCE_BEHIND, 1);
        CHECK(job(number).counts.died_again == LETTERS && job(number).counts.open == 0);
        CHECK_EQ(job(number).state, event == CANCELLED ? JOB_CANCELLED : JOB_DONE);
        CHECK(view(LETTERS).group_key == view(1).group_key &&
              span_equal_str(view(LETTERS).error_class, "Refused"));
        end();
    }
}

static bool is_never_cached(void *io_ctx, int handle, int64_t offset, size_t n) {
    (void)io_ctx, (void)handle, (void)offset, (void)n;
    return false;
}

static int64_t now_us(void) {
    return 0;
}

static void a_duplicate_dies_as_soon_as_its_prefetch_has_finished(void) {
    static const int64_t slice_us = 4000;
    const uint32_t number = send_duplicates(2, (struct job_new){0});
    fail_in_log(1);
    rig_commit(&rig);
    log_prefetch_start(rig.log, &(struct prefetch_config){.is_cached = is_never_cached,
                                                          .now_us = now_us,
                                                          .slice_us = &slice_us});
    pass(0);
    CHECK_EQ(job(number).counts.died_again, 1);
    while (log_prefetch_run(rig.log))
        pass(0);
    CHECK_EQ(job(number).counts.died_again, 2);
    log_prefetch_stop(rig.log);
    end();
}

static void duplicates_close_with_the_letter_that_was_sent(void) {
    for (unsigned i = 0; i < 4; i++) {
        const bool is_proven = i % 2;
        const uint32_t number = send_duplicates(3, (struct job_new){0});
        observe(EVIDENCE_BEHIND, 2 * PERIOD_S);
        if (i / 2)
            restart();
        (void)engine_cohorts_close(rig.engine, rig.now, rig.now,
                                   NAME); /* the observer's first turn */
        CHECK_EQ(job(number).counts.open, 3);
        observe(is_proven ? EVIDENCE_PROVEN : EVIDENCE_ACTIVE, PERIOD_S + 2);
        CHECK(job(number).state == JOB_DONE && job(number).counts.succeeded == 3);
        CHECK_EQ(job(number).counts.unverified, is_proven ? 0 : 3);
        fail_in_log(1);
        CHECK(job(number).counts.died_again == 3 && job(number).counts.succeeded == 0);
        end();
    }
}

static void a_duplicate_behind_the_sample_takes_an_earlier_outcome(void) {
    for (unsigned fails = 0; fails < 2; fails++) {
        const uint32_t number =
            send_duplicates(2, (struct job_new){.sample = 1, .stop_if_ppm = STOP_NEVER});
        if (fails)
            fail_in_log(1);
        observe(EVIDENCE_PROVEN, PERIOD_S + 2);
        const struct job_view v = job(number);
        CHECK(v.state == JOB_DONE && v.counts.died_again == 2 * fails && v.counts.unverified == 0);
        end();
    }
}

static void a_replayed_letter_has_no_proof_from_its_earlier_job(void) {
    (void)send_duplicates(1, (struct job_new){0});
    fail_in_log(1);
    pass(0);
    store(keyed("a", 7), 1);
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, true, false, &act) == OK);
    CHECK_EQ(send_all(), 1);
    observe(EVIDENCE_BEHIND, 10 * PERIOD_S);
    CHECK(has_status(1, "not_returned"));
    const uint32_t number = redrive((struct job_new){0});
    observe(EVIDENCE_BEHIND, PERIOD_S);
    CHECK(job(number).state == JOB_DONE && job(number).counts.unverified == 1);
    end();
}

static void a_duplicate_is_sent_if_the_first_letter_is_refused(void) {
    begin();
    store(keyed("a", 7), 2);
    (void)redrive((struct job_new){0});
    struct send_round round = take_round();
    finish(&round, ROUND_REFUSED);
    round = take_round();
    CHECK(has_ids(&round, (uint64_t[]){2}, 1) && !round.letters[0].is_duplicate);
    finish(&round, ROUND_SENT);
    end();
}

static void a_dead_duplicate_stands_for_one_repeated_failure(void) {
    const uint32_t number = send_duplicates(2, (struct job_new){0});
    struct message_view m;
    fail_in_log(1);
    pass(0);
    CHECK_EQ(job(number).counts.died_again, 2);
    restart();
    fail_in_log(1);
    CHECK(engine_letter(rig.engine, 3, &m) != OK);
    fail_in_log(1);
    CHECK(has_status(3, "dead") && job(number).counts.died_again == 2);
    end();
}

static void each_consumer_of_a_record_has_its_own_outcome(void) {
    begin();
    struct source_record r = keyed("a", 7);
    for (unsigned i = 0; i < 2; i++) {
        r.origin.consumer = span_str(i ? "fraud" : "billing");
        store(r, 2);
    }
    (void)redrive((struct job_new){0});
    CHECK_EQ(send_all(), 4);
    store_marked(r, 1);
    pass(0);
    CHECK(has_status(1, "sent") && has_status(2, "sent") && has_status(3, "dead") &&
          has_status(4, "dead"));
    end();
}

int main(void) {
    RUN(duplicates_die_with_the_letter_that_was_sent);
    RUN(a_duplicate_dies_as_soon_as_its_prefetch_has_finished);
    RUN(duplicates_close_with_the_letter_that_was_sent);
    RUN(a_duplicate_behind_the_sample_takes_an_earlier_outcome);
    RUN(a_replayed_letter_has_no_proof_from_its_earlier_job);
    RUN(a_duplicate_is_sent_if_the_first_letter_is_refused);
    RUN(a_dead_duplicate_stands_for_one_repeated_failure);
    RUN(each_consumer_of_a_record_has_its_own_outcome);
    RUN(a_job_waits_for_its_consumer_and_continues_after_the_proof);
    RUN(by_default_the_wait_ends_once_the_consumer_has_stalled);
    RUN(an_active_consumer_does_not_pass_a_sample);
    RUN(after_a_resume_without_proof_the_window_at_most_doubles_per_period);
    RUN(counters_prove_a_cohort_only_at_the_end_of_its_period);
    RUN(one_idle_reading_does_not_report_an_absent_consumer);
    RUN(each_wait_names_the_option_that_ends_it);
    RUN(an_absence_does_not_complete_a_period);
    RUN(no_letter_closes_while_the_source_cannot_see_failures);
    RUN(a_job_without_evidence_stops_until_it_is_resumed);
    RUN(a_job_without_a_sample_waits_only_if_its_consumer_is_known_to_be_behind);
    RUN(a_failing_destination_does_not_fill_the_window);
    RUN(a_destination_without_a_consumer_does_not_hold_up_the_others);
    RUN(a_restart_does_not_end_a_stall);
    RUN(a_stall_that_ends_without_proof_stops_the_job_once);
    RUN(a_sample_does_not_pass_if_a_part_of_it_closed_without_a_source);
    RUN(letters_beyond_the_depth_of_their_queue_free_the_window);
    RUN(a_late_return_counts_once_for_its_job);
    RUN(headers_reveal_delayed_retries);
    return check_done();
}
