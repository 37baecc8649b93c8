/* An engine with one source, for tests that take the place of its broker. */
#pragma once

#define RIG_CHECKPOINTS 20
#include "source_rig.h"

#include "sources/runner/batch.h"

#define NAME span_str("shop")
enum { OBSERVE_MS = 1000, BACKOFF_MS = 10000 };

static const struct act act = {.actor = {(const uint8_t *)"admin", 5}};
static struct rig rig;
static struct source_batch batch;

static inline void put_source(const char *url) {
    char text[128];
    snprintf(text, sizeof text, "{\"url\":\"%s\",\"allow\":[\"*\"]}", url);
    const struct source_put put = {.name = NAME, .definition = span_str(text)};
    CHECK(engine_source_put(rig.engine, rig.now, &put, &act) == OK);
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_CURRENT);
}

static inline void begin(void) {
    static const struct source_config config = {.url = "kafka://broker"};
    rig_begin(&rig);
    put_source("kafka://a");
    source_batch_init(&batch, &config, engine_source_limits(rig.engine), SIZE_MAX);
}

static inline void restart(void) {
    rig_restart(&rig);
    engine_source_set_coverage(rig.engine, NAME, COVERAGE_CURRENT);
}

static inline void end(void) {
    rig_restart(&rig);
    rig_end(&rig);
    source_batch_release(&batch);
}

static inline void pass(int64_t ms) {
    rig.now += ms;
    do
        rig_commit(&rig);
    while (engine_tick(rig.engine, rig.now) <= rig.now);
}

static inline struct source_record letter(const char *topic, const char *value) {
    struct source_record r = {.value = span_str(value),
                              .origin = SOURCE_ORIGIN_UNKNOWN,
                              .is_dead = true,
                              .error_class = span_str("Timeout")};
    r.origin.topic = span_str(topic);
    r.origin.read_from = span_str("dlt");
    return r;
}

static inline struct source_record keyed(const char *key, int64_t offset) {
    struct source_record r = letter("orders", key);
    r.key = r.value;
    r.origin.offset = offset;
    return r;
}

static inline void store_batch(void) {
    (void)source_batch_seal(&batch);
    batch.intake.is_log = true;
    CHECK(engine_source_store(rig.engine, rig.now, NAME, &batch.intake) == OK);
    source_batch_clear(&batch);
    rig_commit(&rig);
}

static inline void store(struct source_record r, unsigned count) {
    while (count-- > 0) {
        source_batch_add(&batch, &r);
        if (source_batch_is_full(&batch) || count == 0)
            store_batch();
    }
}

static inline struct message_view view(uint64_t id) {
    struct message_view m = {0};
    CHECK(engine_letter(rig.engine, id, &m) == OK);
    return m;
}

static inline bool has_status(uint64_t id, const char *status) {
    const struct message_view m = view(id);
    return strcmp(message_status_name(&m), status) == 0;
}

static inline void store_marked(struct source_record r, uint64_t id) {
    const struct message_view m = view(id);
    struct buf text = {.max = SIZE_MAX};
    redrive_mark_write((struct redrive_mark){id, (uint16_t)m.redrive_count, m.created_at}, &text);
    r.redrive_mark = buf_span(&text);
    store(r, 1);
    buf_release(&text);
}

static inline uint32_t redrive(struct job_new job) {
    uint32_t number = 0;
    job.kind = JOB_REDRIVE;
    job.queue = NAME;
    job.act = act;
    CHECK(engine_job_start(rig.engine, rig.now, &job, &number) == OK);
    pass(0);
    return number;
}

static inline struct job_view job(uint32_t number) {
    struct job_view v = {0};
    CHECK(engine_job(rig.engine, rig.now, number, &v) == OK && job_counts_hold(&v.counts));
    return v;
}

static inline void change(uint32_t number, enum job_state state) {
    const struct job_change c = {.has_state = true, .state = state};
    CHECK(engine_job_change(rig.engine, rig.now, number, &c, &act) == OK);
}

static inline struct send_round take_round(void) {
    struct send_round round;
    CHECK(rig_begin_round(&rig, NAME, &round));
    return round;
}

static inline bool has_ids(const struct send_round *round, const uint64_t *ids, size_t count) {
    for (size_t i = 0; i < count && i < round->count; i++)
        if (round->letters[i].mark.id != ids[i])
            return false;
    return round->count == count;
}

static inline void finish(struct send_round *round, enum round_outcome outcome) {
    const struct round_letter result = {.outcome = outcome,
                                        .text = span_str(outcome == ROUND_SENT ? "" : "no access"),
                                        .observe_ms = OBSERVE_MS};
    rig_end_round(&rig, NAME, round, result);
}

static inline uint64_t send_all(void) {
    return rig_send_all(&rig, NAME, OBSERVE_MS);
}

static inline bool contains(struct span text, const char *part) {
    return text.n > 0 && memmem(text.p, text.n, part, strlen(part)) != NULL;
}
