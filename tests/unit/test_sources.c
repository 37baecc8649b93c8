/* Sources in the engine: batches, identities, outbound letters, and seeded runs on a disk that loses power. */
#define RIG_CHECKPOINTS 20
#include "source_rig.h"

#include "base/le.h"
#include "base/rng.h"
#include "engine/seek.h"
#include "engine/topology.h"
#include "model/metadata/value.h"
#include "sources/runner/batch.h"

#define NAME span_str("orders")
enum { OBSERVE_MS = 1000, PAYLOAD_MAX = 100000 };

static const struct act act = {.actor = {(const uint8_t *)"admin", 5}};
static const uint8_t zeros[RIG_SEGMENT_BYTES];
static struct rig rig;
static struct source_batch batch;

static void put_source(void) {
    const struct source_put put = {.name = NAME,
                                   .definition = span_str("{\"allow\":[\"orders*\"]}")};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
}

static void begin(void) {
    rig_begin(&rig);
    put_source();
    rig_commit(&rig);
    static const struct source_config config = {.url = "kafka://broker"};
    source_batch_init(&batch, &config, engine_source_limits(rig.engine), PAYLOAD_MAX);
}

static void end(void) {
    rig_restart(&rig);
    rig_end(&rig);
    source_batch_release(&batch);
}

static struct source_record letter(const char *value) {
    struct source_record r = {
        .value = span_str(value), .origin = SOURCE_ORIGIN_UNKNOWN, .is_dead = true};
    r.origin.topic = NAME;
    return r;
}

static void store_batch(void) {
    (void)source_batch_seal(&batch);
    CHECK(engine_source_store(rig.engine, rig.now, NAME, &batch.intake) == OK);
    source_batch_clear(&batch);
}

static void store(struct source_record r) {
    source_batch_add(&batch, &r);
    store_batch();
    rig_commit(&rig);
}

static struct message_view view(uint64_t id) {
    struct message_view m = {0};
    CHECK(engine_letter(rig.engine, id, &m) == OK);
    return m;
}

static bool has_status(uint64_t id, const char *status) {
    const struct message_view m = view(id);
    return strcmp(message_status_name(&m), status) == 0;
}

static struct source_origin origin(uint64_t id) {
    struct source_origin o = {0};
    CHECK(source_origin_unpack(view(id).provenance, &o));
    return o;
}

static uint64_t accepted(void) {
    struct queue_view q;
    CHECK(engine_queue_brief(rig.engine, NAME, &q) == OK);
    return q.ledger.accepted;
}

static struct redrive_mark mark_of(uint64_t id) {
    const struct message_view m = view(id);
    return (struct redrive_mark){id, (uint16_t)m.redrive_count, m.created_at};
}

static bool begin_round(struct send_round *ret) {
    return rig_begin_round(&rig, NAME, ret);
}

static void end_round(struct send_round *round, enum round_outcome outcome, const char *text) {
    rig_end_round(&rig, NAME, round,
                  (struct round_letter){
                      .outcome = outcome, .text = span_str(text), .observe_ms = OBSERVE_MS});
}

static void confirm_next(const char *sent_id) {
    struct send_round round;
    CHECK(begin_round(&round));
    end_round(&round, ROUND_SENT, sent_id);
}

static void add_marked(struct source_record r, struct redrive_mark mark) {
    struct buf text = {.max = SIZE_MAX};
    redrive_mark_write(mark, &text);
    r.redrive_mark = buf_span(&text);
    source_batch_add(&batch, &r);
    buf_release(&text);
}

static void pass(int64_t ms) {
    rig.now += ms;
    while (engine_tick(rig.engine, rig.now) <= rig.now)
        continue;
}

static void an_identity_outlives_its_letter_and_a_long_downtime(void) {
    begin();
    struct source_record r = letter("a");
    r.identity = span_str("id-1");
    source_batch_add(&batch, &r);
    store(r);
    rig_discard(&rig, "orders", 1);
    rig_restart(&rig);
    rig.now += 7 * LIMIT_UNDISCARD_MS;
    engine_came_back(rig.engine, rig.now, 0);
    pass(1000);
    store(r);
    CHECK_EQ(accepted(), 1);
    pass(LIMIT_UNDISCARD_MS);
    store(r);
    CHECK_EQ(accepted(), 2);
    end();
}

static void a_weak_identity_only_marks_a_redelivery(void) {
    begin();
    struct source_record r = letter("a");
    r.identity = span_str("hash");
    r.is_identity_weak = true;
    store(r);
    store(r);
    r.is_redelivered = true;
    store(r);
    CHECK(!origin(2).is_possible_duplicate && origin(3).is_possible_duplicate);
    end();
}

static void oversized_records_become_dead_letters(void) {
    begin();
    struct source_record r = {.value = span_of(zeros, PAYLOAD_MAX + 1),
                              .origin = SOURCE_ORIGIN_UNKNOWN};
    CHECK(source_batch_add(&batch, &r));
    r.value.n = sizeof zeros;
    CHECK(!source_batch_add(&batch, &r));
    r.value.n = PAYLOAD_MAX;
    store(r);
    CHECK(span_equal_str(view(1).error_class, "RecordTooLarge") &&
          view(1).payload.n == PAYLOAD_MAX + 1);
    CHECK(has_status(2, "dead") && origin(2).is_incomplete && has_status(3, "pending"));
    CHECK(engine_replay(rig.engine, rig.now, NAME, 2, true, false, &act) == ERR_NO_HOME);
    end();
}

static void a_truncated_letter_reaches_no_worker_until_it_is_edited(void) {
    begin();
    struct source_record r = letter(NULL);
    r.value = span_of(zeros, sizeof zeros);
    store(r);
    store(letter("whole"));
    rig_enqueue(&rig, &(struct rig_death){.queue = "other"}, 1);
    uint32_t number;
    const struct job_new job = {
        .kind = JOB_REDRIVE, .queue = NAME, .to = span_str("other"), .act = act};
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    pass(1);
    CHECK(has_status(1, "dead") && has_status(2, "pending"));
    CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
    rig_restart(&rig);
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, true, false, &act) == ERR_NO_HOME);
    uint64_t copy;
    const struct edit edit = {.has_payload = true, .payload = span_str("repaired")};
    CHECK(engine_edit(rig.engine, rig.now, NAME, 1, &edit, &act, &copy) == OK);
    CHECK(has_status(copy, "pending") && !origin(copy).is_incomplete);
    end();
}

static void an_unreadable_record_is_not_whole_without_its_detail(void) {
    begin();
    struct source_record r = letter("a");
    r.detail = span_of(zeros, LIMIT_DETAIL + 1);
    CHECK(source_batch_add(&batch, &r));
    r.origin.is_incomplete = true;
    CHECK(!source_batch_add(&batch, &r));
    end();
}

static void a_batch_over_the_frame_size_is_stored_whole(void) {
    begin();
    struct source_record r = letter(NULL);
    r.value = span_of(zeros, 3000);
    r.error = span_str("bad \xff byte");
    for (int i = 0; i < 400; i++)
        source_batch_add(&batch, &r);
    store_batch();
    CHECK_EQ(accepted(), 400);
    CHECK(span_equal_str(view(400).error, "bad ? byte"));
    end();
}

static void a_sent_letter_stays_open_until_its_source_is_current(void) {
    begin();
    store(letter("a"));
    rig_replay(&rig, "orders", 1);
    rig_restart(&rig);
    while (engine_begin(rig.engine, rig.now))
        continue;
    CHECK(has_status(1, "sending"));
    confirm_next("");
    pass(10 * OBSERVE_MS);
    CHECK(has_status(1, "sent"));
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_CURRENT);
    pass(10 * OBSERVE_MS);
    CHECK(has_status(1, "not_returned"));
    rig_restart(&rig);
    struct queue_view q;
    CHECK(engine_queue_brief(rig.engine, NAME, &q) == OK);
    CHECK(q.not_returned == 1 && q.ledger.moved_out == 1);
    CHECK_EQ(q.count[STATE_SUCCEEDED] + q.ledger.succeeded + q.redriven_succeeded, 0);
    add_marked(letter("late"), mark_of(1));
    store_batch();
    CHECK(view(2).parent_id == 1 && view(2).redrive_count == 1);
    end();
}

static void on_a_full_server_only_a_sample_stays_open(void) {
    begin();
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_FULL);
    for (uint32_t sample = 0, number; sample < 2; sample++) {
        store(letter("a"));
        const struct job_new job = {
            .kind = JOB_REDRIVE, .queue = NAME, .act = act, .sample = sample};
        CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
        pass(1);
        confirm_next("");
        pass(10 * OBSERVE_MS);
        CHECK(has_status(accepted(), sample ? "sent" : "not_returned"));
    }
    end();
}

static void allow_applies_to_cached_and_uncached_destinations(void) {
    begin();
    for (unsigned id = 1; id <= 300; id++) {
        char topic[32];
        snprintf(topic, sizeof topic, "%s-%u", id % 2 ? "orders" : "payroll", id);
        struct source_record r = letter(NULL);
        r.value =
            span_of(zeros, id <= 2 ? PAYLOAD_MAX : 1); /* recovery does not read a large record */
        r.origin.topic = span_str(topic);
        store(r);
    }
    rig_restart(&rig);
    for (unsigned id = 1; id <= 300; id++)
        CHECK(engine_replay(rig.engine, rig.now, NAME, id, false, false, &act) ==
              (id % 2 ? OK : ERR_NO_HOME));
    CHECK_EQ(engine_outbound_count(rig.engine, NAME), 150);
    end();
}

static void a_record_from_before_the_send_is_no_second_death(void) {
    begin();
    struct source_record r = letter("a");
    store(r);
    rig_replay(&rig, "orders", 1);
    confirm_next("");
    r.enqueued_at = rig.now - 61000;
    store(r);
    CHECK(has_status(1, "sent") && accepted() == 2);
    r.enqueued_at = rig.now;
    store(r);
    CHECK(has_status(1, "dead") && accepted() == 2);
    end();
}

static void only_the_first_matching_return_is_the_same_letter(void) {
    begin();
    store(letter("a"));
    rig_replay(&rig, "orders", 1);
    struct send_round round;
    CHECK(begin_round(&round));
    struct redrive_mark foreign = mark_of(1);
    foreign.created_at++;
    add_marked(letter("a"), foreign);
    add_marked(letter("a"), mark_of(1));
    add_marked(letter("a"), mark_of(1));
    store_batch();
    end_round(&round, ROUND_SENT, ""); /* the confirmation arrives after the return */
    CHECK(has_status(1, "dead") && view(1).redrive_count == 1);
    CHECK(view(2).parent_id == 0 && view(3).parent_id == 1);

    rig_replay(&rig, "orders", 1);
    confirm_next("broker-id");
    rig_restart(&rig);
    struct source_record r = letter("unmarked");
    r.sent_id = span_str("broker-id");
    store(r);
    CHECK(has_status(1, "dead") && view(1).redrive_count == 2 && accepted() == 3);
    end();
}

/* -- seeded runs --------------------------------------------------------------------------------- */

/* The position counts the records that became new messages. */
static uint64_t stored_offset(void) {
    struct source_position p;
    return engine_source_position(rig.engine, NAME, 0, &p) ? le_get64(p.value.p) : 0;
}

static void collect_some(struct rng *rng) {
    static const char *const classes[] = {"Timeout", "Invalid", ""};
    uint64_t offset = stored_offset();
    for (uint64_t n = rng_below(rng, 8); n > 0; n--) {
        struct source_record r = letter(NULL);
        /* A record with the content of a sent letter would count as its return. */
        r.value = span_of(zeros, rng_below(rng, 20) * 1000 + offset % 1000);
        r.error_class = span_str(classes[rng_below(rng, 3)]);
        r.origin.offset = (int64_t)offset++;
        source_batch_add(&batch, &r);
    }
    uint8_t value[8];
    le_put64(value, offset);
    source_batch_set_position(&batch, (struct source_position){span_str("p0"), span_of(value, 8)});
    store_batch();
}

static void send_some(struct rng *rng) {
    uint32_t number;
    const struct job_new job = {
        .kind = JOB_REDRIVE, .queue = NAME, .act = act, .stop_if_ppm = STOP_NEVER, .force = true};
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    for (struct send_round round; begin_round(&round);) {
        uint64_t fate = rng_below(rng, 6), id = round.letters[0].mark.id;
        end_round(&round, fate == 0 ? ROUND_REFUSED : ROUND_SENT, "text");
        if (fate != 1)
            continue;
        struct source_record r = letter(NULL);
        r.value = span_of(zeros, view(id).payload.n);
        add_marked(r, mark_of(id));
    }
    store_batch();
}

static void lose_power(unsigned operations) {
    crash_io_die_in(rig.disk, operations);
    while (log_batch_take(rig.log) && log_batch_write(rig.log) == OK)
        log_batch_done(rig.log);
    rig_close(&rig);
    crash_io_restart(rig.disk, true);
    rig_open(&rig);
}

static void positions_match_messages_after_power_loss_and_compaction(void) {
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        begin();
        struct queue_view q;
        bool is_new;
        CHECK(engine_queue_brief(rig.engine, NAME, &q) == OK);
        const struct policy policy = *q.policy;
        const struct policy_texts texts = {.extensions = span_str("{\"keep_sent_seconds\":0}")};
        CHECK(engine_queue_put(rig.engine, rig.now, NAME, &policy, &texts, &act, &is_new) == OK);
        uint64_t durable = 0, first_segment = log_oldest(rig.log);
        for (int step = 0; step < 200; step++) {
            engine_keep_succeeded(rig.engine, 0);
            engine_source_set_coverage(rig.engine, NAME, COVERAGE_CURRENT);
            collect_some(&rng);
            send_some(&rng);
            pass(OBSERVE_MS / 2);
            (void)engine_clean(rig.engine);
            uint64_t fate = rng_below(&rng, 12);
            if (fate == 0)
                lose_power(1 + (unsigned)rng_below(&rng, 3));
            else if (fate == 1)
                rig_restart(&rig);
            rig_commit(&rig);
            CHECK(stored_offset() >= durable);
            durable = stored_offset();
            CHECK_EQ(accepted(), durable);
        }
        CHECK(log_oldest(rig.log) > first_segment);
        CHECK(engine_source_remove(rig.engine, rig.now, NAME, &act) == OK);
        put_source();
        CHECK(stored_offset() == durable && engine_outbound_count(rig.engine, NAME) == 0);
        end();
    }
}

static void positions_match_messages_after_power_loss_between_frames(void) {
    enum { RECORDS = 500 };
    unsigned partial = 0;
    for (unsigned operations = 1; operations <= 12; operations++) {
        begin();
        uint8_t value[8];
        const struct source_position position = {span_str("p0"), span_of(value, sizeof value)};
        struct source_record r = letter(NULL);
        r.value = span_of(zeros, 3000);
        for (uint64_t offset = 1; offset <= RECORDS; offset++) {
            source_batch_add(&batch, &r);
            le_put64(value, offset);
            source_batch_checkpoint(&batch, position);
        }
        source_batch_set_position(&batch, position);
        store_batch();
        lose_power(operations);
        CHECK_EQ(stored_offset(), accepted());
        partial += accepted() > 0 && accepted() < RECORDS;
        end();
    }
    CHECK(partial > 0);
}

static struct message_view claim_next(void) {
    uint64_t id = 0;
    size_t n;
    CHECK(engine_claim(rig.engine, rig.now, NAME, &(struct claim){.count = 1}, &id, &n) == OK);
    return view(id);
}

static void a_seek_keeps_the_headers_and_origin_of_a_consumed_message(void) {
    begin();
    struct buf headers = {.max = SIZE_MAX};
    typed_header_encode(&(struct typed_header){span_str("n"), {.type = VALUE_INT64, .integer = 1}},
                        &headers);
    struct source_record r = letter("work");
    r.is_dead = false;
    r.metadata.headers = buf_span(&headers);
    store(r);
    buf_release(&headers);
    CHECK(span_equal_str(claim_next().headers, "{\"n\":1}"));
    struct seek *seek = NULL;
    struct seek_progress progress;
    CHECK(engine_seek_begin(rig.engine, rig.now, &(struct seek_request){.queue = NAME}, &seek) ==
          OK);
    CHECK(engine_seek_step(seek, rig.now, &progress) == OK && progress.restored == 1);
    engine_seek_free(seek);
    const struct message_view m = claim_next();
    CHECK(span_equal_str(m.headers, "{\"n\":1}"));
    CHECK(span_equal(origin(m.id).topic, NAME));
    end();
}

static void a_live_record_keeps_its_time_to_live_and_is_not_delayed_again(void) {
    begin();
    struct queue_view q;
    bool is_new;
    CHECK(engine_queue_brief(rig.engine, NAME, &q) == OK);
    struct policy policy = *q.policy;
    policy.delay_ms = 60000;
    CHECK(engine_queue_put(rig.engine, rig.now, NAME, &policy, &(struct policy_texts){0}, &act,
                           &is_new) == OK);
    store((struct source_record){
        .value = span_str("work"), .origin = SOURCE_ORIGIN_UNKNOWN, .ttl_ms = 5000});
    CHECK(view(1).expires_at == rig.now + 5000 && claim_next().id == 1);
    end();
}

int main(void) {
    RUN(a_live_record_keeps_its_time_to_live_and_is_not_delayed_again);
    RUN(an_identity_outlives_its_letter_and_a_long_downtime);
    RUN(a_weak_identity_only_marks_a_redelivery);
    RUN(oversized_records_become_dead_letters);
    RUN(a_truncated_letter_reaches_no_worker_until_it_is_edited);
    RUN(an_unreadable_record_is_not_whole_without_its_detail);
    RUN(a_batch_over_the_frame_size_is_stored_whole);
    RUN(a_sent_letter_stays_open_until_its_source_is_current);
    RUN(on_a_full_server_only_a_sample_stays_open);
    RUN(allow_applies_to_cached_and_uncached_destinations);
    RUN(a_record_from_before_the_send_is_no_second_death);
    RUN(only_the_first_matching_return_is_the_same_letter);
    RUN(positions_match_messages_after_power_loss_and_compaction);
    RUN(positions_match_messages_after_power_loss_between_frames);
    RUN(a_seek_keeps_the_headers_and_origin_of_a_consumed_message);
    return check_done();
}
