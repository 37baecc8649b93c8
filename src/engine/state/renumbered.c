#include "engine/state/renumbered.h"

#include "base/hash.h"
#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

enum {
    LOOKS = 2
}; /* at others, for each that is added: so the gone ones never are more than half */

static uint64_t hash_of(const struct renumbered *a, uint64_t old_id, int64_t created_at) {
    const uint64_t both[] = {old_id, (uint64_t)created_at};
    return hash64(span_of(both, sizeof both), a->hash_seed);
}

static uint64_t item_hash(void *ctx, uint32_t i) {
    return ((const struct renumbered *)ctx)->items[i].hash;
}

static uint32_t *item_link(void *ctx, uint32_t i) {
    return &((struct renumbered *)ctx)->items[i].next;
}

void renumbered_init(struct renumbered *a, uint64_t hash_seed) {
    *a = (struct renumbered){.hash_seed = hash_seed};
    hash_index_init(&a->by_hash, a, item_hash, item_link);
}

void renumbered_release(struct renumbered *a) {
    hash_index_release(&a->by_hash);
    free(a->items);
}

static void drop_gone(struct engine_state *st) {
    struct renumbered *a = &st->renumbered;
    for (uint32_t n = 0; n < LOOKS && a->count > 0; n++) {
        a->hand = a->hand < a->count ? a->hand + 1 : 1;
        struct renumbered_letter *x = &a->items[a->hand];
        if (x->id == 0 || slot_find(st, x->id) != 0)
            continue;
        hash_index_remove(&a->by_hash, a->hand);
        *x = (struct renumbered_letter){.next = a->free};
        a->free = a->hand;
    }
}

static uint32_t item_new(struct renumbered *a) {
    uint32_t i = a->free;
    if (i) {
        a->free = a->items[i].next;
        return i;
    }
    i = ++a->count;
    if (i >= a->cap) {
        a->cap = a->cap ? a->cap * 2 : 64;
        a->items = mem_grow(a->items, a->cap * sizeof *a->items);
    }
    return i;
}

static uint64_t next_of_hash(const struct renumbered *a, uint64_t hash, uint32_t *at) {
    *at = *at ? a->items[*at].next : hash_index_first(&a->by_hash, hash);
    while (*at && a->items[*at].hash != hash)
        *at = a->items[*at].next;
    return *at ? a->items[*at].id : 0;
}

void renumbered_add_hash(struct engine_state *st, uint64_t hash, uint64_t id) {
    struct renumbered *a = &st->renumbered;
    uint32_t at = 0;
    for (uint64_t known; (known = next_of_hash(a, hash, &at)) != 0;)
        if (known == id)
            return;
    drop_gone(st);
    uint32_t i = item_new(a);
    a->items[i] = (struct renumbered_letter){.hash = hash, .id = id};
    hash_index_add(&a->by_hash, i);
}

void renumbered_add(struct engine_state *st, uint64_t old_id, int64_t created_at, uint64_t id) {
    renumbered_add_hash(st, hash_of(&st->renumbered, old_id, created_at), id);
}

uint64_t renumbered_next(const struct renumbered *a, uint64_t old_id, int64_t created_at,
                         uint32_t *at) {
    return next_of_hash(a, hash_of(a, old_id, created_at), at);
}
