/* Operational accidents. One runs at the end of each seed, on the cluster that the random faults left behind. */
#include "sim/cluster.h"

#include "base/limits.h"
#include "engine/messages.h"
#include "engine/queues.h"

#define SEGMENT LOG_SEGMENT_BYTES_MIN
#define KEPT_MAX 200
#define REPAIR_MS 60000

void scenario_run_for(struct cluster *c, int64_t ms) {
    for (int64_t until = c->now + ms; c->now < until;)
        cluster_work(c);
}

static struct member *after(struct member *m) {
    return &m->c->members[(m->number + 1) % MEMBERS];
}

void scenario_stop(struct member *m) {
    if (m->is_up)
        member_crash(m, cluster_chance(m->c, 2));
    m->starts_at = INT64_MAX;
}

void scenario_replace_machine(struct member *m) {
    member_release(m);
    member_init(m, m->c, m->number);
    member_open(m);
}

void scenario_keep(struct cluster *c, size_t count, size_t bytes) {
    static const uint8_t payload[32 * 1024];
    const struct message_new item = {
        .payload = span_of(payload, bytes), .delay_ms = -1, .ttl_ms = -1};
    for (size_t i = 0; i < count; i++) {
        struct member *m = cluster_active_leader(c);
        struct enqueued done;
        if (m == NULL ||
            engine_enqueue(m->engine, member_time(m), span_str("kept"), &item, 1, &done) != OK)
            cluster_fail(c, "the cluster accepts no message");
        uint64_t end = log_end(m->replica.log);
        for (int64_t until = c->now + REPAIR_MS; log_durable(m->replica.log) < end;) {
            cluster_work(c);
            if (!m->leads || c->now > until)
                cluster_fail(c, "a message is not acknowledged");
        }
    }
}

void scenario_consume(struct cluster *c, size_t expected) {
    struct member *m = cluster_active_leader(c);
    struct policy policy = policy_default();
    policy.keep_succeeded_ms = 0;
    struct claim claim = {.count = KEPT_MAX, .bytes_max = LIMIT_REPLY, .worker = span_str("w")};
    uint64_t ids[KEPT_MAX];
    size_t count = 0;
    bool is_new;
    enum err e = engine_queue_put(m->engine, member_time(m), span_str("kept"), &policy,
                                  &(struct policy_texts){0},
                                  &(struct act){.actor = span_str("ops")}, &is_new);
    if (e == OK)
        e = engine_claim(m->engine, member_time(m), span_str("kept"), &claim, ids, &count);
    for (size_t i = 0; e == OK && i < count; i++) {
        struct settle item = {.action = SETTLE_SUCCEED, .id = ids[i], .delay_ms = -1};
        enum err result;
        e = engine_settle(m->engine, member_time(m), span_str("kept"), &item, 1, &result);
        e = e == OK ? result : e;
    }
    if (e != OK || count != expected)
        cluster_fail(c, "%zu of %zu acknowledged messages are delivered: %s", count, expected,
                     err_text(e));
}

/* -- Kafka loses data ------------------------------------------------------------------------ */

static void lose_since(struct cluster *c, int64_t offset) {
    cluster_note(c, "the partition loses its records from offset %lld", (long long)offset);
    c->has_lost = true;
    while (c->partition.next > offset)
        partition_lose(&c->partition, 1);
    scenario_replace_machine(&c->witness);
}

/* Acknowledges messages, sometimes under two leaders, and returns the offset before them. */
static int64_t write_tail(struct cluster *c, size_t count) {
    c->pauses_compaction = true;
    scenario_run_for(c, 3000);
    int64_t offset = c->partition.next;
    scenario_keep(c, count - 1, 20000);
    if (cluster_chance(c, 3)) {
        member_crash(cluster_active_leader(c), false);
        cluster_converge(c, REPAIR_MS);
    }
    scenario_keep(c, 1, 100);
    scenario_run_for(c, cluster_chance(c, 2) ? 0 : 1500);
    return offset;
}

static void lost_tail(struct cluster *c) {
    size_t count = 1 + rng_below(&c->rng, 30);
    int64_t offset = write_tail(c, count);
    bool is_outage = cluster_chance(c, 2);
    for (int i = 0; i < MEMBERS && is_outage; i++) {
        scenario_stop(&c->members[i]);
        c->members[i].starts_at = c->now + (int64_t)rng_below(&c->rng, 1000);
    }
    lose_since(c, offset + (int64_t)rng_below(&c->rng, (uint64_t)(c->partition.next - offset)));
    scenario_run_for(c, 2000);
    cluster_converge(c, REPAIR_MS);
    scenario_consume(c, count);
}

/* The lost offsets are filled again before any reader notices. Only a new node finds the gap. */
static void hidden_gap(struct cluster *c) {
    int64_t offset = write_tail(c, 5), end = c->partition.next;
    struct member *leader = cluster_active_leader(c);
    lose_since(c, offset);
    while (c->partition.next < end)
        partition_append(&c->partition, span_str("other"), span_str("hello"));
    scenario_run_for(c, 3000);
    scenario_replace_machine(after(leader));
    cluster_converge(c, REPAIR_MS);
    scenario_consume(c, 5);
}

/* The only node with the lost tail returns after the others have written something else. */
static void overwritten_tail(struct cluster *c) {
    struct member *leader = cluster_active_leader(c);
    scenario_stop(after(leader));
    scenario_stop(after(after(leader)));
    c->pauses_compaction = true;
    scenario_run_for(c, 3000);
    int64_t offset = c->partition.next;
    scenario_keep(c, 1 + rng_below(&c->rng, 3), 1000);
    scenario_stop(leader);
    scenario_run_for(c, 1000);
    lose_since(c, offset);
    after(leader)->starts_at = 0;
    scenario_run_for(c, 10000);
    scenario_keep(c, 2, 500);
    int before = member_count_files(leader, "aside-");
    leader->starts_at = after(after(leader))->starts_at = 0;
    cluster_converge(c, REPAIR_MS);
    if (member_count_files(leader, "aside-") == before)
        cluster_fail(c, "n%d dropped acknowledged data without moving it aside", leader->number);
    scenario_consume(c, 2);
}

static void lost_topic(struct cluster *c) {
    scenario_keep(c, 3, 1000);
    struct member *leader = cluster_active_leader(c);
    uint64_t end = log_durable(leader->replica.log);
    for (int i = 0; i < MEMBERS; i++)
        scenario_stop(&c->members[i]);
    scenario_run_for(c, 1000);
    lose_since(c, c->partition.stored[0].offset);
    c->partition.first = c->partition.next = 0;
    leader->starts_at = 0;
    scenario_run_for(c, 20000);
    if (cluster_active_leader(c) != NULL || leader->failures == 0)
        cluster_fail(c, "n%d does not report the lost topic", leader->number);
    scenario_stop(leader);
    member_open(leader);
    if (log_end(leader->replica.log) < end)
        cluster_fail(c, "n%d has cut its log", leader->number);
}

/* Kafka's retention deletes live data. Neither a new node nor an outdated one may lead, or delete its log. */
static void deleted_start(struct cluster *c) {
    c->pauses_compaction = true;
    struct member *leader = cluster_active_leader(c), *outdated = after(leader);
    scenario_stop(outdated);
    int segments = member_count_files(outdated, "segment-");
    scenario_keep(c, 20, 30000);
    int64_t offset = c->partition.next;
    scenario_keep(c, rng_below(&c->rng, 20), 30000);
    scenario_run_for(c, 1000);
    c->has_lost = true;
    struct carrier transport = leader->replica.node.carrier;
    transport.calls->trim(transport.self, offset);
    scenario_stop(leader);
    scenario_replace_machine(after(outdated));
    outdated->starts_at = 0;
    uint64_t wins = c->report->wins;
    scenario_run_for(c, 20000);
    if (c->report->wins != wins || outdated->failures == 0 || after(outdated)->failures == 0)
        cluster_fail(c, "a node accepts an incomplete topic");
    if (member_count_files(outdated, "segment-") < segments)
        cluster_fail(c, "n%d deleted segments that the topic cannot replace", outdated->number);
}

/* -- mistakes and limits --------------------------------------------------------------------- */

static void interrupted_init(struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++)
        scenario_stop(&c->members[i]);
    scenario_run_for(c, 1000);
    lose_since(c, c->partition.stored[0].offset);
    cluster_begin_log(c, 3 * SEGMENT);
    for (int i = 0; i < MEMBERS; i++)
        scenario_replace_machine(&c->members[i]);
    uint64_t wins = c->report->wins;
    scenario_run_for(c, 20000);
    if (c->report->wins != wins)
        cluster_fail(c, "a node leads after an interrupted init");
}

static void full_standby(struct cluster *c) {
    struct member *m = after(cluster_active_leader(c));
    crash_io_capacity(m->disk, crash_io_counts(m->disk).bytes + 3 * SEGMENT);
    scenario_keep(c, 120, 30000);
    if (!m->replica.node.report.is_full)
        cluster_fail(c, "n%d has not filled up", m->number);
    scenario_consume(c, 120);
    cluster_converge(c, REPAIR_MS);
}

static void oversized_write(struct cluster *c) {
    static const uint8_t payload[200 * 1024];
    const struct message_new item = {
        .payload = span_of(payload, sizeof payload), .delay_ms = -1, .ttl_ms = -1};
    struct member *m = cluster_active_leader(c);
    struct enqueued done;
    c->pauses_compaction = true;
    c->partition.value_bytes_max = 20000;
    if (engine_enqueue(m->engine, member_time(m), span_str("large"), &item, 1, &done) != OK)
        cluster_fail(c, "the cluster accepts no message");
    cluster_converge(c, REPAIR_MS);
    scenario_keep(c, 1, 100);
}

static void duplicate_name(struct cluster *c) {
    struct member *original = &c->members[rng_below(&c->rng, MEMBERS)], twin;
    uint64_t wins = c->report->wins;
    member_init(&twin, c, original->number);
    twin.may_stop = true;
    member_open(&twin);
    for (int64_t until = c->now + 5000; twin.is_up;) {
        cluster_work(c);
        member_write(&twin);
        member_turn(&twin);
        if (c->now > until || c->report->wins != wins ||
            node_leader(&after(original)->replica.node) == NULL)
            cluster_fail(c, "a second n%d keeps running, or disturbs the cluster", twin.number);
    }
    member_release(&twin);
}

static void idle_cluster(struct cluster *c) {
    int64_t offset = c->partition.next;
    for (int64_t until = c->now + 3600000; c->partition.first <= offset; c->now += 200) {
        cluster_work(c);
        if (c->now > until)
            cluster_fail(c, "the topic of an idle cluster is never trimmed");
    }
}

/* Liveness: any standby can take over alone, and delivers what was acknowledged. */
static void check_failover(struct cluster *c) {
    scenario_keep(c, 3, 100);
    struct member *leader = cluster_active_leader(c);
    struct member *other = cluster_chance(c, 2) ? after(leader) : after(after(leader));
    scenario_stop(leader);
    scenario_stop(other);
    scenario_run_for(c, 7000);
    scenario_keep(c, 1, 100);
    scenario_consume(c, 4);
    leader->starts_at = other->starts_at = 0;
    cluster_converge(c, REPAIR_MS);
}

void cluster_run_scenario(struct cluster *c, uint64_t seed) {
    static void (*const scenarios[])(struct cluster *) = {
        cluster_lose,        lost_tail,           hidden_gap,          overwritten_tail,
        lost_topic,          deleted_start,       interrupted_init,    full_standby,
        duplicate_name,      idle_cluster,        oversized_write,     scenario_hung_leader,
        scenario_slow_disks, scenario_empty_node, scenario_membership,
    };
    partition_make_reliable(&c->partition);
    scenario_run_for(c, 8000);
    cluster_converge(c, REPAIR_MS);
    membership_check_complete(c);
    cluster_converge(c, REPAIR_MS);
    cluster_check_repair(c, seed);
    check_failover(c);
    scenario_run_for(c, 3000);
    for (int i = 0; i < MEMBERS; i++)
        c->members[i].failures = 0;
    if (c->control == BROKEN_NOTHING)
        scenarios[seed % (sizeof scenarios / sizeof *scenarios)](c);
    else if (c->control >= BROKEN_OLD_REPORTS_COUNT)
        scenario_membership(c);
    else if (c->control == BROKEN_OBSOLETE_LOADED)
        scenario_empty_node(c);
    else if (c->control == BROKEN_SLOW_SUCCEEDS)
        scenario_slow_disks(c);
    else
        scenario_hung_leader(c);
}
