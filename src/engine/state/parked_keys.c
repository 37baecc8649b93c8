#include "engine/state/parked_keys.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

static struct parked_key *find(const struct queue *q, uint64_t key) {
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++)
        if (q->hand->keys[i].key == key)
            return &q->hand->keys[i];
    return NULL;
}

const struct parked_key *parked_key_find(const struct queue *q, uint64_t key) {
    const struct parked_key *k = find(q, key);
    return k && k->texts ? k : NULL;
}

uint32_t queue_keys_parked(const struct queue *q) {
    return q->hand ? q->hand->parked : 0;
}

bool queue_has_keys_to_follow(const struct queue *q) {
    return q->hand && (q->hand->parked < q->hand->count || q->hand->reached < UINT64_MAX);
}

static struct parked_key *add(struct engine_state *st, struct queue *q, uint64_t key) {
    if (!q->hand)
        q->hand = mem_alloc(sizeof *q->hand);
    struct parked_keys *all = q->hand;
    if (all->count == all->cap) {
        all->cap = all->cap ? all->cap * 2 : 4;
        all->keys = mem_grow(all->keys, all->cap * sizeof *all->keys);
    }
    st->parked_keys++;
    all->keys[all->count] = (struct parked_key){.key = key};
    return &all->keys[all->count++];
}

/* Its line may be there, and is let go bit by bit. */
static void unpark(struct engine_state *st, struct queue *q, struct parked_key *k) {
    if (!k->texts)
        return;
    free(k->texts);
    k->texts = NULL;
    k->image = (struct record_parked_key){0};
    st->live_bytes -= k->image_bytes;
    k->position = k->image_bytes = 0;
    q->hand->parked--;
    line_reconsider(st, q, k->key);
}

void parked_keys_forget(struct engine_state *st, struct queue *q) {
    struct parked_keys *all = q->hand;
    uint32_t kept = 0;
    for (uint32_t i = 0; all && i < all->count; i++)
        if (all->keys[i].texts || line_taken_in(st, q, all->keys[i].key))
            all->keys[kept++] = all->keys[i];
    if (!all)
        return;
    st->parked_keys -= all->count - kept;
    all->count = kept;
    if (kept > 0)
        return;
    free(all->keys);
    free(all);
    q->hand = NULL;
}

void parked_keys_release(struct queue *q) {
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++)
        free(q->hand->keys[i].texts);
    if (q->hand)
        free(q->hand->keys);
    free(q->hand);
    q->hand = NULL;
}

void queue_unpark_all(struct engine_state *st, struct queue *q) {
    for (uint32_t i = 0; q->hand && i < q->hand->count; i++)
        unpark(st, q, &q->hand->keys[i]);
    parked_keys_forget(st, q);
}

void apply_parked_key(struct engine_state *st, const struct record_parked_key *r, uint64_t position,
                      size_t bytes) {
    struct queue *q = queue_of_record(st, r->queue);
    uint64_t key = hash64(r->key, q->number);
    struct parked_key *k = find(q, key);
    if (r->parked_at) {
        if (!k)
            k = add(st, q, key);
        bool is_new = !k->texts;
        struct span spans[PARKED_KEY_SPANS];
        record_parked_key_spans(r, spans);
        char *texts = spans_keep(spans, PARKED_KEY_SPANS);
        free(k->texts); /* r may point into the old ones */
        k->texts = texts;
        k->image = (struct record_parked_key){.queue = r->queue,
                                              .parked_at = r->parked_at,
                                              .key = spans[0],
                                              .by = spans[1],
                                              .reason = spans[2]};
        st->live_bytes += bytes - k->image_bytes;
        k->position = position;
        k->image_bytes = bytes;
        q->hand->parked += is_new;
        if (is_new) {
            q->hand->reached = 0;
            line_reconsider(st, q, key);
        }
    } else if (k) {
        unpark(st, q, k);
        parked_keys_forget(st, q);
    }
    queue_plan_upkeep(st, q);
}

void hold_by_hand(struct engine_state *st, uint32_t i, struct span key) {
    const struct slot *s = slot_at(st, i);
    const struct queue *q = queue_at(st, s->queue);
    if (!q->hand || s->state != STATE_PENDING || !key.p || key.n == 0 || slot_line_place(st, s) ||
        is_unrouted(s, slot_extra(st, s)))
        return;
    uint64_t hash = hash64(key, q->number);
    if (parked_key_find(q, hash))
        line_take_in(st, i, hash);
}
