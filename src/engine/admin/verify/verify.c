/* Slow looks at the whole state, for tests and tools. */
#include "engine/admin/verify/verify.h"

#include "base/mem.h"
#include "engine/admin/verify/verify_letters.h"
#include "engine/admin/verify/verify_lines.h"
#include "engine/admin/verify/verify_topology.h"
#include "engine/queues.h"
#include "engine/store/context.h"
#include "engine/upkeep.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* -- the checksum ---------------------------------------------------------------------------- */

static uint64_t sum_message(const struct engine *e, const struct slot *s, uint64_t sum) {
    struct record_state r = {
        .id = s->id, .queue = queue_at(&e->st, s->queue)->number, .image = slot_image(&e->st, s)};
    uint8_t meta[RECORD_META_MAX];
    sum = hash64(span_of(meta, record_state_put(meta, &r)), sum);
    const struct key_hold *hold = key_hold_of(&e->st, s);
    if (hold)
        sum = hash64(span_of(hold, offsetof(struct key_hold, slot)), sum);
    if (s->is_shared)
        sum += slot_shared_payload(&e->st, s)->number;
    int64_t more[2] = {idempotency_until(slot_extra(&e->st, s)), (int64_t)s->payload_bytes};
    return hash64(span_of(more, sizeof more), sum);
}

/* Sums of messages are added up, so that the order of walking does not count. */
static uint64_t sum_messages(const struct engine *e, const struct queue *q) {
    uint64_t sum = 0;
    for (enum set set = 0; set < SET_COUNT; set++)
        for (uint32_t i = set_first(&e->st, q, set); i;) {
            const struct slot *s = slot_at(&e->st, i);
            sum += sum_message(e, s, 1);
            i = set_after(&e->st, q, set, slot_line(s), slot_arrival(&e->st, s));
        }
    return sum;
}

static uint64_t sum_key_states(const struct queue *q) {
    uint64_t sum = 0;
    for (const struct key_entry *k = NULL; (k = key_entry_next(q, k));)
        if (k->position)
            sum += hash64(span_of(&k->updated_at, sizeof k->updated_at),
                          k->link.hash + k->record_bytes);
    return sum;
}

static uint64_t sum_spans(const struct span *spans, size_t n, uint64_t sum) {
    for (size_t i = 0; i < n; i++)
        sum = hash64(spans[i], sum);
    return sum;
}

uint64_t sum_record(record_fields *fields, struct any_record *r, uint64_t sum) {
    struct encoded_record encoded;
    record_encode(fields, r, &encoded);
    sum = hash64(span_of(encoded.meta, encoded.meta_bytes), sum);
    return sum_spans(encoded.data, encoded.data_count, sum);
}

/* Groups lie in any order: their sums are added up. */
static uint64_t sum_groups(const struct engine *e) {
    uint64_t sum = 0;
    for (uint32_t i = 1; i <= e->st.group_count; i++) {
        const struct group *g = e->st.groups[i];
        if (!g)
            continue;
        uint64_t one = sum_record(group_fields, &(struct any_record){.group = g->image}, g->number);
        uint64_t counts[3] = {g->count, g->open, g->discarded};
        sum += hash64(span_of(counts, sizeof counts), one);
    }
    return sum;
}

static uint64_t sum_jobs(const struct engine *e) {
    uint64_t sum = 3;
    for (uint32_t i = 0; i < e->st.job_count; i++) {
        const struct job *j = e->st.jobs[i];
        sum = sum_record(job_fields, &(struct any_record){.job = j->image}, sum + j->number);
    }
    return sum;
}

static uint64_t sum_uids(const struct uid_index *x) {
    uint64_t sum = 0; /* in any order */
    for (uint32_t i = 1; i <= x->count; i++)
        if (x->entries[i].id != 0)
            sum +=
                hash64(span_of(&x->entries[i].address, sizeof(struct hash128)), x->entries[i].id);
    return sum;
}

uint64_t engine_checksum(const struct engine *e) {
    uint64_t sum =
        sum_record(engine_fields, &(struct any_record){.engine = engine_image(&e->st)}, 0);
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        sum = sum_record(queue_fields, &(struct any_record){.queue = queue_image(q)}, sum);
        uint64_t messages = sum_messages(e, q) + sum_key_states(q);
        sum = hash64(span_of(&messages, sizeof messages), sum);
    }
    for (size_t i = 0; i < e->st.tokens.count; i++)
        sum = sum_record(token_fields, &(struct any_record){.token = e->st.tokens.items[i].token},
                         sum);
    for (size_t i = 0; i < e->st.ended_sessions.count; i++)
        sum = sum_record(token_fields,
                         &(struct any_record){.token = e->st.ended_sessions.items[i].token}, sum);
    for (size_t i = 0; i < e->st.sources.count; i++) {
        const struct record_source *r = &e->st.sources.items[i].image;
        sum = sum_spans((struct span[]){r->source, r->name, r->value}, 3, sum + r->kind);
    }
    uint64_t reports = 0; /* in any order */
    for (uint32_t i = 1; i <= e->st.reports.used; i++)
        if (e->st.reports.items[i].texts)
            reports += sum_record(report_fields,
                                  &(struct any_record){.report = e->st.reports.items[i].image}, 0);
    sum += reports + sum_uids(&e->st.uids);
    uint64_t more[5] = {sum_groups(e), sum_jobs(e), e->st.audit.first, e->st.audit.count,
                        sum_topology(e)};
    return hash64(span_of(more, sizeof more), sum);
}

/* -- the recount ----------------------------------------------------------------------------- */

struct recount {
    uint64_t count[STATE_COUNT];
    uint64_t bytes[STATE_COUNT];
    uint64_t ready, ready_bytes, live_bytes, succeeded_bytes, messages, timers, crowded;
    uint64_t finished_payload_bytes, ready_resent, ready_retries, delayed;
    uint32_t first_due_second; /* of the messages that are not waiting for it; 0 = none */
};

static void take_earlier(uint32_t *first_second, int64_t due_at) {
    if (due_at != 0 && (*first_second == 0 || due_second_of(due_at) < *first_second))
        *first_second = due_second_of(due_at);
}

static bool verify_set(const struct engine *e, const struct queue *q, enum set set,
                       struct recount *r, const struct complaint *c) {
    for (uint32_t i = set_first(&e->st, q, set); i;) {
        const struct slot *s = slot_at(&e->st, i);
        const struct extra *x = slot_extra(&e->st, s);
        if (slot_set(s) != set || queue_at(&e->st, s->queue) != q)
            return complain(c, "message %llu is in the wrong set", (unsigned long long)s->id);
        if (slot_find(&e->st, s->id) != i)
            return complain(c, "message %llu is not in the index", (unsigned long long)s->id);
        if (s->state == STATE_PROCESSING && x->next_at && !x->timer)
            return complain(c, "message %llu has a lease without an end",
                            (unsigned long long)s->id);
        if (s->state == STATE_DEAD && !x->next != !x->timer)
            return complain(c, "the lease of dead letter %llu does not match its timer",
                            (unsigned long long)s->id);
        r->count[s->state]++;
        r->ready += set == SET_READY;
        r->ready_bytes += set == SET_READY ? s->payload_bytes : 0;
        r->ready_resent += set == SET_READY && s->is_resent;
        r->ready_retries += set == SET_READY && slot_is_retry(s);
        r->delayed += slot_is_delayed(&e->st, s);
        r->bytes[s->state] += s->payload_bytes;
        size_t bytes = slot_record_bytes(s) + x->history_bytes;
        r->live_bytes += bytes;
        r->succeeded_bytes += slot_is_succeeded(s) ? bytes : 0;
        r->messages++;
        if (set != SET_WAITING || x->has_due_node)
            take_earlier(&r->first_due_second, slot_due_at(&e->st, s));
        r->timers += x->timer != 0;
        r->crowded += s->crowd != CROWD_NONE;
        i = set_after(&e->st, q, set, slot_line(s), slot_arrival(&e->st, s));
    }
    return true;
}

static bool verify_queue(const struct engine *e, const struct queue *q, struct recount *all,
                         const struct complaint *c) {
    struct recount r = {0};
    for (enum set set = 0; set < SET_COUNT; set++)
        if (!verify_set(e, q, set, &r, c))
            return false;
    for (int state = 0; state < STATE_COUNT; state++)
        if (r.count[state] != q->count[state])
            return complain(c, "queue %.*s: %s is counted %llu and is %llu", (int)q->name_bytes,
                            q->name, state_name((enum state)state),
                            (unsigned long long)q->count[state],
                            (unsigned long long)r.count[state]);
    if (r.ready != q->ready || r.ready_resent != q->ready_resent || r.delayed != q->delayed ||
        r.ready_retries != q->ready_retries || r.ready_bytes != q->ready_bytes ||
        memcmp(r.bytes, q->bytes, sizeof r.bytes) != 0)
        return complain(c, "queue %.*s: ready or bytes are counted wrong", (int)q->name_bytes,
                        q->name);
    const struct oldest_due oldest = queue_oldest_due(&e->st, q);
    uint32_t indexed = 0;
    for (int stage = 0; stage < DUE_STAGES; stage++)
        take_earlier(&indexed, oldest.at[stage]);
    if (indexed != 0 && (r.first_due_second == 0 || indexed < r.first_due_second))
        return complain(c, "queue %.*s: no message has its oldest due time", (int)q->name_bytes,
                        q->name);
    struct queue_view v = {.ledger = q->ledger};
    memcpy(v.count, q->count, sizeof v.count);
    if (!queue_view_holds(&v))
        return complain(c, "queue %.*s: the equation of conservation does not hold",
                        (int)q->name_bytes, q->name);
    all->live_bytes += r.live_bytes + q->image_bytes;
    for (const struct key_entry *k = NULL; (k = key_entry_next(q, k));)
        all->live_bytes += k->record_bytes;
    all->succeeded_bytes += r.succeeded_bytes;
    all->messages += r.messages;
    all->timers += r.timers + (q->timer != 0);
    all->crowded += r.crowded;
    return true;
}

/* Each queue that has a name stands behind the one before it. */
static bool verify_names(const struct engine *e, const struct complaint *c) {
    uint64_t named = 0, n = 0;
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        named += !q->dropping;
        struct queue_place p = queue_place_of(q, true);
        p.number--;
        if (!q->dropping && p.target.n > 0 && queue_behind(&e->st, &p) != q)
            return complain(c, "queue %.*s is not among the sources of its target",
                            (int)q->name_bytes, q->name);
    }
    struct queue_place p = {0};
    for (const struct queue *q; (q = queue_behind(&e->st, &p)) != NULL; n++)
        p = queue_place_of(q, false);
    return n == named || complain(c, "%llu of %llu queues are in the order of names",
                                  (unsigned long long)n, (unsigned long long)named);
}

static bool verify_payloads(const struct engine *e, struct recount *all,
                            const struct complaint *c) {
    const struct payload_table *t = &e->st.payloads;
    struct shared_payload *counts = mem_alloc((t->count + 1) * sizeof *counts);
    for (uint32_t i = 1; i <= e->st.slot_count; i++) {
        const struct slot *s = slot_at(&e->st, i);
        struct shared_payload *n = &counts[s->is_shared ? t->by_slot[i] : 0];
        n->references++;
        n->succeeded += slot_is_succeeded(s);
        n->discarded += s->state == STATE_DISCARDED || s->is_kept_copy;
    }
    uint64_t oldest = e->log ? log_end(e->log) - log_bytes(e->log) : 0;
    uint32_t referenced = 0;
    bool holds = true;
    for (uint32_t i = 1; i <= t->count; i++) {
        const struct shared_payload *p = &t->items[i], *n = &counts[i];
        holds &= p->references == n->references && p->succeeded == n->succeeded &&
                 p->discarded == n->discarded;
        if (n->references == 0)
            continue;
        holds &= p->position > oldest;
        referenced++;
        all->live_bytes += p->record_bytes;
        all->succeeded_bytes += n->succeeded == n->references ? p->record_bytes : 0;
        all->finished_payload_bytes +=
            n->succeeded + n->discarded == n->references ? p->record_bytes : 0;
    }
    free(counts);
    return (holds && referenced == t->referenced) ||
           complain(c, "a shared payload is missing, or its references are counted wrong");
}

static bool verify_footprint(const struct engine *e, const struct recount *all,
                             const struct complaint *c) {
    struct footprint sum = {.finished_bytes = all->finished_payload_bytes};
    for (uint32_t i = 1; i <= e->st.slot_count; i++)
        if (slot_at(&e->st, i)->id)
            footprint_add(&sum, &e->st, slot_at(&e->st, i));
    for (uint32_t i = 1; i <= e->st.payloads.count; i++) {
        const struct shared_payload *p = &e->st.payloads.items[i];
        if (p->succeeded + p->discarded < p->references)
            log_pins_count(&sum.pins, p->position, p->record_bytes, 1);
    }
    return memcmp(&sum, &e->st.footprint, sizeof sum) == 0 ||
           complain(c, "the space reserved for messages is counted wrong");
}

bool engine_verify(const struct engine *e, char *text, size_t text_bytes) {
    struct complaint c = {text, text_bytes};
    struct recount all = {.live_bytes = e->st.engine_bytes};
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer)
        if (!verify_queue(e, queue_at(&e->st, i), &all, &c))
            return false;
    if (!verify_names(e, &c) || !verify_letters(e, &c) || !verify_lines(e, &c))
        return false;
    if (!verify_topology(e, &c) || !verify_payloads(e, &all, &c) || !verify_footprint(e, &all, &c))
        return false;
    all.live_bytes += triage_live_bytes(e) + topology_live_bytes(e);
    for (uint32_t i = 1; i <= e->st.reports.used; i++)
        all.live_bytes += e->st.reports.items[i].record_bytes;
    for (size_t i = 0; i < e->st.tokens.count; i++)
        all.live_bytes += e->st.tokens.items[i].record_bytes;
    for (size_t i = 0; i < e->st.ended_sessions.count; i++)
        all.live_bytes += e->st.ended_sessions.items[i].record_bytes;
    for (size_t i = 0; i < e->st.sources.count; i++)
        all.live_bytes += e->st.sources.items[i].record_bytes;
    all.timers += job_timers(e);
    for (uint32_t i = 1; i <= e->st.crowd_count; i++)
        all.crowded -= e->st.crowds[i].count;
    if (all.crowded != 0)
        return complain(&c, "the messages of keys in fair queues are counted wrong");
    if (all.messages != e->st.messages)
        return complain(&c, "there are %llu messages, and %llu in queues",
                        (unsigned long long)e->st.messages, (unsigned long long)all.messages);
    if (all.live_bytes != e->st.live_bytes)
        return complain(&c, "live bytes are counted %llu and are %llu",
                        (unsigned long long)e->st.live_bytes, (unsigned long long)all.live_bytes);
    if (all.succeeded_bytes != e->st.succeeded_bytes)
        return complain(&c, "bytes of succeeded messages are counted %llu and are %llu",
                        (unsigned long long)e->st.succeeded_bytes,
                        (unsigned long long)all.succeeded_bytes);
    if (all.timers != e->st.timers.count)
        return complain(&c, "there are %u timers for %llu times", e->st.timers.count,
                        (unsigned long long)all.timers);
    return true;
}
