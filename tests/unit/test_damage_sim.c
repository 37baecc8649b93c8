/* A seeded simulation of a rotting disk: bits flip and sectors fail anywhere in the log, in live and in obsolete data, while
 * messages are published, delivered, failed, redriven and compacted, and the server restarts. `test_damage_sim FIRST COUNT`
 * runs other seeds.
 *
 * Safety    S1 whatever is delivered or shown has the payload that was published.
 *           S2 a message is set aside only if a fault hit a record that it needed.
 *           S3 no message vanishes, and the engine's own checks hold, among them the conservation equation.
 *           S4 a start succeeds with the same state, unless a fault hit a header or metadata that is still on the disk.
 * Liveness  L1 compaction removes every damaged segment, and the log is then intact.
 *           L2 after the damaged records are restored from a backup, every message can be delivered. */
#include "damage_rig.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/decode.h"
#include "engine/prefetch.h"
#include "engine/store/record_types.h"

enum { SEEDS = 6, STEPS = 700, MESSAGES_MAX = 4096, FAULTS_MAX = 256, PAYLOAD_MAX = 80000 };

static const char *const QUEUES[] = {"plain", "ordered", "fair", "moving", "dlq", "left", "right"};
#define QUEUE_COUNT (sizeof QUEUES / sizeof *QUEUES)
#define DIRECT_QUEUES 4 /* the last two are subscriptions */

/* Each breaks the simulation in a way that one check must notice. */
enum control {
    NONE,
    FORGED_CHECKSUM,
    UNNOTICED_HITS,
    PURGED,
    UNNOTICED_HEADERS,
    NO_COMPACTION,
    NO_BACKUP
};

struct message {
    uint64_t id, tag;
    size_t bytes;
    bool is_hit, is_done;
    struct saved_record own, shared;
};

struct fault {
    uint64_t position;
    int bit; /* -1: a sector */
    bool is_structural;
};

static struct world {
    struct rig rig;
    struct rng rng;
    enum control control;
    const char *violated; /* the first check that failed */
    struct message messages[MESSAGES_MAX];
    size_t message_count;
    struct fault faults[FAULTS_MAX];
    size_t fault_count;
} w;

static struct { unsigned set_aside, harmless_faults, structural_faults, damaged_starts; } coverage;

static void require(bool holds, const char *check) {
    if (!holds && w.violated == NULL)
        w.violated = check;
}

static uint64_t below(uint64_t n) {
    return rng_below(&w.rng, n);
}

static struct span payload_of(uint64_t tag, size_t bytes) {
    static uint8_t payload[PAYLOAD_MAX];
    memset(payload, (int)('a' + tag % 26), bytes);
    le_put64(payload, tag);
    return span_of(payload, bytes);
}

static struct message *find(uint64_t id) {
    for (size_t i = w.message_count; i-- > 0;)
        if (w.messages[i].id == id)
            return &w.messages[i];
    return NULL;
}

static struct span queue_of(const struct slot *m) {
    const struct queue *q = queue_at(&w.rig.engine->st, m->queue);
    return span_of(q->name, q->name_bytes);
}

/* -- faults ---------------------------------------------------------------------------------- */

static void hit_history(uint64_t id, uint64_t position) {
    const struct slot *m = slot_of(&w.rig, id);
    if (m && find(id) && position > slot_position(m))
        find(id)->is_hit = true;
}

/* Marks the messages that need the record. */
static void hit_record(const struct log_record *record) {
    uint64_t ids[RECORD_GONE_IDS];
    struct any_record r;
    CHECK(decode_record(record, ids, &r) == OK);
    if (r.type == RECORD_STATE || r.type == RECORD_HISTORY)
        hit_history(r.type == RECORD_STATE ? r.state.id : r.history.id, r.position);
    for (size_t i = 0; r.type == RECORD_RUN && i < r.run.ids.n / RUN_ID_BYTES; i++)
        hit_history(run_id(&r.run, i), r.position);
    for (struct message *m = w.messages; m < w.messages + w.message_count; m++) {
        const struct slot *slot = slot_of(&w.rig, m->id);
        const struct shared_payload *p = slot ? slot_shared_payload(&w.rig.engine->st, slot) : NULL;
        m->is_hit |=
            slot && (slot_position(slot) == r.position || (p && p->position == r.position));
    }
}

/* The segment as it was written. */
static const uint8_t *pristine(uint64_t begin) {
    static uint8_t copy[SEGMENT];
    memcpy(copy, disk_at(&w.rig, begin), SEGMENT);
    for (const struct fault *f = w.faults; f < w.faults + w.fault_count; f++)
        if (f->bit >= 0 && f->position / SEGMENT == begin / SEGMENT)
            copy[f->position - begin] ^= (uint8_t)(1U << f->bit);
    return copy;
}

/* Marks the messages that need a byte of the range. True if all of it is data that a start can do without. */
static bool hit_range(uint64_t from, uint64_t to) {
    const uint64_t begin = from - from % SEGMENT;
    const uint8_t *p = pristine(begin);
    bool is_data = false;
    for (uint64_t at = SEGMENT_HEADER_BYTES; begin + at < to;) {
        const struct frame_header h = frame_header_get(p + at);
        if (!frame_header_plausible(&h, begin + at, SEGMENT - at) || h.kind == FRAME_END)
            break;
        const uint64_t end = at + FRAME_HEADER_BYTES + h.body_bytes;
        for (at += FRAME_HEADER_BYTES; at < end; at += record_view(p + at, 0).bytes) {
            const struct log_record r = record_view(p + at, begin + at);
            if (r.position >= to || r.position + r.bytes <= from)
                continue;
            if (w.control != UNNOTICED_HITS)
                hit_record(&r);
            is_data = record_data_is_optional(r.type) && to <= r.position + r.bytes &&
                      from >= r.position + RECORD_HEADER_BYTES + r.meta.n;
        }
    }
    return is_data;
}

/* Anywhere, or at the record or the newest event of a message. */
static uint64_t choose_position(void) {
    const uint64_t first = log_oldest(w.rig.log) * SEGMENT, end = log_durable(w.rig.log);
    const struct slot *m = slot_of(&w.rig, w.messages[below(w.message_count)].id);
    const uint64_t event = m ? slot_extra(&w.rig.engine->st, m)->history : 0;
    uint64_t position = first + below(end - first);
    if (m && below(2))
        position = event && below(2)
                       ? event + below(128)
                       : slot_position(m) + below(below(2) ? 200 : slot_record_bytes(m));
    return position;
}

static size_t count_hits(void) {
    size_t n = 0;
    for (size_t i = 0; i < w.message_count; i++)
        n += w.messages[i].is_hit;
    return n;
}

static void inject(void) {
    if (w.message_count == 0 || w.fault_count == FAULTS_MAX)
        return;
    struct fault f = {.position = choose_position(), .bit = below(5) ? (int)below(8) : -1};
    const uint64_t from = f.bit < 0 ? f.position - f.position % CRASH_SECTOR : f.position;
    const uint64_t to = from + (f.bit < 0 ? CRASH_SECTOR : 1);
    if (to > log_durable(w.rig.log))
        return;
    const size_t hits = count_hits();
    f.is_structural = !hit_range(from, to) && w.control != UNNOTICED_HEADERS;
    coverage.harmless_faults += hits == count_hits();
    coverage.structural_faults += f.is_structural;
    if (f.bit < 0)
        lose_sector(f.position);
    else
        flip(&w.rig, f.position, (unsigned)f.bit);
    w.faults[w.fault_count++] = f;
}

/* Damage that no checksum shows. */
static void forge(const struct slot *m) {
    struct saved_record saved = save_record(&w.rig, slot_position(m));
    saved.bytes.p[saved.record.bytes - 16] ^= 1;
    le_put64(saved.bytes.p + 24, hash64(saved.record.data, saved.record.type));
    crash_io_poke(w.rig.disk, segment_name(slot_position(m)), (int64_t)(slot_position(m) % SEGMENT),
                  saved.bytes.p, saved.bytes.n);
    buf_release(&saved.bytes);
}

/* -- operations ------------------------------------------------------------------------------ */

static void publish_one(void) {
    static const size_t SIZES[] = {40, 40, 300, 300, 2000, 5000, 5000, PAYLOAD_MAX};
    static const char *const KEYS[] = {NULL, "k1", "k2"};
    const uint64_t tag = w.message_count, key = below(3);
    const size_t bytes = SIZES[below(below(8) ? 7 : 8)];
    const struct span payload = payload_of(tag, bytes);
    const struct message_new sent = {.payload = payload,
                                     .key = s(KEYS[key]),
                                     .idempotency_key =
                                         span_of(payload.p, below(4) ? 0 : sizeof tag),
                                     .ttl_ms = -1};
    const bool is_fan_out = below(4) == 0;
    const struct publish p = {.queue = s(is_fan_out ? NULL : QUEUES[below(DIRECT_QUEUES)]),
                              .topic = s("topic"),
                              .messages = &sent,
                              .count = 1};
    struct enqueued result;
    CHECK(engine_publish(w.rig.engine, w.rig.now, &p, &result) == OK);
    rig_commit(&w.rig);
    for (uint64_t id = result.id; id < result.id + result.queues; id++) {
        const struct slot *slot = slot_of(&w.rig, id);
        struct message *added = &w.messages[w.message_count++];
        *added = (struct message){id, tag, bytes, .own = save_record(&w.rig, slot_position(slot))};
        if (slot->is_shared)
            added->shared =
                save_record(&w.rig, slot_shared_payload(&w.rig.engine->st, slot)->position);
        else if (w.control == FORGED_CHECKSUM)
            forge(slot);
    }
}

static void check_payload(const struct message_view *v) {
    const struct message *m = find(v->id);
    require(m && span_equal(v->payload, payload_of(m->tag, m->bytes)), "S1");
}

/* Returns the number of deliveries. */
static size_t deliver(const char *queue, bool always_succeeds) {
    const struct claim claim = {.count = 1 + below(4),
                                .bytes_max = SIZE_MAX,
                                .worker = s("worker"),
                                .is_one_shot = below(2)};
    uint64_t ids[4];
    size_t n;
    enum err e;
    cold_start(w.rig.log);
    do
        e = engine_claim(w.rig.engine, w.rig.now, s(queue), &claim, ids, &n);
    while (cold_repeats(w.rig.log, e));
    CHECK(e == OK);
    for (size_t i = 0; i < n; i++) {
        struct message_view v;
        require(engine_message(w.rig.engine, s(queue), ids[i], &v) == OK, "S1");
        check_payload(&v);
    }
    for (size_t i = 0; i < n; i++) {
        if (!always_succeeds && below(8) == 0)
            continue; /* its lease runs out */
        const struct settle item = {.action = always_succeeds || below(3) == 0 ? SETTLE_SUCCEED
                                                                               : SETTLE_FAIL,
                                    .id = ids[i],
                                    .error_class = s("Timeout"),
                                    .error = s("the backend did not answer in time")};
        enum err result;
        cold_start(w.rig.log);
        while (!engine_prefetch_settle(w.rig.engine, item.id, item.action))
            cold_turn(w.rig.log);
        log_prefetch_stop(w.rig.log);
        CHECK(engine_settle(w.rig.engine, w.rig.now, s(queue), &item, 1, &result) == OK &&
              result == OK);
        find(ids[i])->is_done = item.action == SETTLE_SUCCEED;
    }
    return n;
}

static void ignore_entry(void *ctx, const struct history_entry *entry) {
    (void)ctx;
    (void)entry;
}

static void show(const struct slot *m) {
    struct message_view v;
    CHECK(engine_letter(w.rig.engine, m->id, &v) == OK);
    if (v.is_damaged)
        require(find(m->id)->is_hit, "S2");
    else
        check_payload(&v);
    CHECK(engine_history(w.rig.engine, queue_of(m), m->id, ignore_entry, NULL, &(uint32_t){0}) ==
          OK);
}

static void redrive(void) {
    const struct job_new job = {.kind = JOB_REDRIVE,
                                .queue = s(QUEUES[below(DIRECT_QUEUES)]),
                                .to = s(below(3) ? NULL : "plain"),
                                .force = true};
    enum err e = engine_job_start(w.rig.engine, w.rig.now, &job, &(uint32_t){0});
    CHECK(e == OK || e == ERR_TOO_MANY_JOBS);
}

static void restart(void) {
    bool has_damage = false;
    for (const struct fault *f = w.faults; f < w.faults + w.fault_count; f++) {
        bool is_on_disk = f->position / SEGMENT >= log_oldest_needed(w.rig.log);
        if (is_on_disk && f->is_structural)
            return;
        has_damage |= is_on_disk;
    }
    const uint64_t checksum = engine_checksum(w.rig.engine);
    damage_stop(&w.rig);
    if (damage_open(&w.rig, &(struct log_findings){0}) != OK) {
        require(false, "S4");
        w.rig.engine = NULL;
        return;
    }
    require(engine_checksum(w.rig.engine) == checksum, "S4");
    coverage.damaged_starts += has_damage;
}

static void check_messages(void) {
    char text[200];
    require(engine_verify(w.rig.engine, text, sizeof text), "S3");
    for (const struct message *m = w.messages; m < w.messages + w.message_count; m++) {
        require(m->is_done || slot_of(&w.rig, m->id), "S3");
        require(m->is_hit || !is_set_aside(&w.rig, m->id), "S2");
    }
}

static void step(void) {
    const uint64_t choice = below(100);
    const struct slot *m =
        w.message_count ? slot_of(&w.rig, w.messages[below(w.message_count)].id) : NULL;
    if (choice < 30)
        publish_one();
    else if (choice < 58)
        (void)deliver(QUEUES[below(QUEUE_COUNT)], false);
    else if (choice < 64)
        inject();
    else if (choice < 72 && m)
        show(m);
    else if (choice < 74)
        redrive();
    else if (choice < 94)
        churn(&w.rig);
    else
        restart();
    if (w.rig.engine == NULL)
        return;
    w.rig.now += (int64_t)below(2000);
    settle_down(&w.rig);
    if (choice % 4 == 0)
        check_messages();
}

/* -- a run ----------------------------------------------------------------------------------- */

static void begin(uint64_t seed, enum control control) {
    w = (struct world){.control = control};
    rng_seed(&w.rng, seed);
    damage_begin(&w.rig, seed);
    for (size_t i = QUEUE_COUNT; i-- > 0;) {
        struct policy p = policy_default();
        p.max_retries = 2;
        p.keep_succeeded_max = 5;
        p.keep_dead_ms = 0;
        p.order = i == 1 ? ORDER_PARK : ORDER_NONE;
        p.is_fair = i == 2;
        const struct policy_texts texts = {.target = s(i == 1 || i == 3 ? "dlq" : NULL)};
        CHECK(engine_queue_put(w.rig.engine, w.rig.now, s(QUEUES[i]), &p, &texts, &(struct act){0},
                               &(bool){false}) == OK);
    }
    exchange(&w.rig, "topic", EXCHANGE_FANOUT);
    bind(&w.rig, "topic", "left", "", NULL);
    bind(&w.rig, "topic", "right", "", NULL);
    rig_commit(&w.rig);
}

static void restore(const struct saved_record *saved) {
    enum err e = saved->bytes.n > 0 ? engine_damage_restore(w.rig.engine, w.rig.now, &saved->record,
                                                            &(struct act){0})
                                    : OK;
    CHECK(e == OK || e == ERR_NO_MESSAGE);
}

static void heal(void) {
    if (w.control == PURGED)
        CHECK(engine_queue_delete(w.rig.engine, w.rig.now, s("fair"), true, &(struct act){0}) ==
              OK);
    if (w.control != NO_COMPACTION)
        (void)compact_past(&w.rig, log_end(w.rig.log));
    check_messages();
    coverage.set_aside += (unsigned)engine_damaged_count(w.rig.engine);
    struct log_config strict = tolerant_config(w.rig.disk);
    strict.tolerates_damage = false;
    require(log_check(&strict, NULL, &(struct log_findings){0}, &(struct log_trouble){0}) == OK,
            "L1");
    for (size_t i = 0; i < w.message_count && w.control != NO_BACKUP; i++) {
        restore(&w.messages[i].shared);
        restore(&w.messages[i].own);
    }
    for (int round = 0; round < 4 && w.violated == NULL; round++) {
        w.rig.now += 3600 * 1000;
        settle_down(&w.rig);
        for (const struct message *m = w.messages; m < w.messages + w.message_count; m++)
            if (!m->is_done && slot_of(&w.rig, m->id)->state == STATE_DEAD &&
                engine_replay(w.rig.engine, w.rig.now, queue_of(slot_of(&w.rig, m->id)), m->id,
                              true, false, &(struct act){0}) == OK)
                rig_commit(&w.rig);
        for (size_t i = 0; i < QUEUE_COUNT; i++)
            while (deliver(QUEUES[i], true) > 0)
                rig_commit(&w.rig);
    }
    for (size_t i = 0; i < w.message_count; i++)
        require(w.messages[i].is_done, "L2");
}

/* Returns the check that failed, or "". */
static const char *run(uint64_t seed, enum control control, int steps) {
    begin(seed, control);
    for (int i = 0; i < steps && w.violated == NULL; i++)
        step();
    if (w.violated == NULL)
        heal();
    if (w.rig.engine != NULL)
        rig_end(&w.rig);
    else
        crash_io_free(w.rig.disk);
    for (size_t i = 0; i < w.message_count; i++) {
        buf_release(&w.messages[i].own.bytes);
        buf_release(&w.messages[i].shared.bytes);
    }
    return w.violated ? w.violated : "";
}

static uint64_t first_seed = 1, seed_count = SEEDS;

static void the_checks_hold(void) {
    for (uint64_t seed = first_seed; seed < first_seed + seed_count; seed++) {
        const char *violated = run(seed, NONE, STEPS);
        if (violated[0])
            printf("# seed %" PRIu64 " violates %s\n", seed, violated);
        CHECK(!violated[0]);
    }
    CHECK(coverage.set_aside > 0 && coverage.harmless_faults > 0);
    CHECK(coverage.structural_faults > 0 && coverage.damaged_starts > 0);
}

static bool is_noticed(enum control control, const char *check) {
    for (uint64_t seed = 1; seed <= 20; seed++)
        if (strcmp(run(seed, control, STEPS / 4), check) == 0)
            return true;
    return false;
}

static void each_check_notices_its_control(void) {
    CHECK(is_noticed(FORGED_CHECKSUM, "S1"));
    CHECK(is_noticed(UNNOTICED_HITS, "S2"));
    CHECK(is_noticed(PURGED, "S3"));
    CHECK(is_noticed(UNNOTICED_HEADERS, "S4"));
    CHECK(is_noticed(NO_COMPACTION, "L1"));
    CHECK(is_noticed(NO_BACKUP, "L2"));
}

int main(int argc, char **argv) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    log_level_set(LOG_LEVEL_ERROR);
    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seed_count = strtoull(argv[2], NULL, 10);
    }
    RUN(the_checks_hold);
    RUN(each_check_notices_its_control);
    return check_done();
}
