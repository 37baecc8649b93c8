/* What happens, step by step. */
#include "sim/cluster.h"

#include "base/mem.h"
#include "engine/upkeep.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define RECOVERY_MS 20000
#define STALL_MS 10000

/* -- telling ---------------------------------------------------------------------------------------- */

void cluster_note(struct cluster *c, const char *format, ...) {
    char *line = c->report->ring[c->report->ring_count++ % CLUSTER_RING];
    int n = snprintf(line, CLUSTER_LINE, "%llu +%.3f ", (unsigned long long)c->report->step,
                     (double)c->now / 1000);
    va_list args;
    va_start(args, format);
    vsnprintf(line + n, CLUSTER_LINE - (size_t)n, format, args);
    va_end(args);
    if (c->trace)
        printf("%s\n", line);
}

void cluster_fail(struct cluster *c, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(c->report->text, sizeof c->report->text, format, args);
    va_end(args);
    fflush(stdout);
    _exit(1);
}

bool cluster_chance(struct cluster *c, uint64_t n) {
    return rng_below(&c->rng, n) == 0;
}

/* -- life ------------------------------------------------------------------------------------------- */

void cluster_begin_log(struct cluster *c, uint64_t init_end) {
    struct postmark e = {.kind = POSTMARK_CLAIM,
                         .segment_bytes = LOG_SEGMENT_BYTES_MIN,
                         .epoch = 1,
                         .sender = rng_u64(&c->rng) | 1,
                         .position = LOG_SEGMENT_BYTES_MIN,
                         .init_end = init_end,
                         .seen = -1};
    for (size_t i = 0; i < LOG_ID_BYTES; i++)
        e.log_id[i] = (uint8_t)rng_u64(&c->rng);
    uint8_t key[POSTMARK_BYTES];
    postmark_put(key, &e, (struct span){0});
    partition_append(&c->partition, span_of(key, sizeof key), (struct span){0});
}

struct cluster *cluster_world_new(uint64_t seed, enum cluster_control control, bool trace,
                                  struct cluster_report *report) {
    struct cluster *c = mem_alloc(sizeof *c);
    c->control = control;
    c->trace = trace;
    c->report = report;
    rng_seed(&c->rng, seed);
    partition_init(&c->partition, &c->rng, &c->now);
    cluster_note(c, c->partition.is_idempotent
                        ? "producers are idempotent"
                        : "what is sent may come twice, in any order, or never");
    cluster_begin_log(c, 0);
    for (int i = 0; i < MEMBERS; i++) {
        member_init(&c->members[i], c, i);
        member_open(&c->members[i]);
    }
    member_init(&c->witness, c, MEMBERS);
    member_open(&c->witness);
    return c;
}

void cluster_world_free(struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++)
        member_release(&c->members[i]);
    member_release(&c->witness);
    partition_release(&c->partition);
    free(c);
}

/* -- time ------------------------------------------------------------------------------------------- */

static void pass(struct cluster *c, uint64_t ms) {
    c->now += (int64_t)rng_below(&c->rng, ms);
    partition_turn(&c->partition);
    c->report->trims = c->partition.trims;
    struct member *w = &c->witness;
    if (!w->is_up)
        return;
    uint64_t process = w->replica.node.me;
    member_turn(w);
    if (!c->has_lost && w->replica.node.me != process)
        cluster_fail(c, "the witness had to restart");
    for (int i = 0; i < 3; i++)
        member_write(w);
}

static void work(struct cluster *c, struct member *m) {
    if (!m->is_up && c->now >= m->starts_at && c->now >= m->hung_until)
        member_open(m);
    if (!member_is_awake(m))
        return;
    member_turn(m);
    uint64_t writes = rng_below(&c->rng, 4);
    for (uint64_t i = 0; i < writes && m->is_up; i++)
        member_write(m);
    if (m->is_up && !m->awaits_disk && cluster_chance(c, 4))
        check_same(c, m);
}

/* -- steps ---------------------------------------------------------------------------------------- */

void cluster_step(struct cluster *c) {
    pass(c, cluster_chance(c, 20) ? 200 : 20);
    for (int i = 0; i < MEMBERS; i++)
        for (uint64_t n = rng_below(&c->rng, 3); n > 0 && c->members[i].leads; n--)
            load_send(&c->members[i]);
    work(c, &c->members[rng_below(&c->rng, MEMBERS)]);
    if (cluster_chance(c, 100))
        fault_any(c, &c->members[rng_below(&c->rng, MEMBERS)]);
}

/* -- the end ---------------------------------------------------------------------------------------- */

void cluster_work(struct cluster *c) {
    pass(c, 20);
    for (int i = 0; i < MEMBERS; i++)
        work(c, &c->members[i]);
}

struct member *cluster_active_leader(struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++)
        if (c->members[i].leads && node_may_answer(&c->members[i].replica.node))
            return &c->members[i];
    return NULL;
}

static bool is_same_everywhere(const struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++) {
        const struct log *log = c->members[i].replica.log;
        if (log == NULL || c->members[i].awaits_disk || c->witness.replica.log == NULL ||
            c->members[i].replica.node.judge.whole != log_end(log) ||
            log_end(log) != log_end(c->witness.replica.log) || log_durable(log) != log_end(log))
            return false;
    }
    return true;
}

void cluster_converge(struct cluster *c, int64_t max_ms) {
    int64_t until = c->now + max_ms;
    while (cluster_active_leader(c) == NULL || !is_same_everywhere(c)) {
        cluster_work(c);
        if (c->now > until)
            cluster_fail(c,
                         cluster_active_leader(c) == NULL
                             ? "nobody leads %d s after the last fault"
                             : "not all have the same %d s after the last fault",
                         (int)(max_ms / 1000));
    }
    for (int i = 0; i < MEMBERS; i++) {
        check_same(c, &c->members[i]);
        check_bytes(c, &c->members[i]);
    }
}

void cluster_settle(struct cluster *c) {
    cluster_note(c, "all faults end");
    faults_end(c);
    cluster_converge(c, RECOVERY_MS);
    uint64_t epoch = c->witness.replica.node.judge.epoch;
    cluster_note(c, "the partition stalls for %d s", STALL_MS / 1000);
    c->partition.stalled_until = c->now + STALL_MS;
    while (c->now < c->partition.stalled_until + 3000)
        cluster_work(c);
    cluster_converge(c, RECOVERY_MS);
    if (c->partition.is_idempotent && c->witness.replica.node.judge.epoch != epoch)
        cluster_fail(c, "a stall of the partition has deposed who led");
}
