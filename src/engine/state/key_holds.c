#include "engine/state/key_holds.h"

#include "base/mem.h"
#include "engine/state/state.h"

struct key_hold *key_hold_of(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l && l->key_hold ? &st->key_holds.items[l->key_hold] : NULL;
}

void key_hold_clear(struct engine_state *st, uint32_t slot) {
    struct key_hold *h = key_hold_of(st, slot_at(st, slot));
    if (!h)
        return;
    if (h->placeholder)
        line_remove_placeholder(st, h->placeholder);
    struct letter *l = slot_letter(st, slot_at(st, slot));
    *h = st->key_holds.items[st->key_holds.count--];
    slot_letter(st, slot_at(st, h->slot))->key_hold = l->key_hold;
    l->key_hold = 0;
}

void key_hold_set(struct engine_state *st, uint32_t slot, const struct source_image *source) {
    const struct key_hold *old = key_hold_of(st, slot_at(st, slot));
    if (old && old->queue == source->queue && old->rank == source->order_rank)
        return;
    key_hold_clear(st, slot);
    if (!source->order_rank)
        return;
    struct key_holds *holds = &st->key_holds;
    if (++holds->count >= holds->cap) {
        holds->cap = holds->cap ? holds->cap * 2 : 64;
        holds->items = mem_grow(holds->items, holds->cap * sizeof *holds->items);
    }
    holds->items[holds->count] = (struct key_hold){
        .queue = source->queue, .key = source->order_key, .rank = source->order_rank, .slot = slot};
    slot_need_letter(st, slot)->key_hold = holds->count;
}

static bool is_delayed(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return !l->group && !l->dead_seq && s->state != STATE_SUCCEEDED;
}

const struct queue *key_hold_blocks(const struct engine_state *st, const struct key_hold *h) {
    const struct slot *s = slot_at(st, h->slot);
    const struct queue *q = queue_by_number(st, h->queue);
    const struct letter *l = slot_letter(st, s);
    const struct group *g = l->group ? group_at(st, l->group) : NULL;
    bool has_source = g && (g->position == 0 || g->image.source.n > 0);
    bool is_resolved = (!has_source && !is_delayed(st, s)) || s->state == STATE_DISCARDED ||
                       l->edited_to || queue_at(st, s->queue)->dropping;
    return q && q->effective.base.order == ORDER_PARK && !q->dropping && !is_resolved ? q : NULL;
}

static void update(struct engine_state *st, struct key_hold *h) {
    const struct queue *q = key_hold_blocks(st, h);
    const bool was_delayed = h->is_delayed;
    h->is_delayed = is_delayed(st, slot_at(st, h->slot));
    if (h->placeholder && (!q || h->is_delayed != was_delayed)) {
        line_remove_placeholder(st, h->placeholder);
        h->placeholder = 0;
    }
    if (q && !h->placeholder)
        h->placeholder = line_add_placeholder(st, q, h);
}

void key_hold_update(struct engine_state *st, uint32_t slot) {
    update(st, key_hold_of(st, slot_at(st, slot)));
}

void key_holds_update(struct engine_state *st) {
    for (uint32_t i = 1; i <= st->key_holds.count; i++)
        update(st, &st->key_holds.items[i]);
}
