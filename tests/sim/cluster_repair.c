/* Damages each node's log and repairs it from the topic, which the random faults have filled with void, duplicate and
 * partial records. It uses no chance of the world and lets no time pass. */
#include "sim/cluster.h"

#include "replica/topic_repair.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define SEGMENT ((uint64_t)LOG_SEGMENT_BYTES_MIN)
#define ERASED_BYTES_MAX 9000

struct file_name {
    char text[48];
};

static struct file_name name_at(uint64_t position) {
    struct file_name name;
    snprintf(name.text, sizeof name.text, "segment-%016" PRIu64, position / SEGMENT);
    return name;
}

static void flip(struct member *m, uint64_t position) {
    int64_t size;
    const uint8_t *file = crash_io_bytes(m->disk, name_at(position).text, &size);
    const uint8_t byte = file[position % SEGMENT] ^ 1;
    crash_io_poke(m->disk, name_at(position).text, (int64_t)(position % SEGMENT), &byte, 1);
}

static void damage(struct member *m, struct rng *rng, struct log_range log) {
    static const uint8_t zeros[ERASED_BYTES_MAX];
    for (int i = 0; i < 3; i++) {
        const uint64_t at = log.begin + rng_below(rng, log.end - log.begin);
        const uint64_t n = rng_below(rng, MIN(sizeof zeros, log.end - at));
        crash_io_poke(m->disk, name_at(at).text, (int64_t)(at % SEGMENT), zeros,
                      (size_t)MIN(n, SEGMENT - at % SEGMENT));
    }
    flip(m, log.begin + rng_below(rng, 96)); /* the header or the first frame */
}

/* Returns the number of damaged ranges that it found. */
static size_t scrub_and_repair(struct member *m, struct log_range log, struct partition *topic) {
    struct scrub scrub = {.files = &m->replica.config};
    struct log_ranges found = {0};
    struct topic_repair *t;
    const struct carrier transport = line_new(topic, true);
    if (scrub_range(&scrub, log, &found) < 0 ||
        topic_repair_new(scrub.files, &found, transport, &t) < 0)
        cluster_fail(m->c, "n%d cannot read its files for a repair", m->number);
    while (topic_repair_step(t) == TOPIC_REPAIR_AGAIN) {}
    struct log_repair_result result = topic_repair_finish(t);
    const size_t count = found.count;
    transport.calls->free(transport.self);
    log_ranges_release(&result.written);
    log_ranges_release(&found);
    scrub_release(&scrub);
    return count;
}

void cluster_check_repair(struct cluster *c, uint64_t seed) {
    struct rng rng;
    struct partition empty;
    rng_seed(&rng, seed);
    partition_init(&empty, &rng, &c->now);
    partition_make_reliable(&empty);
    const uint64_t first = log_oldest(cluster_active_leader(c)->replica.log);
    for (struct member *m = c->members; m < c->members + MEMBERS; m++) {
        const struct log_range log = {MAX(first, log_oldest(m->replica.log)) * SEGMENT,
                                      log_durable(m->replica.log)};
        if (scrub_and_repair(m, log, &c->partition) > 0)
            cluster_fail(c, "the scrub of n%d finds damage in an intact log", m->number);
        damage(m, &rng, log);
        /* The negative control: without the topic's records, the damage stays and is found again. */
        if (scrub_and_repair(m, log, &empty) == 0 || scrub_and_repair(m, log, &c->partition) == 0)
            cluster_fail(c, "the scrub of n%d misses damage", m->number);
        if (scrub_and_repair(m, log, &empty) > 0)
            cluster_fail(c, "the topic does not repair the log of n%d", m->number);
        check_bytes(c, m);
    }
    partition_release(&empty);
}
