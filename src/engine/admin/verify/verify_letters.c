#include "engine/admin/verify/verify_letters.h"

#include "base/clock.h"
#include "base/mem.h"
#include "engine/admin/queue_views.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

bool complain(const struct complaint *c, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(c->text, c->bytes, format, args);
    va_end(args);
    return false;
}

/* What the letters say, by place of the group, and by place of the job. */
struct recount {
    uint64_t *count, *open, *discarded;
    uint64_t *remaining, *job_open, *job_delayed;
};

static void count_job(const struct engine *e, struct recount *r, const struct letter *l) {
    for (uint32_t i = 0; i < e->st.job_count; i++)
        if (e->st.jobs[i]->number == l->job) {
            r->remaining[i] += l->job_part == JOB_PART_REMAINING;
            r->job_delayed[i] += slot_awaits_long_delay(&e->st, slot_at(&e->st, l->slot));
            r->job_open[i] += l->job_part == JOB_PART_OPEN &&
                              slot_represents_fan_out(&e->st, slot_at(&e->st, l->slot));
        }
}

static bool count_slot(const struct engine *e, struct recount *r, const struct slot *s,
                       const struct complaint *c) {
    const struct letter *l = slot_letter(&e->st, s);
    if (!l)
        return s->state == STATE_DEAD || s->state == STATE_DISCARDED
                   ? complain(c, "message %llu is dead without a letter", (unsigned long long)s->id)
                   : true;
    if (slot_at(&e->st, l->slot) != s)
        return complain(c, "the dead-letter record of message %llu belongs to another message",
                        (unsigned long long)s->id);
    bool is_group_of_queue = !l->group || group_at(&e->st, l->group)->queue == s->queue;
    if (!is_group_of_queue)
        return complain(c, "message %llu is in a group of another queue",
                        (unsigned long long)s->id);
    if (l->group && !l->is_spare) {
        bool is_counted = slot_is_letter(s, l);
        r->count[l->group] += is_counted;
        r->discarded[l->group] += s->state == STATE_DISCARDED;
        r->open[l->group] += !is_counted && s->state != STATE_DISCARDED;
    }
    if (l->job)
        count_job(e, r, l);
    return true;
}

static bool count_all(const struct engine *e, struct recount *r, const struct complaint *c) {
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        for (enum set set = 0; set < SET_COUNT; set++)
            for (uint32_t n = set_first(&e->st, q, set); n;) {
                const struct slot *s = slot_at(&e->st, n);
                if (!count_slot(e, r, s, c))
                    return false;
                n = set_after(&e->st, q, set, slot_line(s), slot_arrival(&e->st, s));
            }
    }
    return true;
}

/* A treap of a group holds as many as it counts, in order. */
static bool verify_order(const struct engine *e, const struct group *g,
                         const struct letter_set *set, const struct complaint *c) {
    struct letter_place last = {INT64_MIN, 0};
    uint64_t n = 0;
    for (uint32_t i = letters_first(&e->st, set); i; n++) {
        const struct letter *l = letter_at(&e->st, i);
        struct letter_place p = {l->died_at, l->dead_seq};
        const bool is_repeated = p.died_at == last.died_at && p.dead_seq == last.dead_seq;
        const struct queue *q = queue_at(&e->st, slot_at(&e->st, l->slot)->queue);
        if (p.died_at < last.died_at || (p.died_at == last.died_at && p.dead_seq < last.dead_seq) ||
            (is_repeated && queue_keeps_copies(q)))
            return complain(c, "group %u is out of order", g->number);
        last = p;
        i = letters_successor(&e->st, set, i);
    }
    return n == set->count || complain(c, "group %u counts %llu letters and holds %llu", g->number,
                                       (unsigned long long)set->count, (unsigned long long)n);
}

/* TIME_NEVER for no letter, or one without a TTL. */
static int64_t ttl_end(const struct engine_state *st, uint32_t letter) {
    const int64_t at =
        letter ? slot_extra(st, slot_at(st, letter_at(st, letter)->slot))->expires_at : 0;
    return at != 0 ? at : TIME_NEVER;
}

static bool verify_expiry(const struct engine_state *st, const struct group *g,
                          const struct complaint *c) {
    int64_t soonest = TIME_NEVER;
    for (uint32_t i = letters_first(st, &g->moved); i; i = letters_successor(st, &g->moved, i))
        soonest = MIN(soonest, ttl_end(st, i));
    return soonest == ttl_end(st, moved_letters_first_to_expire(st, g)) ||
           complain(c, "group %u has the wrong soonest expiry", g->number);
}

static bool verify_groups(const struct engine *e, const struct recount *r,
                          const struct complaint *c) {
    for (uint32_t i = 1; i <= e->st.group_count; i++) {
        const struct group *g = e->st.groups[i];
        if (!g)
            continue;
        if (r->count[i] != g->count || r->open[i] != g->open || r->discarded[i] != g->discarded)
            return complain(c, "group %u is counted wrong", g->number);
        if (g->dead.count + g->moved.count != g->count)
            return complain(c, "group %u counts letters that it does not hold", g->number);
        if (!verify_order(e, g, &g->dead, c) || !verify_order(e, g, &g->moved, c) ||
            !verify_expiry(&e->st, g, c))
            return false;
    }
    return group_index_is_consistent(&e->st) || complain(c, "the index of groups is wrong");
}

/* Those of its groups are those of the queue. */
static bool verify_moved(const struct engine *e, const struct complaint *c) {
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        uint64_t n = 0;
        for (uint32_t g = q->first_group; g; g = group_at(&e->st, g)->next_of_queue)
            n += group_at(&e->st, g)->moved.count;
        if (!queue_summary_is_consistent(e, q))
            return complain(c, "queue %.*s has an outdated summary", (int)q->name_bytes, q->name);
        if (n != q->moved_letters)
            return complain(c, "queue %.*s counts %llu moved letters and has %llu",
                            (int)q->name_bytes, q->name, (unsigned long long)q->moved_letters,
                            (unsigned long long)n);
    }
    return true;
}

static bool verify_retries(const struct engine *e, const struct complaint *c) {
    const struct engine_state *st = &e->st;
    uint64_t linked = 0, unsorted = 0, sorted = 0;
    for (uint32_t i = 1; i <= st->slot_count; i++) {
        const struct slot *s = slot_at(st, i);
        const struct retry_cause *cause = slot_retry_cause(st, s);
        if (cause != NULL && cause->queue != s->queue)
            return complain(c, "message %llu has a retry cause of another queue",
                            (unsigned long long)s->id);
        linked += slot_extra(st, s)->retry_cause != RETRY_NONE;
        unsorted += slot_is_unsorted(st, s);
        sorted += cause != NULL;
    }
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        linked -= q->retrying;
        for (const struct retry_cause *k = q->first_retry_cause; k; k = k->next_of_queue)
            sorted -= k->is_stale ? 0 : k->count;
    }
    return (linked == 0 && sorted == 0 && unsorted == st->retries.unsorted) ||
           complain(c, "retrying messages are counted wrong");
}

static bool verify_jobs(const struct engine *e, const struct recount *r,
                        const struct complaint *c) {
    uint32_t active = 0;
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        const struct job_counts *n = &j->image.counts;
        if (!job_counts_hold(n) || r->job_delayed[i] != j->delayed)
            return complain(c, "the counts of job %u do not add up", j->number);
        if (r->job_open[i] != n->open)
            return complain(c, "job %u counts %llu open letters of %llu", j->number,
                            (unsigned long long)n->open, (unsigned long long)r->job_open[i]);
        if (!job_has_ended(j) && r->remaining[i] != n->remaining)
            return complain(c, "job %u counts %llu remaining letters of %llu", j->number,
                            (unsigned long long)n->remaining, (unsigned long long)r->remaining[i]);
        active += !job_has_ended(j);
    }
    return active == e->st.jobs_active || complain(c, "active jobs are counted wrong");
}

bool verify_letters(const struct engine *e, const struct complaint *c) {
    size_t groups = e->st.group_count + 1, jobs = e->st.job_count + 1;
    uint64_t *memory = mem_alloc((3 * groups + 3 * jobs) * sizeof *memory);
    struct recount r = {.count = memory,
                        .open = memory + groups,
                        .discarded = memory + 2 * groups,
                        .remaining = memory + 3 * groups,
                        .job_open = memory + 3 * groups + jobs,
                        .job_delayed = memory + 3 * groups + 2 * jobs};
    bool holds = count_all(e, &r, c) && verify_groups(e, &r, c) && verify_moved(e, c) &&
                 verify_retries(e, c) && verify_jobs(e, &r, c);
    free(memory);
    return holds;
}

uint64_t triage_live_bytes(const struct engine *e) {
    uint64_t bytes = 0;
    for (uint32_t i = 1; i <= e->st.group_count; i++)
        if (e->st.groups[i])
            bytes += e->st.groups[i]->image_bytes;
    for (uint32_t i = 0; i < e->st.job_count; i++)
        bytes += e->st.jobs[i]->image_bytes;
    for (uint64_t i = 0; i < e->st.audit.count; i++) {
        const struct audit_place *p = audit_at(&e->st, e->st.audit.first + i);
        bytes += p ? p->bytes : 0;
    }
    return bytes;
}

uint64_t job_timers(const struct engine *e) {
    uint64_t n = 0;
    for (uint32_t i = 0; i < e->st.job_count; i++)
        n += e->st.jobs[i]->timer != 0;
    return n;
}
