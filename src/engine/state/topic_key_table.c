#include "engine/state/topic_key_table.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

static uint64_t hash_of(void *ctx, uint32_t i) {
    return ((struct topic_key_table *)ctx)->items[i].image.hash.lo;
}

static uint32_t *link_of(void *ctx, uint32_t i) {
    return &((struct topic_key_table *)ctx)->items[i].next;
}

static uint32_t *timer_of(void *ctx, uint32_t i) {
    return &((struct topic_key_table *)ctx)->items[i].timer;
}

void topic_key_table_init(struct topic_key_table *t) {
    *t = (struct topic_key_table){0};
    hash_index_init(&t->by_hash, t, hash_of, link_of);
    timers_init(&t->by_expiry, t, timer_of);
}

void topic_key_table_release(struct topic_key_table *t) {
    hash_index_release(&t->by_hash);
    timers_release(&t->by_expiry);
    free(t->items);
}

size_t topic_key_bytes(void) {
    return log_record_bytes(TOPIC_KEY_META_BYTES, 0);
}

const struct topic_key *topic_key_at(const struct topic_key_table *t, uint32_t i) {
    return &t->items[t->by_expiry.entries[i + 1].owner];
}

const struct topic_key *topic_key_by_hash(const struct topic_key_table *t, struct hash128 hash) {
    for (uint32_t i = hash_index_first(&t->by_hash, hash.lo); i; i = t->items[i].next)
        if (t->items[i].image.hash.lo == hash.lo && t->items[i].image.hash.hi == hash.hi)
            return &t->items[i];
    return NULL;
}

uint64_t topic_key_find(const struct topic_key_table *t, struct hash128 hash, int64_t now) {
    const struct topic_key *k = topic_key_by_hash(t, hash);
    return k && k->image.until > now ? k->image.id : 0;
}

static uint32_t allocate(struct topic_key_table *t) {
    uint32_t i = t->first_free;
    if (i) {
        t->first_free = t->items[i].next;
        return i;
    }
    if (++t->used >= t->cap) {
        t->cap = t->cap ? 2 * t->cap : 64;
        t->items = mem_grow(t->items, t->cap * sizeof *t->items);
    }
    return t->used;
}

static void remove_key(struct engine_state *st, uint32_t i) {
    struct topic_key_table *t = &st->topology.keys;
    hash_index_remove(&t->by_hash, i);
    timers_clear(&t->by_expiry, i);
    t->items[i].next = t->first_free;
    t->first_free = i;
    st->live_bytes -= topic_key_bytes();
}

void apply_topic_key(struct engine_state *st, const struct record_topic_key *r, uint64_t position) {
    struct topic_key_table *t = &st->topology.keys;
    const struct topic_key *old = topic_key_by_hash(t, r->hash);
    if (old)
        remove_key(st, (uint32_t)(old - t->items));
    uint32_t i = allocate(t);
    t->items[i] = (struct topic_key){.image = *r, .position = position};
    hash_index_add(&t->by_hash, i);
    timers_set(&t->by_expiry, i, r->until);
    st->live_bytes += topic_key_bytes();
}

void apply_topic_keys_expired(struct engine_state *st, int64_t cutoff) {
    const struct timer_entry *first;
    while ((first = timers_first(&st->topology.keys.by_expiry)) && first->at <= cutoff)
        remove_key(st, first->owner);
}
