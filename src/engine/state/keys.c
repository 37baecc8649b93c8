/* Known idempotency keys. Only a hash of 128 bits is kept; the key itself stays with its message in
 * the log. */
#include "engine/state/keys.h"

#include "base/le.h"
#include "base/mem.h"
#include "engine/state/retention_hold.h"
#include "engine/state/state.h"

#define EXPIRY_STEP_KEYS 16

static uint64_t key_hash_of(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return st->keys[i].hash.lo;
}

static uint32_t *key_link(void *ctx, uint32_t i) {
    const struct engine_state *st = ctx;
    return &st->keys[i].next_of_chain;
}

void keys_init(struct engine_state *st) {
    hash_index_init(&st->by_key, st, key_hash_of, key_link);
}

/* The queue must not be the seed: with similar seeds, XXH3 gives similar short keys the same hash. */
struct hash128 key_hash_in_queue(uint64_t queue, struct hash128 hash) {
    uint8_t parts[24];
    le_put64(parts, hash.lo);
    le_put64(parts + 8, hash.hi);
    le_put64(parts + 16, queue);
    return hash128(span_of(parts, sizeof parts), 0);
}

struct hash128 key_hash(uint64_t queue, struct span key) {
    return key_hash_in_queue(queue, hash128(key, 0));
}

static uint32_t find(const struct engine_state *st, struct hash128 hash) {
    uint32_t i = hash_index_first(&st->by_key, hash.lo);
    for (; i; i = st->keys[i].next_of_chain)
        if (st->keys[i].hash.lo == hash.lo && st->keys[i].hash.hi == hash.hi)
            return i;
    return 0;
}

int64_t key_expires_at(const struct engine_state *st, const struct idempotency *k) {
    return queue_at(st, k->queue)->key_expiry.entries[k->timer].at;
}

uint64_t key_find(const struct engine_state *st, struct hash128 hash, int64_t now) {
    uint32_t i = find(st, hash);
    if (!i || key_expires_at(st, &st->keys[i]) <= now)
        return 0;
    uint32_t slot = slot_find(st, st->keys[i].id);
    const struct slot *s = slot ? slot_at(st, slot) : NULL;
    /* It may be gone, and an imported letter have its id, or be in a queue that is deleted. */
    bool is_there = s && slot_extra(st, s)->idempotency_until && !queue_at(st, s->queue)->dropping;
    return is_there ? st->keys[i].id : 0;
}

static uint32_t key_new(struct engine_state *st) {
    uint32_t i = st->free_key;
    if (i) {
        st->free_key = st->keys[i].next_of_chain;
        return i;
    }
    i = ++st->key_count;
    if (i >= st->key_cap) {
        st->key_cap = st->key_cap ? st->key_cap * 2 : 64;
        st->keys = mem_grow(st->keys, st->key_cap * sizeof *st->keys);
    }
    return i;
}

static uint32_t *timer_of(void *ctx, uint32_t i) {
    return &((struct engine_state *)ctx)->keys[i].timer;
}

/* A queue has a heap only while it has keys. */
static void schedule(struct engine_state *st, struct queue *q, uint32_t i, int64_t until) {
    if (q->key_expiry.count == 0)
        timers_init(&q->key_expiry, st, timer_of);
    st->keys[i].queue = q->place;
    timers_set(&q->key_expiry, i, until);
}

static void unschedule(struct engine_state *st, uint32_t i) {
    struct timers *expiry = &queue_at(st, st->keys[i].queue)->key_expiry;
    timers_clear(expiry, i);
    if (expiry->count == 0)
        timers_release(expiry);
}

void key_remove(struct engine_state *st, uint32_t i) {
    unschedule(st, i);
    hash_index_remove(&st->by_key, i);
    st->keys[i] = (struct idempotency){.next_of_chain = st->free_key};
    st->free_key = i;
}

void key_add(struct engine_state *st, struct queue *q, struct hash128 hash, uint64_t id,
             int64_t until) {
    uint32_t old = find(st, hash);
    if (old) {
        const struct idempotency *k = &st->keys[old];
        /* The window of a message becomes shorter after server time moved back. */
        if (k->id > id || (k->id == id && until >= key_expires_at(st, k)))
            return; /* the same, or an older message is carried: the key is the newer one's */
        key_remove(st, old);
    }
    uint32_t i = key_new(st);
    st->keys[i] = (struct idempotency){.hash = hash, .id = id};
    hash_index_add(&st->by_key, i);
    schedule(st, q, i, until);
}

void keys_forget_until(struct engine_state *st, struct queue *q, int64_t now) {
    for (unsigned n = 0; n < EXPIRY_STEP_KEYS && !grace_is_active(st); n++) {
        const struct timer_entry *first = timers_first(&q->key_expiry);
        if (first == NULL || first->at > now)
            return;
        key_remove(st, first->owner);
    }
}

/* The message may have moved to another queue, or come from it: which of them has its key depends on
 * where it was when the log was read. */
void keys_leave(struct engine_state *st, struct queue *q) {
    while (q->key_expiry.count > 0) {
        const struct timer_entry last = q->key_expiry.entries[q->key_expiry.count];
        uint32_t slot = slot_find(st, st->keys[last.owner].id);
        struct queue *to = slot ? queue_at(st, slot_at(st, slot)->queue) : q;
        if (to == q) {
            key_remove(st, last.owner);
            continue;
        }
        unschedule(st, last.owner);
        schedule(st, to, last.owner, last.at);
        queue_plan_upkeep(st, to);
    }
}
