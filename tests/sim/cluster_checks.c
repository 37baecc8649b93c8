/* What must hold, whatever happens. The witness has read all that landed, and has it on its disk. */
#include "sim/cluster.h"

#include "base/hash.h"
#include "engine/upkeep.h"
#include "log/log_int.h"

#include <inttypes.h>
#include <stdio.h>

/* The sum of the log's bytes on that disk; 0 when some of them were cleaned away. */
static uint64_t sum_of(const struct member *m, uint64_t begin, uint64_t end) {
    uint64_t sum = 1, bytes = LOG_SEGMENT_BYTES_MIN;
    while (begin < end) {
        uint64_t number = begin / bytes,
                 stop = (number + 1) * bytes < end ? (number + 1) * bytes : end;
        char name[48];
        int64_t size;
        snprintf(name, sizeof name, "segment-%016" PRIu64, number);
        const uint8_t *p = crash_io_bytes(m->disk, name, &size);
        if (p == NULL)
            return 0;
        sum = hash64(span_of(p + begin % bytes, stop - begin), sum);
        begin = stop;
    }
    return sum;
}

void check_answer(struct member *m, const struct request *r) {
    struct cluster *c = m->c;
    const struct told *known = &r->known;
    c->report->answers++;
    c->report->reads += r->end == r->begin;
    if (r->end > m->replica.log->durable)
        cluster_fail(c, "n%d answers %" PRIu64 " before its sync has finished", m->number, r->end);
    if (c->has_lost)
        return;
    /* It knows all that anybody was told before. */
    uint64_t sum = r->end < known->end ? 1 : sum_of(m, known->begin, known->end);
    if (sum != 0 && sum != known->sum && known->end > 0)
        cluster_fail(c,
                     "n%d answers from %" PRIu64 ", but %" PRIu64 " to %" PRIu64 " was told before",
                     m->number, r->end, known->begin, known->end);
    if (r->end == r->begin)
        return;
    /* Everybody will find what it says. */
    const struct log *log = c->witness.replica.log;
    uint64_t end = log != NULL ? log_durable(log) : 0;
    sum = sum_of(m, r->begin, r->end);
    uint64_t there = sum_of(&c->witness, r->begin, r->end);
    if (end < r->end || (there != 0 && sum != there))
        cluster_fail(c, "n%d has answered %" PRIu64 " to %" PRIu64 ", which does not count",
                     m->number, r->begin, r->end);
    if (r->end > c->newest.end)
        c->newest = (struct told){.begin = r->begin, .end = r->end, .sum = sum};
}

void check_bytes(struct cluster *c, const struct member *m) {
    const struct log *log = m->replica.log, *there = c->witness.replica.log;
    uint64_t bytes = LOG_SEGMENT_BYTES_MIN, first = log_oldest(log), end = log_end(there);
    for (uint64_t at = (first > log_oldest(there) ? first : log_oldest(there)) * bytes; at < end;
         at += bytes) {
        uint64_t stop = at + bytes < end ? at + bytes : end;
        if (sum_of(m, at, stop) != sum_of(&c->witness, at, stop))
            cluster_fail(c, "n%d has other bytes in segment %" PRIu64, m->number, at / bytes);
    }
}

void check_same(struct cluster *c, const struct member *m) {
    const struct member *w = &c->witness;
    if (m->replica.log == NULL || w->replica.log == NULL ||
        log_end(m->replica.log) != log_end(w->replica.log) ||
        m->replica.node.judge.whole < m->replica.node.local_end || m->replica.node.is_incomplete ||
        m->replica.mode != REPLICA_STORES ||
        (m->leads && log_durable(m->replica.log) < log_end(m->replica.log)))
        return; /* what a leader has appended may never count */
    c->report->compared++;
    if (engine_checksum(m->engine) != engine_checksum(w->engine))
        cluster_fail(c, "n%d holds something else at %" PRIu64, m->number, log_end(m->replica.log));
}
