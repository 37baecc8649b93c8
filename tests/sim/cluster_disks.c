/* Scenarios with disks that are hung, slow or small. */
#include "sim/cluster.h"

#include "log/log_health.h"

#define SEGMENT LOG_SEGMENT_BYTES_MIN
#define FAILOVER_MS 10000
#define REPAIR_MS 60000

static void hang(struct member *m) {
    cluster_note(m->c, "n%d's disk hangs", m->number);
    m->hung_until = INT64_MAX;
}

static void end_disk_faults(struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++)
        c->members[i].hung_until = c->members[i].batch_ms = c->members[i].starts_at = 0;
    cluster_converge(c, REPAIR_MS);
}

static void expect_wins(struct cluster *c, int64_t ms, uint64_t expected) {
    uint64_t before = c->report->wins;
    scenario_run_for(c, ms);
    if (c->report->wins - before != expected)
        cluster_fail(c, "%llu changes of leader in %d s instead of %llu",
                     (unsigned long long)(c->report->wins - before), (int)(ms / 1000),
                     (unsigned long long)expected);
}

/* The disks of the leader and one standby hang. The third node takes over directly. */
void scenario_hung_leader(struct cluster *c) {
    scenario_keep(c, 2, 100);
    struct member *leader = cluster_active_leader(c);
    struct member *standby = &c->members[(leader->number + 1 + cluster_chance(c, 2)) % MEMBERS];
    hang(standby);
    scenario_run_for(c, 2000);
    hang(leader);
    expect_wins(c, FAILOVER_MS, 1);
    struct member *successor = cluster_active_leader(c);
    if (successor == NULL || successor == leader || successor == standby)
        cluster_fail(c, "the node with a working disk does not lead");
    scenario_keep(c, 30, 30000); /* more than some standbys buffer */

    cluster_note(c, "the leader fails, and only nodes with hung disks are left");
    scenario_stop(successor);
    expect_wins(c, 2 * FAILOVER_MS, 0);
    end_disk_faults(c);
    scenario_consume(c, 32);
}

/* The role stays where it is if no other node would do better. */
void scenario_slow_disks(struct cluster *c) {
    int64_t batch_ms = LOG_DISK_TIMEOUT_MS + 1000 + (int64_t)rng_below(&c->rng, 10000);
    struct member *leader = cluster_active_leader(c);
    for (int i = 0; i < MEMBERS; i++)
        c->members[i].batch_ms = batch_ms;
    expect_wins(c, 60000, 0);
    end_disk_faults(c);

    for (int i = 0; i < MEMBERS; i++)
        if (&c->members[i] != leader)
            scenario_stop(&c->members[i]);
    scenario_run_for(c, NODE_AWAY_MS);
    hang(leader);
    expect_wins(c, 3 * FAILOVER_MS, 0);
    if (cluster_active_leader(c) != leader)
        cluster_fail(c, "a lone node gave up its role");
    leader->hung_until = 0;
    scenario_keep(c, 1, 100);
}

/* The topic begins with more obsolete data than the only node, a new one, has room for. */
void scenario_empty_node(struct cluster *c) {
    size_t count = 1 + rng_below(&c->rng, 20);
    c->partition.ignores_trims = true;
    scenario_keep(c, 150, 30000);
    scenario_consume(c, 150);
    scenario_keep(c, count, 30000);
    scenario_run_for(c, 5000);
    struct member *m = cluster_active_leader(c);
    const struct log *log = m->replica.log;
    uint64_t room = log_bytes(log) + 4 * SEGMENT;
    if (log_end(log) - c->witness.replica.node.marks[0].segment * SEGMENT <= room)
        cluster_fail(c, "the whole topic fits, so the scenario tests nothing");
    for (int i = 0; i < MEMBERS; i++)
        scenario_stop(&c->members[i]);
    member_release(m);
    member_init(m, c, m->number);
    if (cluster_chance(c, 2))
        crash_io_capacity(m->disk, (int64_t)room);
    else
        m->bytes_max = (int64_t)room;
    for (int64_t until = c->now + REPAIR_MS; cluster_active_leader(c) == NULL;) {
        cluster_work(c);
        if (c->now > until)
            cluster_fail(c, "an empty node does not load a log that fits");
    }
    scenario_consume(c, count);
}
