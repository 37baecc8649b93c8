/* Messages without a story: one record tells of many, and nobody sees the difference. */
#include "engine_rig.h"
#include "log/record.h"

#include <string.h>

static struct rig rig;
static const struct rig_death job = {.queue = "jobs",
                                     .class = "Timeout",
                                     .error = "no answer",
                                     .worker = "w-1",
                                     .version = "2.0",
                                     .payload = "{}"};

/* -- the record ---------------------------------------------------------------------------------------- */

static void round_trip(void) {
    uint8_t ids[3 * RUN_ID_BYTES], meta[RECORD_META_MAX];
    for (uint64_t i = 0; i < 3; i++)
        run_id_put(ids + i * RUN_ID_BYTES, i == 2 ? LIMIT_ID : i + 1);
    const struct record_run runs[] = {
        {.queue = 5, .event = EVENT_SUCCEEDED, .at = RIG_START, .ids = span_of(ids, sizeof ids)},
        {.queue = 6,
         .event = EVENT_CLAIMED,
         .at = RIG_START,
         .until = RIG_START + 30000,
         .in_company = true,
         .worker = span_str("w-1"),
         .worker_version = span_str("2.0"),
         .claim_id = span_str("0123456789abcdef"),
         .ids = span_of(ids, sizeof ids)}};
    for (size_t i = 0; i < 2; i++) {
        const struct record_run *r = &runs[i];
        struct record_run s;
        size_t n = record_run_put(meta, r);
        CHECK(record_run_get(span_of(meta, n), r->claim_id, &s) == OK);
        CHECK(s.queue == r->queue && s.event == r->event && s.at == r->at && s.until == r->until &&
              s.in_company == r->in_company && span_equal(s.worker, r->worker) &&
              span_equal(s.worker_version, r->worker_version) && span_equal(s.ids, r->ids));
        CHECK(span_equal(s.claim_id, r->claim_id));
        CHECK(run_id(&s, 0) == 1 && run_id(&s, 2) == LIMIT_ID);
        for (size_t cut = 0; cut < n; cut++) {
            bool is_shorter_run = cut > n - sizeof ids && (n - cut) % RUN_ID_BYTES == 0;
            CHECK((record_run_get(span_of(meta, cut), r->claim_id, &s) == OK) == is_shorter_run);
        }
        run_id_put(meta + n - RUN_ID_BYTES, 0);
        CHECK(record_run_get(span_of(meta, n), r->claim_id, &s) == ERR_CORRUPT);
        meta[8] = EVENT_FAILED;
        CHECK(record_run_get(span_of(meta, n), r->claim_id, &s) == ERR_CORRUPT);
    }
}

/* What is counted for a line is what cleaning writes for it. */
static void a_line_takes_what_is_counted(void) {
    uint8_t meta[RECORD_META_MAX];
    const struct record_run r = {.event = EVENT_CLAIMED,
                                 .worker = span_str("somebody"),
                                 .worker_version = span_str("1"),
                                 .claim_id = span_str("0123456789abcdef")};
    const struct record_history line = {.id = 1, .event = run_event(&r)};
    size_t texts = r.worker.n + r.worker_version.n + r.claim_id.n;
    CHECK_EQ(run_event_bytes(&r), log_record_bytes(record_history_put(meta, &line), texts));
}

/* -- the engine ------------------------------------------------------------------------------------------ */

static void one_record_tells_of_many(void) {
    enum { MANY = 200 };
    uint64_t ids[MANY];
    rig_begin(&rig);
    rig_enqueue(&rig, &job, MANY);
    uint64_t end = log_end(rig.log);
    rig_claim(&rig, &job, MANY, ids);
    CHECK(log_end(rig.log) < end + MANY * RUN_ID_BYTES + 200);
    rig_restart(&rig);
    end = log_end(rig.log);
    rig_settle(&rig, &job, SETTLE_SUCCEED, ids, MANY);
    CHECK(log_end(rig.log) < end + MANY * RUN_ID_BYTES + 200);
    rig_restart(&rig);
    struct message_view v;
    CHECK(engine_message(rig.engine, span_str("jobs"), ids[MANY - 1], &v) == OK);
    CHECK(v.state == STATE_SUCCEEDED && v.deliveries == 1 && v.updated_at == RIG_START);
    rig_end(&rig);
}

/* More than a record takes, with others among them. */
static void those_with_a_story_stand_between(void) {
    uint64_t ids[LIMIT_BATCH];
    rig_begin(&rig);
    rig_enqueue(&rig, &job, LIMIT_BATCH);
    rig_claim(&rig, &job, LIMIT_BATCH, ids);
    rig_settle(&rig, &job, SETTLE_RELEASE, ids, 10);
    rig_claim(&rig, &job, 10, ids);
    rig_restart(&rig);
    for (size_t i = 0; i < 100;
         i++) /* by turns one that was released before, and one that was not */
        rig_settle(&rig, &job, SETTLE_SUCCEED, &ids[i % 2 ? i / 2 : 999 - i / 2], 1);
    rig_restart(&rig);
    rig_end(&rig);
}

struct seen {
    int claims, failures;
};

static void see(void *ctx, const struct history_entry *h) {
    struct seen *s = ctx;
    s->claims += h->event == EVENT_CLAIMED && h->attempt == 1 && h->at == RIG_START &&
                 span_equal_str(h->worker, "w-1") && span_equal_str(h->worker_version, "2.0");
    s->failures += h->event == EVENT_FAILED && h->attempt == 1;
}

static void a_failure_has_its_claim_before_it(void) {
    uint64_t ids[3];
    rig_begin(&rig);
    rig_enqueue(&rig, &job, 3);
    rig_claim(&rig, &job, 3, ids);
    rig_restart(&rig);
    rig.now += 5;
    rig_settle(&rig, &job, SETTLE_FAIL, &ids[1], 1);
    rig_restart(&rig);
    struct seen seen = {0};
    uint32_t omitted;
    CHECK(engine_history(rig.engine, span_str("jobs"), ids[1], see, &seen, &omitted) == OK);
    CHECK(seen.claims == 1 && seen.failures == 1 && omitted == 0);
    rig_end(&rig);
}

static void claims_with_a_ttl_and_extensions_share_records(void) {
    enum { COUNT = 100 };
    uint64_t ids[COUNT];
    struct settle items[COUNT];
    enum err results[COUNT];
    struct policy policy = policy_default();
    policy.ttl_ms = 3600000;
    bool created;
    rig_begin(&rig);
    CHECK(engine_queue_put(rig.engine, rig.now, span_str(job.queue), &policy,
                           &(struct policy_texts){0}, &(struct act){0}, &created) == OK);
    rig_enqueue(&rig, &job, COUNT);
    uint64_t before = log_end(rig.log);
    rig_claim(&rig, &job, COUNT, ids);
    for (size_t i = 0; i < COUNT; i++)
        items[i] = (struct settle){.action = i < 90 ? SETTLE_EXTEND : SETTLE_SUCCEED,
                                   .id = ids[i],
                                   .lease_ms = i < 40 ? 1000 : 2000};
    CHECK(engine_settle(rig.engine, rig.now, span_str(job.queue), items, COUNT, results) == OK);
    CHECK(log_end(rig.log) - before < COUNT * 4 * RUN_ID_BYTES);
    rig_restart(&rig);
    for (size_t i = 0; i < COUNT; i++) {
        struct message_view m;
        CHECK(engine_message(rig.engine, span_str(job.queue), ids[i], &m) == OK);
        CHECK(i < 90 ? m.lease_expires_at == rig.now + items[i].lease_ms &&
                           m.expires_at == rig.now + policy.ttl_ms
                     : m.state == STATE_SUCCEEDED);
    }
    rig_end(&rig);
}

int main(void) {
    RUN(claims_with_a_ttl_and_extensions_share_records);
    RUN(round_trip);
    RUN(a_line_takes_what_is_counted);
    RUN(one_record_tells_of_many);
    RUN(those_with_a_story_stand_between);
    RUN(a_failure_has_its_claim_before_it);
    return check_done();
}
