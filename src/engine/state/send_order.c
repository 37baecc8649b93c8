#include "engine/state/send_order.h"

#include "base/mem.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

static bool is_lower(struct ranked_id a, struct ranked_id b) {
    return a.rank != b.rank ? a.rank < b.rank : a.id < b.id;
}

static void heap_push(struct send_order *o, struct ranked_id item) {
    if (o->heap_count == o->heap_cap) {
        o->heap_cap = o->heap_cap ? o->heap_cap * 2 : 64;
        o->heap = mem_grow(o->heap, o->heap_cap * sizeof *o->heap);
    }
    size_t at = o->heap_count++;
    for (; at > 0 && is_lower(item, o->heap[(at - 1) / 2]); at = (at - 1) / 2)
        o->heap[at] = o->heap[(at - 1) / 2];
    o->heap[at] = item;
}

static uint64_t heap_pop(struct send_order *o) {
    uint64_t id = o->heap[0].id;
    const struct ranked_id last = o->heap[--o->heap_count];
    size_t at = 0;
    for (size_t child; (child = 2 * at + 1) < o->heap_count; at = child) {
        if (child + 1 < o->heap_count && is_lower(o->heap[child + 1], o->heap[child]))
            child++;
        if (!is_lower(o->heap[child], last))
            break;
        o->heap[at] = o->heap[child];
    }
    o->heap[at] = last;
    return id;
}

void send_order_add(struct send_order *o, uint64_t id, uint64_t rank) {
    if (o->count == o->cap) {
        o->cap = o->cap ? o->cap * 2 : 64;
        o->ids = mem_grow(o->ids, o->cap * sizeof *o->ids);
    }
    o->ids[o->count++] = rank ? 0 : id;
    if (rank)
        heap_push(o, (struct ranked_id){rank, id});
}

void send_order_note_key(struct send_order *o, uint64_t key, uint64_t rank) {
    size_t i = 0;
    while (i < o->key_count && o->keys[i].key != key)
        i++;
    o->has_other_keys |= rank == 0 || i == SEND_ORDER_KEYS_MAX;
    if (o->has_other_keys)
        return;
    o->key_count += i == o->key_count;
    o->keys[i].key = key;
    o->keys[i].last_rank = MAX(o->keys[i].last_rank, rank);
}

bool send_order_key_remains(const struct send_order *o, size_t index) {
    return o->heap_count > 0 && o->heap[0].rank <= o->keys[index].last_rank;
}

void send_order_postpone(struct send_order *o, uint64_t id) {
    o->postponed.max = SIZE_MAX;
    buf_add(&o->postponed, &id, sizeof id);
    o->postponed_count++;
}

void send_order_finish(struct send_order *o) {
    uint64_t id;
    for (size_t at = 0; at < o->postponed.n; at += sizeof id) {
        memcpy(&id, o->postponed.p + at, sizeof id);
        send_order_add(o, id, 0);
    }
    buf_release(&o->postponed);
    free(o->sampler);
    o->sampler = NULL;
}

uint64_t send_order_peek(struct send_order *o) {
    if (!o->ids[o->next])
        o->ids[o->next] = heap_pop(o);
    return o->ids[o->next];
}

void send_order_release(struct send_order *o) {
    free(o->ids);
    free(o->heap);
    free(o->sampler);
    buf_release(&o->postponed);
    buf_release(&o->picks);
    buf_release(&o->failures);
    *o = (struct send_order){0};
}
