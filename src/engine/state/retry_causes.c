#include "engine/state/retry_causes.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>

static struct retry_cause *cause_of_link(const struct engine_state *st, unsigned link) {
    return link >= RETRY_FIRST_INDEX ? st->retries.items[link - RETRY_FIRST_INDEX] : NULL;
}

struct retry_cause *slot_retry_cause(const struct engine_state *st, const struct slot *s) {
    struct retry_cause *c = cause_of_link(st, slot_extra(st, s)->retry_cause);
    return c != NULL && !c->is_stale ? c : NULL;
}

bool slot_is_unsorted(const struct engine_state *st, const struct slot *s) {
    const unsigned link = slot_extra(st, s)->retry_cause;
    return link == RETRY_UNSORTED ||
           (link >= RETRY_FIRST_INDEX && cause_of_link(st, link)->is_stale);
}

/* `delta` is 1 or -1, modulo 2^64. */
static void count(struct engine_state *st, const struct slot *s, uint64_t delta) {
    struct retry_cause *c = cause_of_link(st, slot_extra(st, s)->retry_cause);
    queue_at(st, s->queue)->retrying += delta;
    st->retries.unsorted += slot_is_unsorted(st, s) ? delta : 0;
    if (c != NULL)
        c->count += delta;
}

static bool may_be_retrying(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    const struct letter *l = slot_letter(st, s);
    return (s->state == STATE_PENDING || s->state == STATE_PROCESSING) && s->returned &&
           !x->is_outbound && !is_unrouted(s, x) && !(l && l->dead_seq);
}

void retry_causes_enter(struct engine_state *st, const struct slot *s) {
    if (may_be_retrying(st, s))
        count(st, s, 1);
    else
        extra_at(st, s->extra)->retry_cause = RETRY_NONE;
}

void retry_causes_leave(struct engine_state *st, const struct slot *s) {
    count(st, s, UINT64_MAX);
}

void slot_set_retry_cause(struct engine_state *st, struct slot *s, uint16_t link) {
    assert(link != RETRY_NONE);
    struct extra *x = slot_need_extra(st, s);
    if (x->retry_cause != RETRY_NONE)
        retry_causes_leave(st, s);
    x->retry_cause = link;
    retry_causes_enter(st, s);
}

/* -- the table --------------------------------------------------------------------------------- */

/* A new queue may have the name, and so the keys, of one that is still being dropped. */
static bool is_current(const struct engine_state *st, const struct retry_cause *c) {
    return c != NULL && !c->is_stale && !queue_at(st, c->queue)->dropping;
}

struct retry_cause *retry_cause_by_key(const struct engine_state *st, uint64_t key) {
    struct hash_link *link = hash_table_first(&st->retries.by_key, key);
    while (link != NULL && !is_current(st, (struct retry_cause *)link))
        link = hash_table_next(link);
    return (struct retry_cause *)link;
}

struct retry_cause *retry_cause_by_shape(const struct engine_state *st, uint64_t hash) {
    const struct retry_shape *set = st->retries.shapes[hash % RETRY_SHAPE_SETS];
    const struct retry_shape *shape = set[0].hash == hash ? &set[0] : &set[1];
    return shape->hash == hash ? retry_cause_by_key(st, shape->key) : NULL;
}

void retry_cause_add_shape(struct engine_state *st, const struct retry_cause *c, uint64_t hash) {
    struct retry_shape *set = st->retries.shapes[hash % RETRY_SHAPE_SETS];
    if (set[0].hash != hash)
        set[1] = set[0];
    set[0] = (struct retry_shape){hash, c->image.key};
}

struct retry_cause *retry_cause_next(const struct engine_state *st, const struct queue *scope,
                                     const struct retry_cause *previous) {
    if (scope != NULL) {
        struct retry_cause *c = previous ? previous->next_of_queue : scope->first_retry_cause;
        while (c != NULL && !is_current(st, c))
            c = c->next_of_queue;
        return c;
    }
    for (uint32_t i = previous ? previous->index - RETRY_FIRST_INDEX + 1U : 0;
         i < st->retries.item_count; i++)
        if (is_current(st, st->retries.items[i]))
            return st->retries.items[i];
    return NULL;
}

/* A free position, if necessary that of an empty cause. LIMIT_RETRY_CAUSES if there is none. */
static uint32_t take_position(struct engine_state *st) {
    struct retry_causes *all = &st->retries;
    if (all->by_key.count == all->item_count && all->item_count < LIMIT_RETRY_CAUSES) {
        all->items = mem_grow(all->items, (all->item_count + 1) * sizeof(struct retry_cause *));
        return all->item_count++;
    }
    const bool is_full = all->by_key.count == all->item_count;
    uint32_t i = 0;
    while (i < all->item_count && all->items[i] != NULL && !(is_full && all->items[i]->count == 0))
        i++;
    if (i < all->item_count && all->items[i] != NULL)
        retry_cause_free(st, all->items[i]);
    return i;
}

/* A cause that is sorted again under the same key continues its history. */
static void inherit_history(struct retry_cause *c) {
    const struct retry_cause *old = c->next_of_queue;
    while (old != NULL && old->image.key != c->image.key)
        old = old->next_of_queue;
    if (old == NULL)
        return;
    c->active_since = old->active_since;
    c->recoveries = old->recoveries;
    c->image.first_seen = old->image.first_seen;
    c->image.last_seen = old->image.last_seen;
}

struct retry_cause *retry_cause_new(struct engine_state *st, struct queue *q,
                                    const struct record_group *image) {
    const uint32_t position = take_position(st);
    if (position == LIMIT_RETRY_CAUSES)
        return NULL;
    struct retry_cause *c = mem_alloc(sizeof *c);
    *c = (struct retry_cause){.next_of_queue = q->first_retry_cause,
                              .queue = q->place,
                              .index = (uint16_t)(position + RETRY_FIRST_INDEX),
                              .image = *image,
                              .recent_ids.max = SIZE_MAX};
    group_keep_texts(&c->image, &c->texts);
    inherit_history(c);
    q->first_retry_cause = st->retries.items[position] = c;
    hash_table_add(&st->retries.by_key, &c->by_key, image->key);
    return c;
}

static void destroy(struct retry_cause *c) {
    buf_release(&c->recent_ids);
    free(c->texts);
    free(c);
}

void retry_cause_free(struct engine_state *st, struct retry_cause *c) {
    assert(c->count == 0);
    struct retry_cause **link = &queue_at(st, c->queue)->first_retry_cause;
    while (*link != c)
        link = &(*link)->next_of_queue;
    *link = c->next_of_queue;
    hash_table_remove(&st->retries.by_key, &c->by_key);
    st->retries.items[c->index - RETRY_FIRST_INDEX] = NULL;
    destroy(c);
}

void retry_cause_invalidate(struct engine_state *st, struct retry_cause *c) {
    c->is_stale = true;
    st->retries.unsorted += c->count;
}

void retry_causes_invalidate(struct engine_state *st, const struct queue *scope) {
    memset(st->retries.shapes, 0, sizeof st->retries.shapes);
    for (struct retry_cause *c = NULL; (c = retry_cause_next(st, scope, c));)
        retry_cause_invalidate(st, c);
}

void retry_causes_release(struct engine_state *st) {
    for (uint32_t i = 0; i < st->retries.item_count; i++)
        if (st->retries.items[i] != NULL)
            destroy(st->retries.items[i]);
    free(st->retries.items);
    hash_table_release(&st->retries.by_key);
}
