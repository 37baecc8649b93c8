/* The rows of an outbox in the engine: receipts, bad rows, and seeded runs on a disk that loses power. */
#define RIG_CHECKPOINTS 20
#define RIG_SEGMENT_BYTES segment_bytes
static unsigned segment_bytes;
#include "engine_rig.h"

#include "base/le.h"
#include "engine/outbox.h"
#include "engine/sources.h"
#include "sources/runner/outbox_waits.h"

#define NAME span_str("shop")
#define GOOD "{\"payload\":\"good\",\"headers\":{\"h\":1}}"
enum { CAPACITY = RECEIPT_PAGES * RECEIPT_PAGE_ROWS, PAYLOAD_MAX = 1000 };

static const struct act act = {.actor = {(const uint8_t *)"admin", 5}};
static struct rig rig;
static struct outbox_batch batch;

static struct outbox_key key_of(uint64_t number) {
    return (struct outbox_key){.id = (int64_t)number, .digest = -(int64_t)number};
}

static void begin_with(unsigned bytes) {
    segment_bytes = bytes;
    rig_begin(&rig);
    const struct source_put put = {
        .name = NAME, .definition = span_str("{\"allow\":[\"orders*\"],\"outbox\":\"t\"}")};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
    rig_commit(&rig);
}

static void begin(void) {
    begin_with(4 * 1024 * 1024);
}

static void add_row(uint64_t number, const char *queue, struct span text) {
    struct outbox_row *row = &batch.rows[batch.count];
    *row = (struct outbox_row){
        .key = key_of(number), .created_at = rig.now, .queue = span_str(queue), .text = text};
    outbox_row_parse(row, PAYLOAD_MAX);
    batch.outcomes[batch.count++] = OUTBOX_UNDECIDED;
}

/* The outcomes stay in the batch. */
static void store(void) {
    struct outbox_receipts *receipts = engine_outbox_receipts(rig.engine, NAME);
    for (batch.done = 0; batch.done < batch.count;)
        CHECK(engine_outbox_store(rig.engine, rig.now, NAME, receipts, &batch) == OK);
    receipts_free(receipts);
    while (batch.count > 0)
        outbox_row_release(&batch.rows[--batch.count]);
}

static uint64_t accepted(const char *queue) {
    struct queue_view q;
    return engine_queue_brief(rig.engine, span_str(queue), &q) == OK ? q.ledger.accepted : 0;
}

static void a_uuid_survives_its_text(void) {
    const char *text = "00ff10a0-0b0c-4d0e-8f01-23456789abcd";
    uint8_t uuid[OUTBOX_UUID_BYTES];
    char again[OUTBOX_UUID_SIZE];
    CHECK(outbox_uuid_parse(span_str(text), uuid));
    outbox_uuid_format(uuid, again);
    CHECK(strcmp(text, again) == 0 && uuid[1] == 0xff && uuid[15] == 0xcd);
    CHECK(!outbox_uuid_parse(span_str("00ff10a0-0b0c-4d0e-8f01-23456789abcg"), uuid));
    CHECK(!outbox_uuid_parse(span_str("00ff10a000b0c-4d0e-8f01-23456789abcd"), uuid));
}

static void the_latest_receipts_survive_restarts_and_the_oldest_are_replaced(void) {
    begin();
    const uint64_t total = CAPACITY + 3 * RECEIPT_PAGE_ROWS + 5;
    for (uint64_t n = 0; n < total; n++) {
        add_row(n, "orders", span_str("{\"payload\":\"\"}"));
        if (batch.count == OUTBOX_BATCH_ROWS - 1 || n + 1 == total) {
            store();
            rig_commit(&rig);
        }
    }
    rig.now += 400 * INT64_C(86400000);
    rig_restart(&rig);
    struct outbox_receipts *r = engine_outbox_receipts(rig.engine, NAME);
    CHECK_EQ(receipts_first(r), 4 * RECEIPT_PAGE_ROWS);
    CHECK_EQ(receipts_end(r), total);
    for (uint64_t n = 0; n < total; n++)
        CHECK(receipts_contain(r, key_of(n)) == (n >= receipts_first(r)));
    struct buf keys = {.max = SIZE_MAX};
    receipts_list(r, &keys);
    const struct outbox_key last = key_of(total - 1);
    CHECK_EQ(keys.n, (total - receipts_first(r)) * sizeof last);
    CHECK(memcmp(keys.p + keys.n - sizeof last, &last, sizeof last) == 0);
    buf_release(&keys);
    receipts_free(r);
    rig_end(&rig);
}

static void a_receipt_of_release_0_9_is_still_recognized(void) {
    uint8_t page[8 + 8 + OUTBOX_UUID_BYTES] = {0};
    le_put64(page + 8, 7);
    page[sizeof page - 1] = 9;
    struct outbox_receipts *r = receipts_new();
    receipts_load(r, &(struct span){page, sizeof page}, 1);
    struct buf keys = {.max = SIZE_MAX};
    receipts_list(r, &keys);
    const struct outbox_key expected = {.id = 7, .uuid[OUTBOX_UUID_BYTES - 1] = 9};
    CHECK(span_equal(buf_span(&keys), span_of(&expected, sizeof expected)));

    receipts_add(r, key_of(8));
    struct outbox_row row = {.key.id = 7, .uuid[OUTBOX_UUID_BYTES - 1] = 9};
    CHECK(receipts_contain_legacy(r, &row));
    row.key.id++;
    CHECK(!receipts_contain_legacy(r, &row));
    buf_release(&keys);
    receipts_free(r);
}

enum { SECOND = 1000, HOUR = 3600 * SECOND };

/* For how many seconds of an hour is the table overdue, if a row arrives each second, and waits for `wait_seconds`? */
static int64_t count_overdue_seconds(int64_t wait_seconds) {
    struct outbox_waits waits = {0};
    int64_t count = 0;
    for (int64_t now = 0; now < HOUR; now += SECOND) {
        const int64_t id = now / SECOND;
        count += now - waits_update(&waits, now, id - wait_seconds, id) >= 300 * SECOND;
    }
    return count;
}

static void a_moving_backlog_is_overdue_only_if_its_rows_wait_for_five_minutes(void) {
    CHECK_EQ(count_overdue_seconds(299), 0);
    CHECK_EQ(count_overdue_seconds(310), 3300);
    CHECK_EQ(count_overdue_seconds(1000), 3300);
}

static void a_stuck_row_keeps_its_age_while_others_pass(void) {
    struct outbox_waits waits = {0};
    for (int64_t now = SECOND; now < HOUR; now += SECOND)
        CHECK_EQ(waits_update(&waits, now, 1, now % (3 * SECOND) == 0 ? 1 : now), SECOND);
}

static void rows_after_a_restart_of_the_sequence_are_new(void) {
    struct outbox_waits waits = {0};
    waits_update(&waits, SECOND, 9000, 9005);
    waits_update(&waits, 2 * SECOND, 1, 5);
    CHECK_EQ(waits_update(&waits, 3 * SECOND, 6, 10), 3 * SECOND);
}

static void a_repeated_row_is_stored_once(void) {
    begin();
    add_row(1, "orders", span_str(GOOD));
    add_row(1, "orders", span_str(GOOD));
    add_row(2, "orders", span_str("{"));
    store();
    CHECK(batch.outcomes[0] == OUTBOX_ENQUEUED && batch.outcomes[1] == OUTBOX_REPEATED &&
          batch.outcomes[2] == OUTBOX_DEAD_LETTER);
    add_row(2, "orders", span_str("{"));
    store();
    CHECK(batch.outcomes[0] == OUTBOX_REPEATED && accepted("orders") == 1 && accepted("shop") == 1);
    rig_end(&rig);
}

static void the_largest_rows_fit_the_smallest_segment(void) {
    begin_with(LOG_SEGMENT_BYTES_MIN);
    const size_t max = engine_outbox_limits(rig.engine).message_bytes;
    struct buf valid = {.max = SIZE_MAX};
    buf_printf(&valid, "{\"payload\":\"%*s\"}", (int)(max - strlen("{\"payload\":\"\"}")), "");
    for (uint64_t n = 0; n < OUTBOX_BATCH_ROWS; n++)
        add_row(n, "orders",
                n % 100 == 0 ? buf_span(&valid) : span_of(valid.p, n % 100 == 1 ? max - 1 : 5));
    store();
    struct message_view m;
    CHECK(accepted("shop") == OUTBOX_BATCH_ROWS && engine_letter(rig.engine, 2, &m) == OK &&
          m.payload.n == max - 1);
    buf_release(&valid);
    rig_end(&rig);
}

static void a_letter_remains_a_row_after_a_start_from_a_checkpoint(void) {
    begin();
    add_row(1, "orders", span_str("{"));
    store();
    for (const unsigned starts = rig_checkpoint_starts; rig_checkpoint_starts == starts;) {
        rig_enqueue(&rig, &(struct rig_death){.queue = "other"}, 100);
        rig_restart(&rig);
    }
    CHECK(engine_replay(rig.engine, rig.now, NAME, 1, false, false, &act) == ERR_NO_HOME);
    uint64_t id = 0;
    const struct edit edit = {.has_payload = true, .payload = span_str(GOOD)};
    CHECK(engine_edit(rig.engine, rig.now, NAME, 1, &edit, &act, &id) == OK);
    rig_restart(&rig);
    struct message_view m;
    CHECK(engine_message(rig.engine, span_str("orders"), id, &m) == OK);
    CHECK(span_equal_str(m.payload, "good") && span_equal_str(m.headers, "{\"h\":1}"));
    rig_end(&rig);
}

static void lose_power(struct rng *rng) {
    crash_io_die_in(rig.disk, 1 + (unsigned)rng_below(rng, 6));
    while (log_batch_take(rig.log) && log_batch_write(rig.log) == OK)
        log_batch_done(rig.log);
    rig_close(&rig);
    crash_io_restart(rig.disk, true);
    rig_open(&rig);
}

/* Each round offers the rows of the one before again, as the table would after a crash. */
static void messages_match_receipts_after_power_loss(void) {
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct rng rng;
        rng_seed(&rng, seed);
        begin_with(1024 * 1024);
        crash_io_reseed(rig.disk, seed);
        for (uint64_t first = 0, round = 0; round < 20; round++) {
            const uint64_t count = 1 + rng_below(&rng, 300);
            for (unsigned attempt = 0; attempt < 2; attempt++) {
                for (uint64_t n = first; n < first + count; n++)
                    add_row(n, n % 7 == 0 ? "payments" : "orders", span_str(GOOD));
                store();
                if (attempt == 0)
                    lose_power(&rng);
            }
            rig_commit(&rig);
            first += count;
            CHECK_EQ(accepted("shop"), (first + 6) / 7);
            CHECK_EQ(accepted("orders") + accepted("shop"), first);
        }
        rig_end(&rig);
    }
}

int main(void) {
    RUN(a_uuid_survives_its_text);
    RUN(the_latest_receipts_survive_restarts_and_the_oldest_are_replaced);
    RUN(a_receipt_of_release_0_9_is_still_recognized);
    RUN(a_moving_backlog_is_overdue_only_if_its_rows_wait_for_five_minutes);
    RUN(a_stuck_row_keeps_its_age_while_others_pass);
    RUN(rows_after_a_restart_of_the_sequence_are_new);
    RUN(a_repeated_row_is_stored_once);
    RUN(the_largest_rows_fit_the_smallest_segment);
    RUN(a_letter_remains_a_row_after_a_start_from_a_checkpoint);
    RUN(messages_match_receipts_after_power_loss);
    return check_done();
}
