/* A seeded simulation of errors that are reported by id. The engine runs with compaction and checkpoints on a disk that loses
 * power, and is compared with a naive model after every step. */
#define RIG_CHECKPOINTS 2
#define RIG_SEGMENT_BYTES (4 * LOG_SEGMENT_BYTES_MIN)
#include "engine_rig.h"

#include "engine/reports.h"
#include "engine/sources.h"
#include "model/source_record.h"

#include <inttypes.h>

enum { SEEDS = 3, STEPS = 900, MESSAGES = 16, ATTEMPTS = 2, ERRORS = 4, DETAIL_BYTES = 12000 };
enum { IN_PLACE, MOVED, REMOTE, QUEUES };
static const char *const queues[QUEUES] = {"in-place", "moved", "source"};
static const char *const classes[ERRORS] = {"", "Timeout", "Declined",
                                            "Invalid"}; /* 0: a placeholder */

struct model_message {
    uint64_t id;   /* 0 while it is on the remote broker, or unused */
    unsigned name; /* 0 = unused */
    int queue;
    enum state state;
    int attempts, error;
    int reported;   /* for the delivery in progress, or on the remote broker */
    bool is_recent; /* a collected letter that got its error since the last restart */
};

struct model {
    struct model_message messages[MESSAGES];
    uint64_t totals[QUEUES][ERRORS];
};

/* Faults that the comparison must notice. */
enum control { CONTROL_NONE, CONTROL_TOTALS_STAY, CONTROL_WAITING_IS_LOST, CONTROL_LAST_WINS };

struct world {
    struct rig rig;
    struct rng rng;
    struct model model;
    unsigned next_name;
    enum control control;
};

static unsigned seen_before, seen_after; /* outcomes of a power loss during a report */

#define EACH(m, w)                                                                                 \
    for (struct model_message *m = (w)->model.messages; m < (w)->model.messages + MESSAGES; m++)

static unsigned pick(struct world *w, unsigned n) {
    return (unsigned)(rng_u64(&w->rng) % n);
}

struct name {
    char text[64];
};

static struct name name_of(const struct model_message *m, const char *format) {
    struct name name;
    snprintf(name.text, sizeof name.text, "%stask-%u%s", format, m->name, format[0] ? "\"}" : "");
    return name;
}

/* -- the comparison -------------------------------------------------------------------------- */

struct tally {
    uint64_t counts[QUEUES][ERRORS], totals[QUEUES][ERRORS];
    bool has_ghost;
};

static void add_group(void *ctx, const struct group_view *g) {
    struct tally *t = ctx;
    t->has_ghost |= g->total == 0 || g->day != g->total;
    for (int q = 0; q < QUEUES; q++) {
        for (int k = 0; k < ERRORS; k++) {
            if (span_equal_str(g->source, queues[q]) &&
                span_equal_str(g->error_class, classes[k])) {
                t->counts[q][k] += g->count;
                t->totals[q][k] += g->total;
            }
        }
    }
}

static bool matches(struct world *w) {
    struct rig *r = &w->rig;
    while (engine_tick(r->engine, r->now) <= r->now)
        rig_commit(r);
    struct tally found = {0}, expected = {0};
    EACH(m, w) {
        struct message_view v;
        if (m->id == 0)
            continue;
        expected.counts[m->queue][m->error] += m->state == STATE_DEAD;
        const int error = m->state == STATE_PROCESSING && m->reported ? m->reported : m->error;
        if (engine_letter(r->engine, m->id, &v) != OK || v.is_letter != (m->state == STATE_DEAD) ||
            !span_equal_str(v.error_class, classes[error]))
            return false;
    }
    uint64_t ignored;
    engine_groups(r->engine, r->now,
                  &(struct group_query){.with_empty = true, .limit = LIMIT_BATCH}, add_group,
                  &found, &ignored);
    return !found.has_ghost && memcmp(found.counts, expected.counts, sizeof found.counts) == 0 &&
           memcmp(found.totals, w->model.totals, sizeof found.totals) == 0;
}

/* -- steps ----------------------------------------------------------------------------------- */

static void step_send(struct world *w, struct model_message *m) {
    *m = (struct model_message){.name = ++w->next_name, .queue = (int)pick(w, QUEUES)};
    if (m->queue == REMOTE)
        return;
    const struct name headers = name_of(m, "{\"task\":\"pay\",\"id\":\"");
    const struct message_new item = {
        .headers = span_str(headers.text), .max_retries = ATTEMPTS, .delay_ms = -1, .ttl_ms = -1};
    struct enqueued done;
    CHECK(engine_enqueue(w->rig.engine, w->rig.now, span_str(queues[m->queue]), &item, 1, &done) ==
          OK);
    m->id = done.id;
}

static void model_die(struct world *w, struct model_message *m) {
    m->state = STATE_DEAD;
    w->model.totals[m->queue][m->error]++;
}

static void step_collect(struct world *w, struct model_message *m) {
    struct rig *r = &w->rig;
    const struct name name = name_of(m, "");
    struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    origin.topic = span_str("https://broker/remote");
    origin.message_id = span_str(name.text);
    struct buf provenance = {.max = SIZE_MAX};
    source_origin_pack(&origin, &provenance);
    const struct source_item item = {.provenance = buf_span(&provenance),
                                     .fingerprint = span_str("unknown error in remote"),
                                     .reason = REASON_MAX_RETRIES,
                                     .attempts = 1};
    CHECK(engine_source_store(r->engine, r->now, span_str(queues[REMOTE]),
                              &(struct source_intake){.items = &item, .count = 1}) == OK);
    buf_release(&provenance);
    m->id = r->engine->st.next_id - 1;
    m->attempts = 1;
    m->error = w->control == CONTROL_WAITING_IS_LOST ? 0 : m->reported;
    m->is_recent = m->error != 0;
    model_die(w, m);
}

static void step_claim(struct world *w, int queue) {
    uint64_t id;
    rig_claim(&w->rig, &(struct rig_death){.queue = queues[queue]}, 1, &id);
    EACH(m, w) {
        if (m->id == id) {
            m->state = STATE_PROCESSING;
            m->attempts++;
            m->reported = 0;
        }
    }
}

static void step_settle(struct world *w, struct model_message *m) {
    const bool succeeds = pick(w, 4) == 0;
    const int own = pick(w, 5) == 0;
    const struct settle item = {.action = succeeds ? SETTLE_SUCCEED : SETTLE_FAIL,
                                .id = m->id,
                                .error_class = span_str(classes[own]),
                                .error = span_str(classes[own])};
    enum err result;
    CHECK(engine_settle(w->rig.engine, w->rig.now, span_str(queues[m->queue]), &item, 1, &result) ==
              OK &&
          result == OK);
    m->error = own ? own : m->reported;
    m->state = STATE_PENDING;
    if (succeeds)
        *m = (struct model_message){0};
    else if (m->attempts == ATTEMPTS)
        model_die(w, m);
}

static void step_resolve(struct world *w, struct model_message *m) {
    if (m->queue != REMOTE && pick(w, 2) == 0) {
        rig_replay(&w->rig, queues[m->queue], m->id);
        *m = (struct model_message){.id = m->id, .name = m->name, .queue = m->queue};
    } else {
        rig_discard(&w->rig, queues[m->queue], m->id);
        *m = (struct model_message){0};
    }
}

static void step_report(struct world *w, struct model_message *m) {
    static char detail[DETAIL_BYTES]; /* keeps compaction busy */
    memset(detail, 'x', sizeof detail);
    const int error = 1 + (int)pick(w, ERRORS - 1);
    struct name id = name_of(m, "");
    if (m->queue != REMOTE && pick(w, 2) == 0)
        snprintf(id.text, sizeof id.text, "%" PRIu64, m->id);
    const char *queue = m->queue == REMOTE ? "remote" : queues[m->queue];
    /* An earlier error never replaces that of a collected letter. */
    const bool is_earlier =
        m->queue == REMOTE && m->error != 0 && (!m->is_recent || pick(w, 2) == 0);
    const bool replaces = m->is_recent && !is_earlier;
    const struct error_report report = {.queue = span_str(pick(w, 3) == 0 ? "" : queue),
                                        .message_id = span_str(id.text),
                                        .failed_at = is_earlier ? 1 : 0,
                                        .error_class = span_str(classes[error]),
                                        .detail = span_of(detail, sizeof detail)};
    enum report_outcome outcome;
    CHECK(engine_report_error(w->rig.engine, w->rig.now, &report, &outcome) == OK);
    if (m->id == 0 || m->state == STATE_PROCESSING) {
        m->reported = error;
    } else if (m->attempts > 0 && (m->error == 0 || replaces || w->control == CONTROL_LAST_WINS)) {
        const bool moves = m->state == STATE_DEAD && w->control != CONTROL_TOTALS_STAY;
        w->model.totals[m->queue][m->error] -= moves;
        w->model.totals[m->queue][error] += moves;
        m->error = error;
        m->is_recent = m->queue == REMOTE;
    }
}

/* The power fails while a report or a collected letter is written. */
static void step_power_loss(struct world *w, struct model_message *m) {
    struct rig *r = &w->rig;
    const struct model before = w->model;
    (m->id == 0 ? step_collect : step_report)(w, m);
    (void)engine_tick(r->engine, r->now);
    crash_io_die_in(r->disk, 1 + pick(w, 3));
    if (log_batch_take(r->log) && log_batch_write(r->log) == OK)
        log_batch_done(r->log);
    rig_close(r);
    crash_io_restart(r->disk, true);
    rig_open(r);
    const bool is_done = matches(w);
    seen_after += is_done;
    seen_before += !is_done;
    if (!is_done)
        w->model = before;
    EACH(other, w) {
        other->is_recent = false;
    }
}

static void step(struct world *w) {
    struct model_message *m = &w->model.messages[pick(w, MESSAGES)];
    const unsigned roll = pick(w, 20);
    w->rig.now++;
    if (m->name == 0)
        step_send(w, m);
    else if (roll == 0 && m->state != STATE_PROCESSING)
        step_power_loss(w, m);
    else if (roll < 8)
        step_report(w, m);
    else if (m->id == 0)
        step_collect(w, m);
    else if (m->state == STATE_PENDING)
        step_claim(w, m->queue);
    else if (m->state == STATE_PROCESSING)
        step_settle(w, m);
    else
        step_resolve(w, m);
    (void)engine_clean(w->rig.engine);
    rig_commit(&w->rig);
}

/* -- runs ------------------------------------------------------------------------------------ */

static void create_queues(struct rig *r) {
    static const struct act act;
    for (int i = 0; i < 3; i++) {
        struct policy policy = policy_default();
        policy.keep_succeeded_max = 1;
        policy.target_reasons = 1U << REASON_MAX_RETRIES;
        const struct policy_texts texts = {.target = span_str(i == MOVED ? "dlq" : "")};
        bool is_created;
        CHECK(engine_queue_configure(r->engine, r->now, span_str(i == REMOTE ? "dlq" : queues[i]),
                                     &(struct queue_config){.policy = &policy, .texts = &texts},
                                     &act, &is_created) == OK);
    }
    const struct source_put put = {.name = span_str(queues[REMOTE]), .definition = span_str("{}")};
    CHECK(engine_source_put(r->engine, r->now, &put, &act) == OK);
    rig_commit(r);
}

/* True if the engine and the model agree after every step. */
static bool run_seed(uint64_t seed, enum control control) {
    static struct world w;
    w = (struct world){.control = control};
    rng_seed(&w.rng, seed);
    rig_begin(&w.rig);
    crash_io_reseed(w.rig.disk, seed);
    create_queues(&w.rig);
    int steps = 0;
    for (; steps < STEPS && matches(&w); steps++) {
        rig_commit(&w.rig);
        step(&w);
    }
    if (steps < STEPS && control == CONTROL_NONE)
        printf("# seed %" PRIu64 ", step %d\n", seed, steps);
    CHECK(steps < STEPS || log_oldest(w.rig.log) > 1);
    rig_restart(&w.rig);
    rig_end(&w.rig);
    return steps == STEPS;
}

static void the_engine_follows_the_model(void) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        CHECK(run_seed(seed, CONTROL_NONE));
    CHECK(seen_before > 0 && seen_after > 0 && rig_checkpoint_starts > 0);
}

static void the_comparison_notices_a_wrong_model(void) {
    for (enum control c = CONTROL_TOTALS_STAY; c <= CONTROL_LAST_WINS; c++)
        CHECK(!run_seed(1, c));
}

int main(void) {
    RUN(the_engine_follows_the_model);
    RUN(the_comparison_notices_a_wrong_model);
    return check_done();
}
