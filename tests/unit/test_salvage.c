/* Property test of salvage. The simulator writes logs with every kind of record; each is damaged in
 * many ways and salvaged. `test_salvage FIRST COUNT` runs other seeds. */
#include "check.h"

#include "app/recover.h"
#include "engine/inspect/message_views.h"
#include "engine/salvage.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/read.h"
#include "engine/upkeep.h"
#include "log/damaged_log.h"
#include "model/backup.h"
#include "sim/broker_world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { STEPS = 600, TRIALS = 24, FAULTS_MAX = 3, HOUR_MS = 3600 * 1000 };

static uint64_t first_seed = 1, seed_count = 12;
static uint64_t findings_seen[SALVAGE_AUDIT_LOST + 1];

struct trial {
    struct world *world; /* the undamaged original */
    uint64_t seed;
    unsigned number;
    struct crash_io *disk, *new_disk;
    struct {
        uint64_t from, to;
    } faults[FAULTS_MAX];
    unsigned fault_count;
    struct damaged_log damaged;
    struct salvage *salvage;
    struct engine *engine;
    struct log *log;
    struct buf redelivered; /* ids */
    uint64_t findings;
    bool has_loss;
};

static void expect(const struct trial *t, bool holds, const char *what, uint64_t id) {
    if (!holds)
        fprintf(stderr, "seed %" PRIu64 ", trial %u: %s (%" PRIu64 ")\n", t->seed, t->number, what,
                id);
    CHECK(holds);
}

/* -- damage ---------------------------------------------------------------------------------- */

static void add_fault(struct trial *t, struct rng *rng) {
    const struct log_extent x = log_extent(t->world->log);
    uint64_t number = x.first_segment + rng_below(rng, x.last_segment - x.first_segment + 1);
    uint64_t used = number == x.last_segment ? x.last_bytes : x.segment_bytes;
    uint64_t from = rng_below(rng, rng_below(rng, 8) == 0 ? 512 : used), to = x.segment_bytes;
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    int64_t size;
    const uint8_t *p = crash_io_bytes(t->disk, name, &size);
    if (p == NULL || from >= (uint64_t)size)
        return;
    uint8_t block[16 * 1024] = {0};
    uint64_t kind = rng_below(rng, 10), n = 1 + rng_below(rng, sizeof block >> rng_below(rng, 8));
    if (kind == 0) {
        crash_io_unlink(t->disk, name);
        from = 0;
    } else if (kind == 1) {
        crash_io_resize(t->disk, name, (int64_t)from);
    } else {
        for (size_t i = 0; kind < 5 && i < n; i++) /* noise; otherwise zeros */
            block[i] = (uint8_t)rng_u64(rng);
        if (kind > 7) {
            block[0] = p[from] ^ (uint8_t)(1U << rng_below(rng, 8));
            n = 1;
        }
        to = from + n < (uint64_t)size ? from + n : (uint64_t)size;
        crash_io_poke(t->disk, name, (int64_t)from, block, to - from);
    }
    t->faults[t->fault_count].from = number * x.segment_bytes + from;
    t->faults[t->fault_count++].to = number * x.segment_bytes + to;
}

static bool has_fault(const struct trial *t, uint64_t position, size_t bytes) {
    for (unsigned i = 0; i < t->fault_count; i++)
        if (position < t->faults[i].to && position + bytes > t->faults[i].from)
            return true;
    return false;
}

static bool is_damaged(const struct trial *t, const struct slot *s) {
    const struct shared_payload *p = slot_shared_payload(&t->world->engine->st, s);
    return has_fault(t, slot_position(s), slot_record_bytes(s)) ||
           (p && has_fault(t, p->position, p->record_bytes));
}

/* -- salvaging ------------------------------------------------------------------------------- */

static enum err on_record(void *ctx, const struct log_record *r) {
    return salvage_record(((struct trial *)ctx)->salvage, r);
}

static void on_damage(void *ctx, const struct damage *d) {
    struct trial *t = ctx;
    t->has_loss |= d->kind != DAMAGE_HEADER && d->kind != DAMAGE_CORRECTED;
    if (d->kind == DAMAGE_DATA)
        salvage_record_meta(t->salvage, d->record);
    else if (d->kind == DAMAGE_RANGE || d->kind == DAMAGE_MISSING)
        salvage_gap(t->salvage, d->position, d->bytes);
}

static bool on_read(void *ctx, uint64_t position, struct buf *out, struct log_record *ret) {
    return damaged_log_read(&((struct trial *)ctx)->damaged, position, out, ret);
}

static bool flush(void *ctx) {
    struct trial *t = ctx;
    if (log_batch_take(t->log)) {
        CHECK(log_batch_write(t->log) == OK);
        log_batch_done(t->log);
    }
    return true;
}

static void on_finding(void *ctx, enum salvage_finding kind, struct span queue, uint64_t number) {
    struct trial *t = ctx;
    (void)queue;
    t->findings++;
    findings_seen[kind]++;
    if (kind == SALVAGE_REDELIVERED)
        buf_add(&t->redelivered, &number, sizeof number);
}

static void reopen(struct trial *t) {
    engine_free(t->engine);
    log_free(t->log);
    t->engine = engine_new(t->seed);
    const struct log_config config = {.io = &crash_io_table,
                                      .io_ctx = t->new_disk,
                                      .segment_bytes = (int64_t)t->damaged.extent.segment_bytes};
    struct log_findings findings;
    struct log_trouble error = {""};
    expect(t, recover(t->engine, &config, &t->log, &findings, &error) == OK, error.text, 0);
    expect(t, engine_verify(t->engine, error.text, sizeof error.text), error.text, 0);
    engine_attach(t->engine, t->log);
}

/* -- properties ------------------------------------------------------------------------------ */

static uint64_t hash_history(struct engine *e, const struct slot *s) {
    uint64_t sum = 0;
    struct record_event event;
    size_t bytes;
    for (uint64_t at = slot_extra(&e->st, s)->history; at; at = event.previous) {
        read_event(e, at, &e->story, &event, &bytes);
        sum = hash64(event.error, sum + event.event + event.attempt + (uint64_t)event.at);
    }
    return sum;
}

static void check_intact_messages_survive(struct trial *t) {
    struct engine *old = t->world->engine, *e = t->engine;
    for (uint32_t i = 1; i <= old->st.slot_count; i++) {
        const struct slot *was = slot_at(&old->st, i);
        if (was->id == 0 || (t->has_loss && is_damaged(t, was)))
            continue;
        uint32_t k = slot_find(&e->st, was->id);
        expect(t, k != 0, "an intact message is missing", was->id);
        if (k == 0)
            continue;
        const struct slot *s = slot_at(&e->st, k);
        struct record_message a, b;
        read_message(old, was, &old->message, &a);
        read_message(e, s, &e->message, &b);
        expect(t,
               a.queue == b.queue && span_equal(a.payload, b.payload) &&
                   span_equal(a.headers, b.headers),
               "a message has changed", s->id);
        bool is_same = hash_history(e, s) == hash_history(old, was) && s->state == was->state;
        expect(t, is_same || t->has_loss, "a state or history has changed", s->id);
    }
}

static bool is_unfinished(const struct slot *s) {
    return s->state == STATE_PENDING || s->state == STATE_PROCESSING;
}

static void check_redeliveries_are_reported(const struct trial *t) {
    const struct engine_state *old = &t->world->engine->st, *st = &t->engine->st;
    const uint64_t *ids = (const void *)t->redelivered.p;
    for (uint32_t i = 1; i <= st->slot_count; i++) {
        const struct slot *s = slot_at(st, i);
        uint32_t was = slot_find(old, s->id);
        if (!is_unfinished(s) || (was && is_unfinished(slot_at(old, was))))
            continue;
        bool is_reported = false;
        for (size_t k = 0; k < t->redelivered.n / sizeof *ids; k++)
            is_reported |= ids[k] == s->id;
        expect(t, is_reported, "a redelivery is not reported", s->id);
    }
}

/* Leases end, jobs run, messages expire and segments are compacted without breaking an invariant. */
static void check_engine_runs(struct trial *t) {
    struct engine *e = t->engine;
    struct message_view view;
    for (uint32_t i = 1; i <= e->st.slot_count; i++)
        view_slot(e, slot_at(&e->st, i), SIZE_MAX, &view);
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        struct record_job job = e->st.jobs[i]->image;
        if (job.state != JOB_PAUSED)
            continue;
        job.state = job.sample_passed ? JOB_RUNNING : JOB_SAMPLING;
        log_frame_begin(t->log, job_bytes(&job));
        append_job(e, &job);
        log_frame_end(t->log);
    }
    for (int64_t hour = 0; hour < 30; hour++) {
        (void)engine_begin(e, t->world->now + hour * HOUR_MS);
        (void)engine_tick(e, t->world->now + hour * HOUR_MS);
        (void)engine_clean(e);
        flush(t);
    }
    reopen(t);
}

static void run_trial(struct world *w, uint64_t seed, unsigned number) {
    struct trial t = {.world = w, .seed = seed, .number = number};
    t.disk = crash_io_copy(w->disk);
    t.new_disk = crash_io_new(seed);
    t.salvage = salvage_new(&(struct salvage_io){&t, on_read, flush, on_finding});
    buf_init(&t.redelivered, SIZE_MAX);
    struct rng rng;
    rng_seed(&rng, seed * TRIALS + number);
    for (unsigned i = 0; number > 0 && i <= number % FAULTS_MAX; i++)
        add_fault(&t, &rng);
    const struct log_extent extent = log_extent(w->log);
    if (damaged_log_open(&t.damaged, &crash_io_table, t.disk, &extent) == OK) {
        CHECK(damaged_log_scan(&t.damaged, &(struct damage_reader){&t, on_record, on_damage}) ==
              OK);
        reopen(&t);
        CHECK(salvage_write(t.salvage, t.engine, w->now) && flush(&t));
        reopen(&t);
        expect(&t, number > 0 || !t.has_loss, "an intact log is reported as damaged", 0);
        expect(&t, t.has_loss || t.findings == 0, "findings without a loss", t.findings);
        expect(&t, t.has_loss || engine_checksum(t.engine) == engine_checksum(w->engine),
               "the state has changed without a loss", 0);
        check_intact_messages_survive(&t);
        check_redeliveries_are_reported(&t);
        check_engine_runs(&t);
    } else {
        expect(&t, extent.last_segment - extent.first_segment < t.fault_count, "no log found", 0);
    }
    damaged_log_release(&t.damaged);
    salvage_free(t.salvage);
    engine_free(t.engine);
    log_free(t.log);
    buf_release(&t.redelivered);
    crash_io_free(t.disk);
    crash_io_free(t.new_disk);
}

static void salvage_recovers_everything_outside_the_damage(void) {
    for (uint64_t seed = first_seed; seed < first_seed + seed_count; seed++) {
        struct report report = {0};
        struct world *w = world_new(seed % 2 ? &world_of_queues : &world_of_brokers, seed,
                                    CONTROL_NONE, false, &report);
        w->aborts = true;
        for (report.step = 1; report.step <= STEPS; report.step++)
            w->kind->step(w);
        while (w->batch_out)
            w->kind->step(w);
        crash_io_die_in(w->disk, 0);
        world_commit_safely(w);
        for (unsigned number = 0; number < TRIALS; number++)
            run_trial(w, seed, number);
        world_free(w);
    }
    CHECK(findings_seen[SALVAGE_LOST] > 0 && findings_seen[SALVAGE_REDELIVERED] > 0);
    CHECK(findings_seen[SALVAGE_QUEUE_LOST] > 0 && findings_seen[SALVAGE_AUDIT_LOST] > 0);
}

int main(int argc, char **argv) {
    if (argc == 3) {
        first_seed = strtoull(argv[1], NULL, 10);
        seed_count = strtoull(argv[2], NULL, 10);
    }
    RUN(salvage_recovers_everything_outside_the_damage);
    return check_done();
}
