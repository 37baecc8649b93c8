/* One node as its owner runs it: the part that the server has in src/app/. */
#include "sim/cluster.h"

#include "base/time_zone.h"
#include "engine/clock_guard.h"
#include "engine/schedules.h"
#include "engine/topology.h"
#include "engine/upkeep.h"
#include "log/log_health.h"
#include "sim/checkpoints.h"
#include "sim/ratio.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OPEN_TRIES 50
#define CLOCK_GRACE_MS 5000

/* -- clocks ----------------------------------------------------------------------------------------- */

static int64_t boot_clock(void *ctx) {
    const struct member *m = ctx;
    return m->boot_ms + m->c->now + m->c->now * m->boot_ppm / 1000000;
}

static int64_t wall_clock(const struct member *m) {
    return m->c->now + m->wall_ms;
}

int64_t member_time(struct member *m) {
    return engine_clock_read(m->engine, &m->steady, wall_clock(m), boot_clock(m) * 1000);
}

bool member_is_awake(const struct member *m) {
    return m->is_up && m->c->now >= m->frozen_until;
}

struct file_count {
    const char *prefix;
    int count;
};

static void count_file(void *arg, const char *name, int64_t size) {
    struct file_count *f = arg;
    (void)size;
    f->count += strncmp(name, f->prefix, strlen(f->prefix)) == 0;
}

int member_count_files(const struct member *m, const char *prefix) {
    struct file_count f = {.prefix = prefix};
    (void)crash_io_table.list(m->disk, count_file, &f);
    return f.count;
}

/* -- starting and ending ---------------------------------------------------------------------------- */

void member_init(struct member *m, struct cluster *c, int number) {
    *m = (struct member){.c = c, .number = number, .disk = crash_io_new(rng_u64(&c->rng))};
    m->boot_ms = (int64_t)rng_below(&c->rng, 1000000);
    m->boot_ppm = number < MEMBERS ? (int64_t)rng_below(&c->rng, 20001) - 10000 : 0;
    m->wall_ms = INT64_C(1780000000000);
    rng_seed(&m->checkpoint_rng, (uint64_t)m->boot_ms);
}

static void end_process(struct member *m) {
    struct carrier carrier = m->replica.node.carrier;
    checkpointer_free(m->checkpointer);
    m->checkpointer = NULL;
    engine_free(m->engine);
    log_free(m->replica.log);
    carrier.calls->free(carrier.self);
    replica_release(&m->replica);
    m->replica = (struct replica){0};
    m->engine = NULL;
    m->is_up = m->leads = m->has_begun = m->awaits_disk = false;
    m->batch = BATCH_NONE;
    m->request_count = 0;
    m->leaves = LEAVES_NOT;
}

void member_release(struct member *m) {
    if (m->is_up)
        end_process(m);
    crash_io_free(m->disk);
}

/* As if the frame was larger than one record may be. */
static void send_in_parts(void *ctx, uint64_t position, struct span bytes, unsigned flags) {
    struct replica *r = ctx;
    struct member *m = (struct member *)(void *)((char *)r - offsetof(struct member, replica));
    while (cluster_chance(m->c, 5) && bytes.n > 1) {
        size_t n = 1 + (size_t)rng_below(&m->c->rng, bytes.n - 1);
        node_send(&r->node, position, span_of(bytes.p, n), 0);
        bytes = span_of(bytes.p + n, bytes.n - n);
        position += n;
    }
    node_send(&r->node, position, bytes, (uint8_t)flags);
}

static bool try_open(struct member *m, struct log_trouble *trouble) {
    struct cluster *c = m->c;
    const struct log_config config = {.io = &crash_io_table,
                                      .io_ctx = m->disk,
                                      .segment_bytes = LOG_SEGMENT_BYTES_MIN,
                                      .bytes_max = m->bytes_max};
    m->replica = (struct replica){0};
    m->steady = (struct steady_clock){0};
    struct node *n = &m->replica.node;
    n->carrier = line_new(&c->partition, m == &c->witness);
    struct line *l = n->carrier.self;
    l->spoil = c->control != BROKEN_NOTHING ? control_record : NULL;
    l->ctx = m;
    n->clock_ms = boot_clock;
    n->clock_ctx = m;
    n->election_timeout_ms = NODE_PATIENCE_MS + (m->number == 1 ? 500 : 0); /* nodes may differ */
    n->me = rng_u64(&c->rng) | 1;
    snprintf(n->report.name, sizeof n->report.name, "n%d", m->number);
    snprintf(n->report.version, sizeof n->report.version, "1");
    m->engine = engine_new(rng_u64(&c->rng));
    engine_set_compaction_ratio(m->engine, sim_compaction_ratio);
    engine_set_time_zones(m->engine, time_zone_load);
    m->is_up = true;
    bool ok = replica_open(&m->replica, &config, m->engine, rng_u64(&c->rng), trouble);
    m->replica.copier.piece = send_in_parts;
    if (m != &c->witness && cluster_chance(c, 2))
        m->replica.unsynced_bytes_max = LOG_SEGMENT_BYTES_MIN;
    return ok && !crash_io_is_dead(m->disk);
}

void member_crash(struct member *m, bool power) {
    cluster_note(m->c, "n%d %s", m->number, power ? "loses power" : "is killed");
    m->c->report->crashes++;
    end_process(m);
    crash_io_restart(m->disk, power);
}

/* A disk that is full or fails is a reason to stop, and to try again later. */
static void fail(struct member *m, const char *why) {
    struct cluster *c = m->c;
    m->failures++;
    if (c->has_lost) {
        cluster_note(c, "n%d stops: %s", m->number, why);
        member_crash(m, false);
        m->starts_at = INT64_MAX;
        return;
    }
    if (m->fills_until == 0 && !m->may_stop)
        cluster_fail(c, "n%d: %s", m->number, why);
    member_crash(m, false);
    crash_io_capacity(m->disk, 0);
    m->starts_at = m->fills_until;
    m->fills_until = 0;
    m->may_stop = false;
}

void member_open(struct member *m) {
    struct cluster *c = m->c;
    struct log_trouble trouble = {{0}};
    for (int i = 0; i < OPEN_TRIES; i++) {
        if (!c->is_calm && m != &c->witness && cluster_chance(c, 8))
            crash_io_die_in(m->disk, 1 + (unsigned)rng_below(&c->rng, 12));
        if (try_open(m, &trouble)) {
            crash_io_die_in(m->disk, 0);
            cluster_note(c, "n%d starts at %llu", m->number,
                         (unsigned long long)m->replica.node.judge.end);
            return;
        }
        if (!crash_io_is_dead(m->disk)) {
            fail(m, trouble.text);
            return;
        }
        end_process(m);
        crash_io_restart(m->disk, rng_below(&c->rng, 2));
    }
    cluster_fail(c, "n%d does not open", m->number);
}

/* In the middle of a file call. */
static void die(struct member *m) {
    member_crash(m, rng_below(&m->c->rng, 2));
    m->starts_at = m->c->now + (int64_t)rng_below(&m->c->rng, 5000);
}

/* -- turns ------------------------------------------------------------------------------------------ */

static void win(struct member *m) {
    struct cluster *c = m->c;
    cluster_note(c, "n%d leads, epoch %llu, from %llu", m->number,
                 (unsigned long long)m->replica.node.judge.epoch,
                 (unsigned long long)log_end(m->replica.log));
    c->report->wins++;
    if (!engine_is_whole(m->engine))
        cluster_fail(c, "n%d leads, and its engine misses something", m->number);
    engine_attach(m->engine, m->replica.log);
    engine_clock_set_grace(m->engine, CLOCK_GRACE_MS);
    (void)engine_clock_start(m->engine, &m->steady, wall_clock(m), boot_clock(m) * 1000);
    m->leads = true;
}

/* As the server that is to stop: it ends, whether somebody took over or not. */
static void leave(struct member *m) {
    struct cluster *c = m->c;
    struct log *log = m->replica.log;
    if (m->leaves == LEAVES_SOON && log_durable(log) == log_end(log) && m->request_count == 0) {
        char name[8];
        snprintf(name, sizeof name, "n%d", (int)rng_below(&c->rng, MEMBERS));
        cluster_note(c, "n%d hands over to %s", m->number, name);
        node_resign(&m->replica.node, name, FAILOVER_SHUTDOWN);
        m->leaves = LEAVES_NOW;
        if (!c->is_calm && cluster_chance(c, 4)) /* it does not hear who follows it */
            ((struct line *)m->replica.node.carrier.self)->no_reads_until = c->now + 1000;
        m->left_at = c->now;
    }
    if (m->leaves == LEAVES_NOW && c->now > m->left_at + 1000)
        member_crash(m, false);
}

static void lead(struct member *m) {
    int64_t now = member_time(m);
    if (m->leaves != LEAVES_NOT) {
        load_serve(m);
        load_answer(m);
        leave(m);
        return;
    }
    if (!m->has_begun)
        m->has_begun = !engine_begin(m->engine, now);
    load_serve(m);
    (void)engine_tick(m->engine, now);
    load_check_schedule(m, now);
    if (m->has_begun)
        membership_turn(m);
    if (!m->c->pauses_compaction)
        (void)engine_clean(m->engine);
    if (cluster_chance(m->c, 30))
        log_mark(m->replica.log);
    load_answer(m);
}

/* As the server does: another process in its place. */
static void begin_anew(struct member *m) {
    struct cluster *c = m->c;
    enum repair_kind kind = m->replica.repair.kind;
    cluster_note(c, "n%d restarts, repair %d", m->number, kind);
    if (kind == REPAIR_MOVE_ASIDE && !c->has_lost)
        cluster_fail(c, "n%d moves its log aside, but Kafka has lost nothing", m->number);
    c->report->anew += kind == REPAIR_DROP;
    if (!c->is_calm && m != &c->witness && kind != REPAIR_NONE && cluster_chance(c, 3))
        crash_io_die_in(m->disk, 1 + (unsigned)rng_below(&c->rng, 25));
    struct log_trouble error;
    bool ok = replica_repair(&m->replica, &error);
    if (crash_io_is_dead(m->disk)) {
        die(m);
    } else if (!ok) {
        fail(m, error.text);
    } else {
        end_process(m);
        crash_io_restart(m->disk, false);
        member_open(m);
    }
}

/* A batch hangs either before it has gone to the topic, or afterwards. */
static bool is_writing(const struct member *m) {
    return m->batch == (m->taken_at % 2 == 0 ? BATCH_TAKEN : BATCH_WRITTEN) &&
           (m->c->now < m->hung_until || m->c->now < m->taken_at + m->batch_ms);
}

/* A restart closes the clients' connections, and waits for the log thread. */
static void await_disk(struct member *m) {
    m->awaits_disk = true;
    m->leads = false;
    m->request_count = 0;
    if (!is_writing(m))
        begin_anew(m);
    else if (log_is_hung(m->replica.log))
        replica_report_hang(&m->replica);
}

void member_turn(struct member *m) {
    struct replica_next next;
    if (m->replica.log != NULL)
        log_health_update(m->replica.log, boot_clock(m), LOG_DISK_TIMEOUT_MS);
    m->replica.node.report.clock_ms = wall_clock(m);
    control_turn(m);
    if (m->awaits_disk) {
        await_disk(m);
        return;
    }
    enum node_event event = replica_turn(&m->replica, &next);
    if (crash_io_is_dead(m->disk)) {
        die(m);
        return;
    }
    if (event == NODE_FAILED)
        fail(m, next.why);
    if (!m->is_up)
        return;
    if (event == NODE_DEPOSED && m->c->control == BROKEN_DEPOSED_REMEMBERS) {
        m->leads = false;
        m->request_count = 0;
        return;
    }
    if (event == NODE_RESYNC || event == NODE_DEPOSED) {
        await_disk(m);
        return;
    }
    if (event == NODE_WON || control_leads_unread(m))
        win(m);
    if (m->leads)
        lead(m);
}

void member_write(struct member *m) {
    struct log *log = m->replica.log;
    if (log == NULL || is_writing(m))
        return;
    if (m != &m->c->witness && cluster_chance(m->c, 30))
        log_look_for_room(log);
    if (m->batch == BATCH_NONE && log_batch_take(log)) {
        m->batch = BATCH_TAKEN;
        m->taken_at = m->c->now;
    } else if (m->batch == BATCH_TAKEN) {
        enum err e = log_batch_write(log);
        if (e == OK)
            m->batch = BATCH_WRITTEN;
        else if (e != ERR_DISK_FULL && !crash_io_is_dead(m->disk)) {
            fail(m, err_text(e));
            return;
        }
    } else if (m->batch == BATCH_WRITTEN) {
        log_batch_done(log);
        m->batch = BATCH_NONE;
        if (cluster_chance(m->c, 8)) /* it has little time for that */
            (void)log_between_batches(log);
    }
    if (m !=
        &m->c->witness) { /* its state, which the others must equal, comes from the log alone */
        if (m->checkpointer == NULL)
            m->checkpointer = checkpointer_new(m->engine, log);
        checkpoint_turn(m->checkpointer, &m->checkpoint_rng, 200);
    }
    if (crash_io_is_dead(m->disk))
        die(m);
}
