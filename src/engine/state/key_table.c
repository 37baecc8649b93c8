#include "engine/state/key_table.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "model/key_lock.h"

#include <stdlib.h>

struct key_entry *key_entry_find(const struct queue *q, uint64_t hash) {
    return q->key_table ? (struct key_entry *)hash_table_first(q->key_table, hash) : NULL;
}

struct key_entry *key_entry_next(const struct queue *q, const struct key_entry *previous) {
    const struct hash_table *t = q->key_table;
    if (!t)
        return NULL;
    struct hash_link *link = previous ? previous->link.next : NULL;
    uint32_t bucket = previous ? (uint32_t)(previous->link.hash & (t->bucket_count - 1)) + 1 : 0;
    while (!link && bucket < t->bucket_count)
        link = t->buckets[bucket++];
    return (struct key_entry *)link;
}

static struct key_entry *need_entry(struct queue *q, uint64_t hash) {
    struct key_entry *k = key_entry_find(q, hash);
    if (k)
        return k;
    if (!q->key_table)
        q->key_table = mem_alloc(sizeof *q->key_table);
    k = mem_alloc(sizeof *k);
    hash_table_add(q->key_table, &k->link, hash);
    return k;
}

static void drop_if_unused(struct queue *q, struct key_entry *k) {
    if (k->lock || k->position)
        return;
    hash_table_remove(q->key_table, &k->link);
    free(k);
}

bool key_is_locked(const struct queue *q, uint64_t hash) {
    const struct key_entry *k = key_entry_find(q, hash);
    return k && k->lock;
}

void key_set_lock(struct engine_state *st, struct queue *q, uint64_t hash, struct key_lock *lock) {
    struct key_entry *k = need_entry(q, hash);
    k->lock = lock;
    drop_if_unused(q, k);
    line_reconsider(st, q, hash);
}

void key_wake(const struct queue *q, uint64_t hash) {
    const struct key_entry *k = key_entry_find(q, hash);
    if (k && k->lock)
        k->lock->wake(k->lock);
}

void key_wake_all(const struct queue *q) {
    for (const struct key_entry *k = NULL; (k = key_entry_next(q, k));)
        if (k->lock)
            k->lock->wake(k->lock);
}

void key_state_set(struct engine_state *st, struct queue *q, uint64_t hash, int64_t updated_at,
                   uint64_t position, size_t bytes) {
    struct key_entry *k = need_entry(q, hash);
    st->live_bytes -= k->record_bytes;
    st->key_states -= k->position != 0;
    st->key_states += updated_at != 0;
    k->updated_at = updated_at;
    k->position = updated_at ? position : 0;
    k->record_bytes = updated_at ? bytes : 0;
    st->live_bytes += k->record_bytes;
    drop_if_unused(q, k);
}

void apply_key_state(struct engine_state *st, const struct record_key_state *r, uint64_t position,
                     size_t bytes) {
    key_state_set(st, queue_of_record(st, r->queue), key_state_hash(r), r->updated_at, position,
                  bytes);
}

void key_table_clear(struct engine_state *st, struct queue *q) {
    for (struct key_entry *k = NULL; (k = key_entry_next(q, k));) {
        st->live_bytes -= k->record_bytes;
        st->key_states -= k->position != 0;
        if (!k->lock)
            continue;
        k->lock->wake(k->lock);
        k->lock = NULL;
        line_reconsider(st, q, k->link.hash);
    }
    key_table_release(q);
}

void key_table_release(struct queue *q) {
    for (struct key_entry *k = key_entry_next(q, NULL), *next; k; k = next) {
        next = key_entry_next(q, k);
        free(k);
    }
    if (q->key_table)
        hash_table_release(q->key_table);
    free(q->key_table);
    q->key_table = NULL;
}
