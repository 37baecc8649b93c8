#include "engine/admin/checkpoint/pass.h"

#include "base/mem.h"
#include "engine/admin/checkpoint/message_row.h"
#include "engine/admin/checkpoint/rows.h"
#include "engine/store/record_types.h"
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

static void put_image(struct checkpoint_pass *p, unsigned type, struct any_record *image) {
    struct encoded_record r;
    record_encode(record_kind(type)->fields, image, &r);
    char *data = spans_keep(r.data, r.data_count);
    put(p, BLOCK_RECORD,
        &(struct row){
            {type, image->position, image->bytes},
            {span_of(r.meta, r.meta_bytes), span_of(data, spans_bytes(r.data, r.data_count))}});
    free(data);
}

/* In both phases that save images, the index is the record type. */
static void save_image(void *ctx, struct any_record *image) {
    struct checkpoint_pass *p = ctx;
    if (is_needed(p, image->position))
        put_image(p, (unsigned)p->index, image);
}

/* Entries of these tables move (C3), so each is saved in one step. */
static bool save_small_table(struct checkpoint_pass *p) {
    const struct record_kind *kind = record_kind((unsigned)p->index);
    if (kind && !kind->range)
        record_visit_images(p->st, (unsigned)p->index, &(struct image_visitor){save_image, p});
    return true;
}

static bool save_large_table(struct checkpoint_pass *p) {
    const struct record_kind *kind = record_kind((unsigned)p->index);
    struct pass_cursor *at = &p->within;
    if (!kind || kind->role != RECORD_ROLE_IMAGE || !kind->range)
        return true;
    if (at->entry_end == 0) {
        const struct index_range range = kind->range(p->st);
        at->entry = range.first;
        at->entry_end = range.first + range.count;
    }
    if (at->entry < at->entry_end)
        kind->images(p->st, at->entry++, &(struct image_visitor){save_image, p});
    return at->entry == at->entry_end;
}

/* As after compaction, no record about an unknown message may follow. */
static bool save_end(struct checkpoint_pass *p) {
    put_image(p, RECORD_CLEANED, &(struct any_record){.number = p->st->cleaned_segment});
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
        const enum destination_kind kind = d->is_outbox_row ? DESTINATION_OUTBOX_ROW
                                           : d->is_outbound ? DESTINATION_BROKER
                                                            : DESTINATION_WORKERS;
        put(p, BLOCK_DESTINATION, &(struct row){{kind, d->is_incomplete}, {d->topic, d->consumer}});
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
        &(struct row){.columns = {q->number, k->id, (uint64_t)key_expires_at(st, k), k->hash.lo,
                                  k->hash.hi}});
    return true;
}

static bool save_renumbered(struct checkpoint_pass *p) {
    const struct renumbered_letter *x = &p->st->renumbered.items[p->index];
    if (x->id && slot_find(p->st, x->id))
        put(p, BLOCK_RENUMBERED, &(struct row){.columns = {x->id, x->hash}});
    return true;
}

static bool save_uid(struct checkpoint_pass *p) {
    const struct uid_entry *x = &p->st->uids.entries[p->index];
    if (x->id != 0 && is_needed(p, slot_position(slot_at(p->st, slot_find(p->st, x->id)))))
        put(p, BLOCK_UID, &(struct row){.columns = {x->id, x->address.lo, x->address.hi}});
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
    TABLE_RECORD_TYPES,
    TABLE_AUDIT,
    TABLE_PAYLOADS,
    TABLE_SLOT_BYTES,
    TABLE_KEYS,
    TABLE_RENUMBERED,
    TABLE_UIDS,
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

    {BLOCK_RECORD, TABLE_RECORD_TYPES, save_small_table},
    {BLOCK_RECORD, TABLE_RECORD_TYPES, save_large_table},
    /* One phase or more for each type with RECORD_ROLE_INDEXED. */
    {BLOCK_AUDIT, TABLE_AUDIT, save_audit},
    {BLOCK_PAYLOAD, TABLE_PAYLOADS, save_payload},
    {BLOCK_KEY_STATE, TABLE_QUEUES, save_key_states},
    {BLOCK_MESSAGE, TABLE_QUEUES, save_sets},
    {BLOCK_MESSAGE, TABLE_SLOT_BYTES, save_slots},
    /* After the messages: entries of unknown messages would be dropped. */
    {BLOCK_KEY, TABLE_KEYS, save_key},
    {BLOCK_RENUMBERED, TABLE_RENUMBERED, save_renumbered},
    {BLOCK_UID, TABLE_UIDS, save_uid},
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
        [TABLE_RECORD_TYPES] = {0, RECORD_TYPE_END},
        [TABLE_AUDIT] = {st->audit.first, st->audit.count},
        [TABLE_PAYLOADS] = {1, st->payloads.count},
        [TABLE_SLOT_BYTES] = {0, p->slot_count / 8 + 1},
        [TABLE_KEYS] = {1, st->key_count},
        [TABLE_RENUMBERED] = {1, st->renumbered.count},
        [TABLE_UIDS] = {1, st->uids.count},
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
