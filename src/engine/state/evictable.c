#include "engine/state/evictable.h"

#include "engine/state/state.h"

enum set evictable_set(enum evictable kind) {
    static const enum set sets[EVICTABLE_KINDS] = {SET_SUCCEEDED, SET_DISCARDED, SET_SENT};
    return sets[kind];
}

static struct evictable_links *links_at(const struct engine_state *st, uint32_t index,
                                        enum evictable kind) {
    return &queue_at(st, index)->evictable[kind];
}

static void append(struct engine_state *st, struct queue *q, enum evictable kind) {
    const uint32_t first = st->next_evictable[kind];
    if (first == 0) {
        q->evictable[kind] = (struct evictable_links){.next = q->place, .previous = q->place};
        st->next_evictable[kind] = q->place;
        return;
    }
    const uint32_t last = links_at(st, first, kind)->previous;
    q->evictable[kind] = (struct evictable_links){.next = first, .previous = last};
    links_at(st, last, kind)->next = q->place;
    links_at(st, first, kind)->previous = q->place;
}

static void detach(struct engine_state *st, struct queue *q, enum evictable kind) {
    const struct evictable_links own = q->evictable[kind];
    links_at(st, own.previous, kind)->next = own.next;
    links_at(st, own.next, kind)->previous = own.previous;
    if (st->next_evictable[kind] == q->place)
        st->next_evictable[kind] = own.next != q->place ? own.next : 0;
    q->evictable[kind] = (struct evictable_links){0};
}

void evictable_update(struct engine_state *st, struct queue *q, enum set set) {
    for (enum evictable kind = 0; kind < EVICTABLE_KINDS; kind++) {
        if (evictable_set(kind) != set)
            continue;
        if (q->sets[set] != 0)
            append(st, q, kind);
        else
            detach(st, q, kind);
    }
}

const struct queue *evictable_next(struct engine_state *st, enum evictable kind) {
    if (st->next_evictable[kind] == 0)
        return NULL;
    const struct queue *q = queue_at(st, st->next_evictable[kind]);
    st->next_evictable[kind] = q->evictable[kind].next;
    return q;
}
