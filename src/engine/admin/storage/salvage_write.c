/* Writes the replayed state to a new log, as compaction would, and repairs it on the way. */
#include "base/mem.h"
#include "engine/admin/storage/salvage_replay.h"
#include "engine/admin/topology/vhosts.h"
#include "engine/salvage.h"
#include "engine/store/append.h"
#include "engine/store/lineage.h"
#include "engine/store/read.h"
#include "engine/store/record_types.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define FLUSH_BYTES ((size_t)4 * 1024 * 1024)

/* `queue` is a number, 0 for none. */
static void report(const struct salvage *v, const struct engine *to, enum salvage_finding kind,
                   uint64_t queue, uint64_t number) {
    const struct queue *q = queue_by_number(&to->st, queue);
    v->io.report(v->io.ctx, kind, q ? span_of(q->name, q->name_bytes) : (struct span){0}, number);
}

static void end_frame(struct salvage *v, struct engine *to) {
    log_frame_end(to->log);
    if (!v->has_failed && log_unsynced_bytes(to->log) >= FLUSH_BYTES)
        v->has_failed = !v->io.flush(v->io.ctx);
}

static void copy_record(struct salvage *v, struct engine *to, uint64_t position) {
    struct log_record r;
    if (!salvage_read(v, position, &r))
        return;
    log_frame_begin(to->log, r.bytes);
    r.position = log_record_append(to->log, r.type, r.meta, &r.data, 1);
    v->has_failed = apply_record(&to->st, &r) != OK;
    end_frame(v, to);
}

struct copy_context {
    struct salvage *salvage;
    struct engine *to;
};

static void copy_image(void *ctx, struct any_record *image) {
    const struct copy_context *c = ctx;
    if (image->position)
        copy_record(c->salvage, c->to, image->position);
}

/* Its stored record lacks the later outcomes of its runs. */
static void write_schedule(void *ctx, struct any_record *image) {
    const struct copy_context *c = ctx;
    image->type = RECORD_SCHEDULE;
    log_frame_begin(c->to->log, record_bytes(image));
    append_record(c->to, image);
    end_frame(c->salvage, c->to);
}

static void copy_unrepaired_types(struct salvage *v, struct engine *to) {
    struct copy_context context = {v, to};
    for (unsigned type = 0; type < RECORD_TYPE_END; type++)
        if (record_kind(type) && !record_kind(type)->is_repaired)
            record_visit_images(&v->st, type, &(struct image_visitor){copy_image, &context});
}

/* Without the record that raised a counter, the record that lowers it makes it wrap around. */
static uint64_t at_least(uint64_t counter, uint64_t min) {
    return counter < min || counter > INT64_MAX ? min : counter;
}

/* -- queues and topology --------------------------------------------------------------------- */

static bool is_name_reused(const struct engine_state *st, const struct queue *q) {
    struct span name = span_of(q->name, q->name_bytes);
    uint32_t i = hash_index_first(&st->queues_by_name, hash64(name, st->hash_seed));
    for (; i; i = queue_at(st, i)->next_by_name) {
        const struct queue *other = queue_at(st, i);
        if (other->number > q->number && span_equal(span_of(other->name, other->name_bytes), name))
            return true;
    }
    return false;
}

/* Restores the conservation equation. Returns the number of messages without a known outcome. */
static uint64_t balance(const struct queue *q, struct ledger *l) {
    l->discarded = at_least(l->discarded, q->count[STATE_DISCARDED]);
    uint64_t in = l->accepted + l->moved_in;
    uint64_t out = queue_undead(q) + queue_dead(q) + l->succeeded + l->discarded + l->moved_out;
    uint64_t unaccounted = in > out ? in - out : 0;
    l->discarded += unaccounted;
    l->accepted += out + unaccounted - in;
    return unaccounted;
}

static void write_queue(struct salvage *v, struct engine *to, const struct queue *q, int64_t now) {
    struct record_queue r = queue_image(q);
    /* The messages of a deleted queue may have been moved elsewhere by a lost record. */
    bool is_revived = q->dropping && v->last_gap != 0 && queue_undead(q) + queue_dead(q) > 0;
    bool is_renamed = q->name == NULL || is_revived || (!q->dropping && is_name_reused(&v->st, q));
    char name[64];
    if (is_renamed) {
        snprintf(name, sizeof name, "salvaged-%" PRIu64, q->number);
        if (queue_by_name(&v->st, span_str(name)))
            snprintf(name, sizeof name, "salvaged-%" PRIu64 "-%" PRId64, q->number, now);
        r.name = span_str(name);
        r.created_at = now;
        r.dropping = false;
        r.deleted_at = 0;
    }
    uint64_t unaccounted = balance(q, &r.ledger);
    log_frame_begin(to->log, queue_bytes(&r));
    append_queue(to, &r);
    end_frame(v, to);
    if (is_renamed)
        report(v, to, q->name ? SALVAGE_QUEUE_RENAMED : SALVAGE_QUEUE_LOST, q->number, q->number);
    if (unaccounted > 0)
        report(v, to, SALVAGE_UNACCOUNTED, q->number, unaccounted);
    for (const struct key_entry *k = NULL; (k = key_entry_next(q, k));)
        copy_record(v, to, k->position);
}

/* Of two exchanges with one name, the older one was deleted by a lost record. */
static bool is_exchange_replaced(const struct engine_state *st, const struct exchange *x) {
    uint32_t i =
        hash_index_first(&st->topology.exchanges_by_name, hash64(x->image.name, st->hash_seed));
    for (; i; i = exchange_at(st, i)->next_by_name)
        if (exchange_at(st, i)->number > x->number &&
            span_equal(exchange_at(st, i)->image.name, x->image.name))
            return true;
    return false;
}

static void write_bindings(struct salvage *v, struct engine *to, const struct exchange *x) {
    for (uint32_t i = x->first; i; i = binding_at(&v->st, i)->next) {
        const struct record_binding r = binding_image(&v->st, binding_at(&v->st, i));
        const struct queue *q = r.to_exchange ? NULL : queue_by_number(&to->st, r.destination);
        bool has_destination =
            q ? !q->dropping && !q->deleted_at : exchange_by_number(&to->st, r.destination) != NULL;
        if (has_destination && binding_find(&to->st, &r) == NULL)
            copy_record(v, to, binding_at(&v->st, i)->position);
    }
}

static void write_topology(struct salvage *v, struct engine *to) {
    const struct topology *t = &v->st.topology;
    /* A key is kept only if no gap can have held its message: a retry must be able to replace a lost one. */
    for (uint32_t i = 0; v->last_gap == 0 && i < t->keys.by_hash.count; i++)
        copy_record(v, to, topic_key_at(&t->keys, i)->position);
    for (uint32_t i = t->pattern_count; i-- > 0;) { /* the newest of each name */
        const struct pattern *p = t->patterns[i];
        if (pattern_by_name(&to->st, p->image.policy.vhost, p->image.policy.name) == NULL)
            copy_record(v, to, p->position);
    }
    for (uint32_t i = 1; i <= t->exchange_count; i++) {
        const struct exchange *x = t->exchanges[i];
        if (x && x->position == 0)
            report(v, to, SALVAGE_EXCHANGE_LOST, 0, x->number);
        else if (x && !is_exchange_replaced(&v->st, x))
            copy_record(v, to, x->position);
    }
    for (uint32_t i = 1; i <= t->exchange_count; i++)
        if (t->exchanges[i] && exchange_by_number(&to->st, t->exchanges[i]->number))
            write_bindings(v, to, t->exchanges[i]);
}

/* A vhost exists through its predeclared exchanges. */
static void repair_vhosts(struct engine *to) {
    const struct engine_state *st = &to->st;
    for (uint32_t i = 1; i <= st->topology.exchange_count; i++)
        engine_vhost_repair(to, exchange_at(st, i)->image.name);
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        if (!q->dropping && queue_is_declared(q))
            engine_vhost_repair(to, span_of(q->name, q->name_bytes));
    }
}

/* -- cause groups, jobs, the audit log ------------------------------------------------------- */

static void write_group(struct salvage *v, struct engine *to, const struct group *g) {
    struct record_group r = g->image;
    r.group = g->number;
    r.queue = queue_at(&v->st, g->queue)->number;
    if (g->position == 0) {
        if (group_is_empty(g))
            return;
        r.title = span_str("unknown cause (lost in a salvage)");
        r.key = hash64(r.title, g->number);
        r.reason = REASON_MAX_RETRIES;
        r.total = at_least(r.total, g->count);
        report(v, to, SALVAGE_GROUP_LOST, r.queue, g->number);
    }
    log_frame_begin(to->log, group_bytes(&r));
    append_group(to, &r);
    end_frame(v, to);
}

/* A lost record may have cancelled the job, or advanced its selection. */
static void stop_uncertain_job(const struct salvage *v, const struct engine *to, struct job *j,
                               int64_t now) {
    struct record_job *r = &j->image;
    if (j->position == 0 || j->position > v->last_gap || job_has_ended(j))
        return;
    if (r->selecting) {
        r->state = JOB_CANCELLED;
        r->ended_at = now;
        report(v, to, SALVAGE_JOB_CANCELLED, 0, j->number);
    } else if (r->state == JOB_RUNNING || r->state == JOB_SAMPLING) {
        r->state = JOB_PAUSED;
        report(v, to, SALVAGE_JOB_PAUSED, 0, j->number);
    }
}

/* repair_letter counts the job's letters again. */
static void reset_job_counts(struct job *j) {
    struct job_counts *c = &j->image.counts;
    c->open = 0;
    c->remaining = job_has_ended(j) ? at_least(c->remaining, 0) : 0;
}

static void repair_letter(struct salvage *v, const struct slot *s, struct letter_image *l) {
    if (l->group && record_group_version_index(&group_by_number(&v->st, l->group)->image,
                                               l->version) == VERSION_NONE)
        l->version = VERSION_NONE;
    struct job *j = job_by_number(&v->st, l->job);
    bool is_tracked = j && j->position != 0 && j->image.state != JOB_DONE;
    if (is_tracked && l->job_part == JOB_PART_OPEN)
        j->image.counts.open += slot_represents_fan_out(&v->st, s);
    else if (is_tracked && l->job_part == JOB_PART_REMAINING &&
             slot_is_letter(s, slot_letter(&v->st, s)))
        j->image.counts.remaining += !job_has_ended(j);
    else
        l->job_part = JOB_PART_NONE;
}

static void write_job(struct salvage *v, struct engine *to, const struct job *j) {
    if (j->position == 0) {
        report(v, to, SALVAGE_JOB_LOST, 0, j->number);
        return;
    }
    struct record_job r = j->image;
    struct job_counts *c = &r.counts;
    c->selected =
        c->succeeded + c->died_again + c->open + c->discarded + job_skipped(c) + c->remaining;
    log_frame_begin(to->log, job_bytes(&r));
    append_job(to, &r);
    end_frame(v, to);
}

/* Audit entries are numbered without gaps, so each lost one gets a placeholder. */
static void write_audit(struct salvage *v, struct engine *to, int64_t now) {
    const struct audit_entry placeholder = {.at = now,
                                            .action = AUDIT_SALVAGE,
                                            .actor = span_str("nixie"),
                                            .result = span_str("the original entry was lost")};
    while (!v->has_failed && to->st.next_audit < v->st.next_audit) {
        const struct audit_place *entry = audit_at(&v->st, to->st.next_audit);
        if (entry) {
            copy_record(v, to, entry->position);
            continue;
        }
        report(v, to, SALVAGE_AUDIT_LOST, 0, to->st.next_audit);
        log_frame_begin(to->log, audit_bytes(&placeholder));
        append_audit(to, &placeholder);
        end_frame(v, to);
    }
}

/* -- messages -------------------------------------------------------------------------------- */

static bool read_old_event(struct salvage *v, uint64_t position, struct record_event *ret) {
    struct log_record r;
    v->has_failed = !salvage_read(v, position, &r) || event_of_record(&r, ret, &r.bytes) != OK;
    return !v->has_failed;
}

static void write_history(struct salvage *v, struct engine *to, const struct slot *s) {
    const struct extra *x = slot_extra(&v->st, s);
    struct record_history r = {.id = s->id};
    struct buf chain; /* positions, newest first */
    buf_init(&chain, SIZE_MAX);
    for (uint64_t at = x->history; at && read_old_event(v, at, &r.event);
         at = salvage_previous_event(v, at, r.event.previous))
        buf_add(&chain, &at, sizeof at);
    const uint64_t *positions = (const void *)chain.p;
    uint64_t previous = 0;
    for (size_t i = chain.n / sizeof *positions;
         i-- > 0 && read_old_event(v, positions[i], &r.event);) {
        r.is_error = positions[i] == x->error;
        r.event.previous = previous;
        log_frame_begin(to->log, state_bytes(&(struct record_state){.event = r.event}));
        append_history(to, &r, &previous);
        end_frame(v, to);
    }
    buf_release(&chain);
}

static void write_message(struct salvage *v, struct engine *to, const struct slot *s) {
    const struct shared_payload *p = slot_shared_payload(&v->st, s);
    if (p && !payload_by_number(&to->st.payloads, p->number))
        copy_record(v, to, p->position);
    struct record_message m;
    if (!salvage_read_message(v, s, &m))
        return;
    m.how = MESSAGE_CARRIED;
    m.queue = queue_at(&v->st, s->queue)->number;
    m.image = slot_image(&v->st, s);
    m.idempotency_until = idempotency_until(slot_extra(&v->st, s));
    repair_letter(v, s, &m.image.letter);
    log_frame_begin(to->log, message_bytes(&m));
    append_message(to, &m);
    end_frame(v, to);
    write_history(v, to, s);
}

struct message_key {
    uint64_t queue, id;
};

static int compare_keys(const void *a, const void *b) {
    const struct message_key *x = a, *y = b;
    return x->queue != y->queue ? (x->queue > y->queue ? 1 : -1)
                                : (x->id > y->id) - (x->id < y->id);
}

/* Reports the messages in one of two states whose newest record precedes a gap. */
static void report_uncertain(const struct salvage *v, const struct engine *to,
                             const struct message_key *keys, enum salvage_finding kind,
                             enum state a, enum state b) {
    for (size_t i = 0; i < v->st.messages; i++) {
        const struct slot *s = slot_at(&v->st, slot_find(&v->st, keys[i].id));
        if ((s->state == a || s->state == b) && slot_position(s) < v->last_gap &&
            slot_extra(&v->st, s)->history < v->last_gap)
            report(v, to, kind, keys[i].queue, keys[i].id);
    }
}

static void write_messages(struct salvage *v, struct engine *to) {
    struct message_key *keys = mem_alloc((v->st.messages + 1) * sizeof *keys);
    size_t n = 0;
    for (uint32_t i = 1; i <= v->st.slot_count; i++) {
        const struct slot *s = slot_at(&v->st, i);
        if (s->id)
            keys[n++] = (struct message_key){queue_at(&v->st, s->queue)->number, s->id};
    }
    qsort(keys, n, sizeof *keys, compare_keys);
    for (size_t i = 0; i < n; i++)
        write_message(v, to, slot_at(&v->st, slot_find(&v->st, keys[i].id)));
    report_uncertain(v, to, keys, SALVAGE_REDELIVERED, STATE_PENDING, STATE_PROCESSING);
    report_uncertain(v, to, keys, SALVAGE_OUTDATED, STATE_DEAD, STATE_DISCARDED);
    free(keys);
}

static void report_missing(const struct salvage *v, const struct engine *to) {
    struct message_key *keys = mem_alloc(((size_t)v->missing.count + 1) * sizeof *keys);
    size_t n = 0;
    for (uint32_t i = 0; i < v->missing.bucket_count; i++)
        for (const struct hash_link *link = v->missing.buckets[i]; link; link = link->next) {
            const struct missing_message *m = (const struct missing_message *)link;
            keys[n++] = (struct message_key){m->queue, m->id};
        }
    qsort(keys, n, sizeof *keys, compare_keys);
    for (size_t i = 0; i < n; i++)
        report(v, to, SALVAGE_LOST, keys[i].queue, keys[i].id);
    free(keys);
}

/* Drops the tokens that a lost record may have revoked. */
static void write_tokens(struct salvage *v, struct engine *to) {
    const struct token_table *tokens = &v->st.tokens;
    for (size_t i = 0; i < tokens->count; i++)
        if (tokens->items[i].position > v->last_gap)
            copy_record(v, to, tokens->items[i].position);
    for (size_t i = 0; i < v->st.ended_sessions.count; i++)
        copy_record(v, to, v->st.ended_sessions.items[i].position);
    if (to->st.tokens.count < tokens->count)
        report(v, to, SALVAGE_TOKENS_REVOKED, 0, tokens->count - to->st.tokens.count);
}

bool salvage_write(struct salvage *v, struct engine *to, int64_t now) {
    struct engine_state *st = &v->st;
    salvage_drop_incomplete(v);
    struct record_engine counters = engine_image(st);
    counters.next_audit = st->next_audit > LIMIT_AUDIT ? st->next_audit - LIMIT_AUDIT : 1;
    if (counters.next_audit < counters.audit_floor)
        counters.next_audit = counters.audit_floor;
    to->st.identity.clock = st->identity.clock;
    to->st.identity.upload = st->identity.upload;
    emit_engine_image(to, &counters);
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer)
        write_queue(v, to, queue_at(st, i), now);
    copy_unrepaired_types(v, to);
    record_visit_images(st, RECORD_SCHEDULE,
                        &(struct image_visitor){write_schedule, &(struct copy_context){v, to}});
    report_missing(v, to);
    write_topology(v, to);
    repair_vhosts(to);
    for (uint32_t i = 1; i <= st->group_count; i++)
        if (st->groups[i])
            write_group(v, to, st->groups[i]);
    for (uint32_t i = 0; i < st->job_count; i++) {
        stop_uncertain_job(v, to, st->jobs[i], now);
        reset_job_counts(st->jobs[i]);
    }
    write_messages(v, to);
    for (uint32_t i = 0; i < st->job_count; i++)
        write_job(v, to, st->jobs[i]);
    write_tokens(v, to);
    write_audit(v, to, now);
    return !v->has_failed;
}
