/* Kafka's promise broken: acknowledged records are lost, or the topic was made anew. What was answered may be gone then; but no two nodes
 * may go on with different logs. */
#include "sim/cluster.h"

#include "engine/upkeep.h"

#include <stdlib.h>

#define LOSS_MS 15000

/* From now on the witness is one that reads only what is there. */
static void replace_witness(struct cluster *c) {
    member_release(&c->witness);
    member_init(&c->witness, c, MEMBERS);
    member_open(&c->witness);
}

static void lose(struct cluster *c) {
    size_t n = 1 + (size_t)rng_below(&c->rng, cluster_chance(c, 2) ? 4 : 60);
    uint64_t kind = rng_below(&c->rng, 5);
    if (kind < 3) {
        cluster_note(c, "the partition loses its last %zu records", n);
        partition_lose(&c->partition, n);
        return;
    }
    cluster_note(c, "the topic is made anew%s", kind == 3 ? "" : ", with another log");
    partition_lose(&c->partition, c->partition.count);
    c->partition.first = c->partition.next = 0;
    if (kind == 3)
        return;
    /* As the manual has it: all nodes were stopped. Some come back. */
    for (int i = 0; i < MEMBERS; i++) {
        if (c->members[i].is_up)
            member_crash(&c->members[i], false);
        c->members[i].starts_at = c->now + (int64_t)rng_below(&c->rng, 5000);
    }
    while (c->partition.flying_count > 0)
        free(c->partition.flying[--c->partition.flying_count].p);
    cluster_begin_log(c, 0);
}

static bool is_as(const struct member *m, const struct member *other) {
    const struct log *log = m->replica.log, *there = other->replica.log;
    return !m->is_up || !other->is_up || log == NULL ||
           (there != NULL && log_durable(log) == log_end(log) && log_end(log) == log_end(there) &&
            engine_checksum(m->engine) == engine_checksum(other->engine));
}

/* Of those that go on. A witness that stopped has noticed what is missing: who had read all may go on. */
static bool agree(const struct cluster *c) {
    for (int i = 0; i < MEMBERS; i++)
        if (!is_as(&c->members[i], &c->witness) ||
            !is_as(&c->members[i], &c->members[(i + 1) % MEMBERS]))
            return false;
    return true;
}

void cluster_lose(struct cluster *c) {
    c->has_lost = true;
    for (int i = 0; i < MEMBERS; i++) /* some look only when others have written again */
        if (cluster_chance(c, 2) && c->members[i].is_up)
            c->members[i].frozen_until = c->now + (int64_t)rng_below(&c->rng, 6000);
    lose(c);
    replace_witness(c);
    for (int64_t until = c->now + LOSS_MS; c->now < until;) {
        for (int i = 0; i < MEMBERS; i++)
            if (c->members[i].leads && cluster_chance(c, 4))
                load_send(&c->members[i]);
        cluster_work(c);
    }
    for (int64_t until = c->now + LOSS_MS; c->now < until || !agree(c);) {
        cluster_work(c);
        if (c->now > until + LOSS_MS)
            cluster_fail(c, "nodes go on with different logs");
    }
}
