/* What fails: machines, processes, disks, clocks, lines, the partition. */
#include "sim/cluster.h"

#include <errno.h>

#define HOUR_MS 3600000

static int64_t some_time(struct cluster *c) {
    static const uint64_t most[] = {100, 1000, 2000, 4000, 10000};
    return (int64_t)rng_below(&c->rng, most[rng_below(&c->rng, 5)]);
}

static void end(struct cluster *c, struct member *m) {
    member_crash(m, rng_below(&c->rng, 2));
    m->starts_at = c->now + some_time(c);
}

static void die_writing(struct cluster *c, struct member *m) {
    crash_io_die_in(m->disk, 1 + (unsigned)rng_below(&c->rng, 30));
}

static void fail_calls(struct cluster *c, struct member *m) {
    static const unsigned calls[] = {CRASH_WRITE, CRASH_SYNC, CRASH_SYNC_DIR | CRASH_RENAME,
                                     CRASH_CREATE | CRASH_REMOVE};
    crash_io_fail(m->disk, calls[rng_below(&c->rng, 4)], (unsigned)rng_below(&c->rng, 30), 1, EIO);
    m->may_stop = true;
}

static void freeze(struct cluster *c, struct member *m) {
    m->frozen_until = c->now + some_time(c);
    cluster_note(c, "n%d freezes until +%.3f", m->number, (double)m->frozen_until / 1000);
}

static void cut_off(struct cluster *c, struct member *m) {
    struct line *l = m->replica.node.carrier.self;
    uint64_t what = 1 + rng_below(&c->rng, 3);
    int64_t until = c->now + some_time(c);
    if (what & 1)
        l->no_writes_until = until;
    if (what & 2)
        l->no_reads_until = until;
    cluster_note(c, "n%d cannot%s%s until +%.3f", m->number, what & 1 ? " write" : "",
                 what & 2 ? " read" : "", (double)until / 1000);
}

static void stall(struct cluster *c, struct member *m) {
    (void)m;
    c->partition.stalled_until = c->now + some_time(c);
    cluster_note(c, "the partition stalls until +%.3f", (double)c->partition.stalled_until / 1000);
}

static void refuse_writes(struct cluster *c, struct member *m) {
    (void)m;
    c->partition.refuses_until = c->now + some_time(c);
    cluster_note(c, "the partition refuses writes until +%.3f",
                 (double)c->partition.refuses_until / 1000);
}

/* A record of another program, or of another cluster. */
static void write_foreign(struct cluster *c, struct member *m) {
    (void)m;
    const struct postmark e = {.kind = POSTMARK_BEAT, .log_id = {1}, .epoch = 99, .sender = 1};
    uint8_t key[POSTMARK_BYTES];
    postmark_put(key, &e, span_str("hello"));
    partition_append(&c->partition, span_of(key, cluster_chance(c, 2) ? sizeof key : 0),
                     span_str("hello"));
}

static void jump_clock(struct cluster *c, struct member *m) {
    m->wall_ms += (int64_t)rng_below(&c->rng, 2 * HOUR_MS) - HOUR_MS;
    cluster_note(c, "n%d's wall clock jumps", m->number);
}

static void fill_disk(struct cluster *c, struct member *m) {
    bool ends = m->fills_until != 0;
    m->fills_until = ends ? 0 : c->now + some_time(c);
    crash_io_capacity(m->disk, ends ? 0 : crash_io_counts(m->disk).bytes + 1);
    cluster_note(c, "n%d's disk %s", m->number, ends ? "has room" : "is full");
}

static void hang_disk(struct cluster *c, struct member *m) {
    m->hung_until = c->now + 3 * some_time(c);
    cluster_note(c, "n%d's disk hangs until +%.3f", m->number, (double)m->hung_until / 1000);
}

/* Another machine in its place. */
static void lose_disk(struct cluster *c, struct member *m) {
    if (!cluster_chance(c, 4))
        return;
    member_crash(m, true);
    crash_io_free(m->disk);
    m->disk = crash_io_new(rng_u64(&c->rng));
    m->hung_until = 0;
    cluster_note(c, "n%d begins with an empty disk", m->number);
}

static void hand_over(struct cluster *c, struct member *m) {
    for (int i = 0; i < MEMBERS; i++)
        if (c->members[i].leads)
            m = &c->members[i];
    if (m->leads && m->leaves == LEAVES_NOT)
        m->leaves = LEAVES_SOON;
}

void fault_any(struct cluster *c, struct member *m) {
    static void (*const faults[])(struct cluster *, struct member *) = {
        end,       end,           die_writing,   fail_calls, freeze,    freeze,
        cut_off,   stall,         jump_clock,    fill_disk,  lose_disk, hand_over,
        hand_over, refuse_writes, write_foreign, hang_disk,
    };
    if (m->is_up)
        faults[rng_below(&c->rng, sizeof faults / sizeof *faults)](c, m);
}

void faults_end(struct cluster *c) {
    c->is_calm = true;
    c->partition.stalled_until = c->partition.refuses_until = 0;
    c->partition.is_calm = true;
    for (size_t i = 0; i < c->partition.flying_count; i++)
        if (c->partition.flying[i].due > c->now)
            c->partition.flying[i].due = c->now;
    for (int i = 0; i < MEMBERS; i++) {
        struct member *m = &c->members[i];
        m->starts_at = m->frozen_until = m->fills_until = m->hung_until = 0;
        crash_io_die_in(m->disk, 0);
        crash_io_fail(m->disk, 0, 0, 0, 0);
        crash_io_capacity(m->disk, 0);
        if (m->leaves == LEAVES_SOON)
            m->leaves = LEAVES_NOT;
        if (m->is_up) {
            struct line *l = m->replica.node.carrier.self;
            l->no_reads_until = l->no_writes_until = l->last_due = 0;
        }
    }
}
