#include "engine/state/payload_table.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

static uint64_t hash_of(void *ctx, uint32_t i) {
    const struct payload_table *t = ctx;
    return hash64(span_of(&t->items[i].number, sizeof(uint64_t)), 0);
}

static uint32_t *link_of(void *ctx, uint32_t i) {
    return &((struct payload_table *)ctx)->items[i].next;
}

void payload_table_init(struct payload_table *t) {
    *t = (struct payload_table){0};
    hash_index_init(&t->by_number, t, hash_of, link_of);
}

void payload_table_release(struct payload_table *t) {
    hash_index_release(&t->by_number);
    free(t->items);
    free(t->by_slot);
}

static uint32_t find(const struct payload_table *t, uint64_t number) {
    uint32_t i = hash_index_first(&t->by_number, hash64(span_of(&number, sizeof number), 0));
    while (i && t->items[i].number != number)
        i = t->items[i].next;
    return i;
}

static uint32_t find_or_add(struct payload_table *t, uint64_t number) {
    uint32_t i = find(t, number);
    if (i)
        return i;
    i = t->first_free;
    if (i) {
        t->first_free = t->items[i].next;
    } else if ((i = ++t->count) >= t->cap) {
        t->cap = t->cap ? 2 * t->cap : 64;
        t->items = mem_grow(t->items, t->cap * sizeof *t->items);
    }
    t->items[i] = (struct shared_payload){.number = number};
    hash_index_add(&t->by_number, i);
    return i;
}

const struct shared_payload *payload_by_number(const struct payload_table *t, uint64_t number) {
    uint32_t i = find(t, number);
    return i ? &t->items[i] : NULL;
}

bool payloads_are_complete(const struct payload_table *t) {
    for (uint32_t i = 1; i <= t->count; i++)
        if (t->items[i].references > 0 && t->items[i].position == 0)
            return false;
    return true;
}

const struct shared_payload *slot_shared_payload(const struct engine_state *st,
                                                 const struct slot *s) {
    return s->is_shared ? &st->payloads.items[st->payloads.by_slot[slot_find(st, s->id)]] : NULL;
}

size_t slot_content_bytes(const struct slot *s) {
    return slot_record_bytes(s) + (s->is_shared ? s->payload_bytes : 0);
}

void slot_share_payload(struct engine_state *st, uint32_t slot, uint64_t number) {
    struct payload_table *t = &st->payloads;
    slot_at(st, slot)->is_shared = number != 0;
    if (number == 0)
        return;
    if (slot >= t->by_slot_cap) {
        t->by_slot_cap = 2 * (size_t)slot;
        t->by_slot = mem_grow(t->by_slot, t->by_slot_cap * sizeof *t->by_slot);
    }
    t->by_slot[slot] = find_or_add(t, number);
}

/* A payload counts as succeeded or finished only when all of its messages do. */
static void count_bytes(struct engine_state *st, const struct shared_payload *p, int sign) {
    if (p->references == 0)
        return;
    uint64_t bytes = (uint64_t)sign * p->record_bytes;
    st->payloads.referenced += (uint32_t)sign;
    st->live_bytes += bytes;
    if (p->succeeded == p->references)
        st->succeeded_bytes += bytes;
    if (p->succeeded + p->discarded == p->references)
        st->footprint.finished_bytes += bytes;
    else
        log_pins_count(&st->footprint.pins, p->position, p->record_bytes, (uint32_t)sign);
}

void payload_count_reference(struct engine_state *st, uint32_t slot, int sign) {
    struct shared_payload *p = &st->payloads.items[st->payloads.by_slot[slot]];
    const struct slot *s = slot_at(st, slot);
    count_bytes(st, p, -1);
    p->references += (uint32_t)sign;
    p->succeeded += slot_is_succeeded(s) ? (uint32_t)sign : 0;
    p->discarded += s->state == STATE_DISCARDED || s->is_kept_copy ? (uint32_t)sign : 0;
    count_bytes(st, p, 1);
}

void apply_payload_gone(struct engine_state *st, uint64_t number) {
    struct payload_table *t = &st->payloads;
    uint32_t i = find(t, number);
    /* References remain only in a salvage, if the removal of a message was lost. */
    if (!i || t->items[i].references > 0)
        return;
    hash_index_remove(&t->by_number, i);
    t->items[i] = (struct shared_payload){.next = t->first_free};
    t->first_free = i;
}

void apply_payload(struct engine_state *st, uint64_t number, uint64_t position, size_t bytes) {
    uint32_t i = find_or_add(&st->payloads, number);
    struct shared_payload *p = &st->payloads.items[i];
    count_bytes(st, p, -1);
    p->position = position;
    p->record_bytes = (uint32_t)bytes;
    count_bytes(st, p, 1);
}
