/* How many unfinished messages each key has in a fair queue. A key that has none takes no memory. Nothing
 * here is durable: the counts follow from the images. */
#include "engine/state/crowds.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>

static uint32_t crowd_find(const struct engine_state *st, uint64_t key) {
    uint32_t i = hash_index_first(&st->crowds_by_key, key);
    while (i && st->crowds[i].key != key)
        i = st->crowds[i].next;
    return i;
}

static uint32_t crowd_need(struct engine_state *st, uint64_t key) {
    uint32_t i = crowd_find(st, key);
    if (i)
        return i;
    i = st->free_crowd;
    if (i) {
        st->free_crowd = st->crowds[i].next;
    } else {
        i = ++st->crowd_count;
        if (i >= st->crowd_cap) {
            st->crowd_cap = st->crowd_cap ? st->crowd_cap * 2 : 64;
            st->crowds = mem_grow(st->crowds, st->crowd_cap * sizeof *st->crowds);
        }
    }
    st->crowds[i] = (struct crowd_of_key){.key = key};
    hash_index_add(&st->crowds_by_key, i);
    return i;
}

uint32_t crowd_size(const struct engine_state *st, uint64_t key) {
    uint32_t i = crowd_find(st, key);
    return i ? st->crowds[i].count : 0;
}

void crowd_join(struct engine_state *st, uint32_t slot, uint64_t key) {
    struct slot *s = slot_at(st, slot);
    struct extra *x = slot_need_extra(st, s);
    if (!s->crowd || x->line)
        return;
    x->line = crowd_need(st, key);
    st->crowds[x->line].count++;
}

void crowd_leave(struct engine_state *st, uint32_t slot) {
    struct slot *s = slot_at(st, slot);
    if (!s->crowd)
        return;
    struct extra *x = extra_at(st, s->extra);
    uint32_t i = x->line;
    s->crowd = CROWD_NONE;
    x->line = 0;
    if (!i || --st->crowds[i].count > 0)
        return;
    hash_index_remove(&st->crowds_by_key, i);
    st->crowds[i] = (struct crowd_of_key){.next = st->free_crowd};
    st->free_crowd = i;
}

void crowds_release(struct engine_state *st) {
    free(st->crowds);
    hash_index_release(&st->crowds_by_key);
}
