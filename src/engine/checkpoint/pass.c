#include "engine/checkpoint/pass.h"
#include "engine/checkpoint/message_row.h"

#include "base/mem.h"
#include "log/checkpoint_file.h"

#include <stdlib.h>

#define BYTES_PER_OBJECT 64 /* a larger object counts as several in the budget */

static void put(struct checkpoint_pass *p, enum block_kind kind, const struct row *row) {
    size_t before = p->out->n;
    row_put(p->out, kind, &p->previous, row);
    p->budget -= (int64_t)((p->out->n - before) / BYTES_PER_OBJECT);
}

/* C2. Position 0 is an object that recovery knows only by reference. */
static bool is_needed(const struct checkpoint_pass *p, uint64_t position) {
    return position > 0 && position < p->begin;
}

/* -- objects that are saved as records ------------------------------------------------------- */

/* The after-image of an object, and the place of its last record in the log. */
struct image {
    enum record_type type;
    uint64_t position;
    size_t bytes;
    size_t meta_bytes, span_count;
};

struct image_parts {
    uint8_t meta[RECORD_META_MAX];
    struct span spans[JOB_SPANS + QUEUE_SPANS];
};

static void put_image(struct checkpoint_pass *p, struct image image, struct image_parts *parts) {
    char *data = spans_keep(parts->spans, image.span_count);
    put(p, BLOCK_RECORD,
        &(struct row){{image.type, image.position, image.bytes},
                      {span_of(parts->meta, image.meta_bytes),
                       span_of(data, spans_bytes(parts->spans, image.span_count))}});
    free(data);
}

static void save_image(struct checkpoint_pass *p, struct image image, struct image_parts *parts) {
    if (is_needed(p, image.position))
        put_image(p, image, parts);
}

static void save_engine(struct checkpoint_pass *p) {
    const struct engine_state *st = p->st;
    const struct record_engine r = engine_image(st);
    struct image_parts parts;
    uint8_t identity[LOG_IDENTITY_BYTES];
    log_identity_put(identity, &st->identity);
    parts.spans[0] = span_of(identity, sizeof identity);
    save_image(p,
               (struct image){RECORD_ENGINE, st->engine_position, st->engine_bytes,
                              record_engine_put(parts.meta, &r), st->is_identity_stored},
               &parts);
}

static void save_tokens(struct checkpoint_pass *p, const struct token_table *table) {
    struct image_parts parts;
    for (const struct stored_token *t = table->items;
         table->count && t < table->items + table->count; t++)
        save_image(p,
                   (struct image){RECORD_TOKEN, t->position, t->record_bytes,
                                  record_token_put(parts.meta, &t->token), 0},
                   &parts);
}

/* Entries of these tables move (C3), and the tables are small. */
static bool save_settings(struct checkpoint_pass *p) {
    const struct engine_state *st = p->st;
    struct image_parts parts;
    save_engine(p);
    save_tokens(p, &st->tokens);
    save_tokens(p, &st->ended_sessions);
    for (uint32_t i = 0; i < st->topology.pattern_count; i++) {
        const struct pattern *x = st->topology.patterns[i];
        record_pattern_spans(&x->image, parts.spans);
        save_image(p,
                   (struct image){RECORD_PATTERN, x->position, x->image_bytes,
                                  record_pattern_put(parts.meta, &x->image), PATTERN_SPANS},
                   &parts);
    }
    for (size_t i = 0; i < st->sources.count; i++) {
        const struct source_entry *x = &st->sources.items[i];
        parts.spans[0] = x->image.name;
        parts.spans[1] = x->image.value;
        save_image(p,
                   (struct image){RECORD_SOURCE, x->position, x->record_bytes,
                                  record_source_put(parts.meta, &x->image), 2},
                   &parts);
    }
    return true;
}

static bool save_queue(struct checkpoint_pass *p) {
    const struct queue *q = queue_at(p->st, (uint32_t)p->index);
    if (!q)
        return true;
    const struct record_queue r = queue_image(q);
    struct image_parts parts;
    record_queue_spans(&r, parts.spans);
    save_image(p,
               (struct image){RECORD_QUEUE, q->position, q->image_bytes,
                              record_queue_put(parts.meta, &r), QUEUE_SPANS},
               &parts);
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++) {
        const struct parked_key *k = &q->hand->keys[i];
        record_parked_key_spans(&k->image, parts.spans);
        save_image(p,
                   (struct image){RECORD_PARKED_KEY, k->position, k->image_bytes,
                                  record_parked_key_put(parts.meta, &k->image), PARKED_KEY_SPANS},
                   &parts);
    }
    return true;
}

static bool save_exchange(struct checkpoint_pass *p) {
    const struct exchange *x = exchange_at(p->st, (uint32_t)p->index);
    if (!x)
        return true;
    struct image_parts parts;
    record_exchange_spans(&x->image, parts.spans);
    save_image(p,
               (struct image){RECORD_EXCHANGE, x->position, x->image_bytes,
                              record_exchange_put(parts.meta, &x->image), EXCHANGE_SPANS},
               &parts);
    return true;
}

static bool save_binding(struct checkpoint_pass *p) {
    const struct binding *b = binding_at(p->st, (uint32_t)p->index);
    if (!b)
        return true;
    const struct record_binding r = binding_image(p->st, b);
    struct image_parts parts;
    record_binding_spans(&r, parts.spans);
    save_image(p,
               (struct image){RECORD_BINDING, b->position, b->image_bytes,
                              record_binding_put(parts.meta, &r), BINDING_SPANS},
               &parts);
    return true;
}

static bool save_group(struct checkpoint_pass *p) {
    const struct group *g = group_at(p->st, (uint32_t)p->index);
    if (!g)
        return true;
    struct image_parts parts;
    save_image(p,
               (struct image){RECORD_GROUP, g->position, g->image_bytes,
                              record_group_put(parts.meta, &g->image),
                              record_group_spans(&g->image, parts.spans)},
               &parts);
    return true;
}

/* The index is the job's number. */
static bool save_job(struct checkpoint_pass *p) {
    const struct job *j = job_by_number(p->st, (uint32_t)p->index);
    if (!j)
        return true;
    struct image_parts parts;
    save_image(p,
               (struct image){RECORD_JOB, j->position, j->image_bytes,
                              record_job_put(parts.meta, &j->image),
                              record_job_spans(&j->image, parts.spans)},
               &parts);
    return true;
}

static bool save_topic_key(struct checkpoint_pass *p) {
    const struct topic_key_table *t = &p->st->topology.keys;
    const struct topic_key *k = &t->items[p->index];
    struct image_parts parts;
    if (topic_key_by_hash(t, k->image.hash) == k)
        save_image(p,
                   (struct image){RECORD_TOPIC_KEY, k->position, topic_key_bytes(),
                                  record_topic_key_put(parts.meta, &k->image), 0},
                   &parts);
    return true;
}

/* As after compaction, no record about an unknown message may follow. */
static bool save_end(struct checkpoint_pass *p) {
    struct image_parts parts;
    put_image(p,
              (struct image){.type = RECORD_CLEANED,
                             .meta_bytes = record_cleaned_put(parts.meta, p->st->cleaned_segment)},
              &parts);
    return true;
}

/* -- indexes into the log -------------------------------------------------------------------- */

static bool save_begin(struct checkpoint_pass *p) {
    put(p, BLOCK_BEGIN, &(struct row){.columns = {p->st->messages, p->st->renumbered.hash_seed}});
    return true;
}

static bool save_destinations(struct checkpoint_pass *p) {
    for (unsigned i = 1; i <= p->st->destinations.count; i++) {
        const struct letter_destination *d = &p->st->destinations.items[i];
        put(p, BLOCK_DESTINATION,
            &(struct row){{d->is_outbound, d->is_incomplete}, {d->topic, d->consumer}});
    }
    return true;
}

/* The index is the entry's number. */
static bool save_audit(struct checkpoint_pass *p) {
    const struct audit_place *a = audit_at(p->st, p->index);
    if (a && is_needed(p, a->position))
        put(p, BLOCK_AUDIT, &(struct row){.columns = {p->index, a->position, a->bytes}});
    return true;
}

static bool save_payload(struct checkpoint_pass *p) {
    const struct shared_payload *x = &p->st->payloads.items[p->index];
    if (is_needed(p, x->position))
        put(p, BLOCK_PAYLOAD, &(struct row){.columns = {x->number, x->position, x->record_bytes}});
    return true;
}

/* One bucket at a time. When the table grows, entries move only to later buckets. */
static bool save_key_states(struct checkpoint_pass *p) {
    const struct queue *q = queue_at(p->st, (uint32_t)p->index);
    if (!q || !q->key_table || p->within.part >= q->key_table->bucket_count)
        return true;
    for (const struct hash_link *l = q->key_table->buckets[p->within.part++]; l; l = l->next) {
        const struct key_entry *k = (const struct key_entry *)l;
        if (is_needed(p, k->position))
            put(p, BLOCK_KEY_STATE,
                &(struct row){.columns = {q->number, l->hash, (uint64_t)k->updated_at, k->position,
                                          k->record_bytes}});
    }
    return false;
}

static bool save_key(struct checkpoint_pass *p) {
    const struct engine_state *st = p->st;
    const struct idempotency *k = &st->keys[p->index];
    if (k->id == 0 || key_find(st, k->hash, INT64_MIN) != k->id)
        return true;
    const struct queue *q = queue_at(st, slot_at(st, slot_find(st, k->id))->queue);
    put(p, BLOCK_KEY,
        &(struct row){.columns = {q->number, k->id, (uint64_t)k->until, k->hash.lo, k->hash.hi}});
    return true;
}

static bool save_renumbered(struct checkpoint_pass *p) {
    const struct renumbered_letter *x = &p->st->renumbered.items[p->index];
    if (x->id && slot_find(p->st, x->id))
        put(p, BLOCK_RENUMBERED, &(struct row){.columns = {x->id, x->hash}});
    return true;
}

/* -- messages -------------------------------------------------------------------------------- */

static void save_message(struct checkpoint_pass *p, uint32_t i) {
    uint8_t bit = (uint8_t)(1U << i % 8);
    if (i > p->slot_count || p->is_saved[i / 8] & bit ||
        !is_needed(p, slot_position(slot_at(p->st, i))))
        return;
    p->is_saved[i / 8] |= bit;
    struct row row;
    message_row_of(p->st, slot_at(p->st, i), &row);
    put(p, BLOCK_MESSAGE, &row);
}

/* Saves the messages of a subtree that follow the cursor, in order. False if the budget ran out. */
static bool save_subtree(struct checkpoint_pass *p, uint32_t i) { // NOLINT(misc-no-recursion)
    struct pass_cursor *at = &p->within;
    for (; i; i = slot_at(p->st, i)->right) {
        const struct slot *s = slot_at(p->st, i);
        unsigned line = at->part == SET_READY ? slot_line(s) : 0;
        uint64_t arrival = slot_arrival(p->st, s);
        if (line < at->line || (line == at->line && arrival <= at->arrival))
            continue;
        if (!save_subtree(p, s->left) || p->budget <= 0)
            return false;
        p->budget--;
        save_message(p, i);
        at->line = line;
        /* Skips later arrivals, which may come faster than the pass proceeds. */
        at->arrival = arrival < p->next_id ? arrival : UINT64_MAX;
    }
    return true;
}

/* In the order of the sets, so that recovery only appends to sets and lines. */
static bool save_sets(struct checkpoint_pass *p) {
    const struct queue *q = queue_at(p->st, (uint32_t)p->index);
    while (q && p->within.part < SET_COUNT) {
        if (!save_subtree(p, q->sets[p->within.part]))
            return false;
        p->within = (struct pass_cursor){.part = p->within.part + 1};
    }
    return true;
}

/* Finds the messages that moved behind the cursor of save_sets. */
static bool save_slots(struct checkpoint_pass *p) {
    for (uint32_t i = (uint32_t)p->index * 8, end = i + 8; i < end; i++)
        if (i > 0)
            save_message(p, i);
    return true;
}

/* -- phases ---------------------------------------------------------------------------------- */

enum table {
    TABLE_NONE,
    TABLE_QUEUES,
    TABLE_EXCHANGES,
    TABLE_BINDINGS,
    TABLE_GROUPS,
    TABLE_JOBS,
    TABLE_TOPIC_KEYS,
    TABLE_AUDIT,
    TABLE_PAYLOADS,
    TABLE_SLOT_BYTES,
    TABLE_KEYS,
    TABLE_RENUMBERED,
};

/* `save` handles the entry at p->index, and returns false if it has to be called again for it. */
static const struct phase {
    enum block_kind kind;
    enum table table;
    bool (*save)(struct checkpoint_pass *p);
} PHASES[] = {
    /* These two must be in the first step: records after `begin` depend on them. */
    {BLOCK_BEGIN, TABLE_NONE, save_begin},
    {BLOCK_DESTINATION, TABLE_NONE, save_destinations},

    {BLOCK_RECORD, TABLE_NONE, save_settings},
    {BLOCK_RECORD, TABLE_QUEUES, save_queue},
    {BLOCK_RECORD, TABLE_EXCHANGES, save_exchange},
    {BLOCK_RECORD, TABLE_BINDINGS, save_binding},
    {BLOCK_RECORD, TABLE_GROUPS, save_group},
    {BLOCK_RECORD, TABLE_JOBS, save_job},
    {BLOCK_RECORD, TABLE_TOPIC_KEYS, save_topic_key},
    {BLOCK_AUDIT, TABLE_AUDIT, save_audit},
    {BLOCK_PAYLOAD, TABLE_PAYLOADS, save_payload},
    {BLOCK_KEY_STATE, TABLE_QUEUES, save_key_states},
    {BLOCK_MESSAGE, TABLE_QUEUES, save_sets},
    {BLOCK_MESSAGE, TABLE_SLOT_BYTES, save_slots},
    /* After the messages: entries of unknown messages would be dropped. */
    {BLOCK_KEY, TABLE_KEYS, save_key},
    {BLOCK_RENUMBERED, TABLE_RENUMBERED, save_renumbered},
    {BLOCK_RECORD, TABLE_NONE, save_end},
};
#define PHASE_COUNT (sizeof PHASES / sizeof PHASES[0])
#define FIRST_STEP_PHASES 2

static void begin_phase(struct checkpoint_pass *p) {
    const struct engine_state *st = p->st;
    const struct {
        uint64_t first, count;
    } tables[] = {
        [TABLE_NONE] = {0, 1},
        [TABLE_QUEUES] = {1, st->queue_count},
        [TABLE_EXCHANGES] = {1, st->topology.exchange_count},
        [TABLE_BINDINGS] = {1, st->topology.binding_count},
        [TABLE_GROUPS] = {1, st->group_count},
        [TABLE_JOBS] = {st->job_count ? st->jobs[0]->number : 0,
                        st->job_count ? st->next_job - st->jobs[0]->number : 0},
        [TABLE_TOPIC_KEYS] = {1, st->topology.keys.used},
        [TABLE_AUDIT] = {st->audit.first, st->audit.count},
        [TABLE_PAYLOADS] = {1, st->payloads.count},
        [TABLE_SLOT_BYTES] = {0, p->slot_count / 8 + 1},
        [TABLE_KEYS] = {1, st->key_count},
        [TABLE_RENUMBERED] = {1, st->renumbered.count},
    };
    p->index = tables[PHASES[p->phase].table].first;
    p->index_end = p->index + tables[PHASES[p->phase].table].count;
}

void checkpoint_pass_init(struct checkpoint_pass *p, const struct engine_state *st,
                          uint64_t begin) {
    *p = (struct checkpoint_pass){.st = st,
                                  .begin = begin,
                                  .next_id = st->next_id,
                                  .slot_count = st->slot_count,
                                  .is_saved = mem_alloc(st->slot_count / 8 + 1)};
    begin_phase(p);
}

void checkpoint_pass_release(struct checkpoint_pass *p) {
    free(p->is_saved);
    p->is_saved = NULL;
}

bool checkpoint_pass_step(struct checkpoint_pass *p, uint64_t position, unsigned budget,
                          struct buf *out) {
    p->out = out;
    p->budget = budget;
    while (p->budget > 0 || p->phase < FIRST_STEP_PHASES) {
        const struct phase *phase = &PHASES[p->phase];
        size_t block = checkpoint_block_begin(out, position, phase->kind);
        p->previous = (struct row){0};
        for (; p->index < p->index_end && (p->budget > 0 || p->phase < FIRST_STEP_PHASES);
             p->budget--) {
            if (!phase->save(p))
                continue;
            p->index++;
            p->within = (struct pass_cursor){0};
        }
        checkpoint_block_end(out, block);
        if (p->index < p->index_end)
            return false;
        if (++p->phase == PHASE_COUNT)
            return true;
        begin_phase(p);
    }
    return false;
}
