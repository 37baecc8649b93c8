#include "engine/state/letter_copies.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "engine/state/treap.h"

struct copy_node {
    uint32_t slot;
    uint32_t left, right; /* free nodes: left */
};

enum copy_rank { COPY_SELECTED, COPY_AVAILABLE, COPY_CLAIMED };

struct copy_key {
    uint64_t dead_seq;
    enum copy_rank rank;
    uint64_t id;
};

static void *at(const struct engine_state *st, uint32_t i) {
    return &st->copies.nodes[i];
}

static struct treap_links links(void *item) {
    struct copy_node *n = item;
    return (struct treap_links){&n->left, &n->right};
}

static uint64_t number(const void *item) {
    return ((const struct copy_node *)item)->slot;
}

static struct copy_key key_of(const struct engine_state *st, uint32_t slot) {
    const struct slot *s = slot_at(st, slot);
    const struct letter *l = slot_letter(st, s);
    enum copy_rank rank = s->state == STATE_PROCESSING        ? COPY_CLAIMED
                          : l->job_part == JOB_PART_REMAINING ? COPY_SELECTED
                                                              : COPY_AVAILABLE;
    return (struct copy_key){l->dead_seq, rank, s->id};
}

static bool precedes(struct copy_key a, struct copy_key b) {
    if (a.dead_seq != b.dead_seq)
        return a.dead_seq < b.dead_seq;
    return a.rank != b.rank ? a.rank < b.rank : a.id < b.id;
}

static bool is_before(const struct engine_state *st, const void *item, const void *key) {
    return precedes(key_of(st, ((const struct copy_node *)item)->slot),
                    *(const struct copy_key *)key);
}

static bool is_behind(const struct engine_state *st, const void *item, const void *key) {
    return precedes(*(const struct copy_key *)key,
                    key_of(st, ((const struct copy_node *)item)->slot));
}

static const struct treap_kind copies = {at, links, number, is_before, is_behind};

static struct letter *if_same_failure(const struct engine_state *st, const struct letter *l,
                                      uint32_t node) {
    struct letter *other = node ? slot_letter(st, slot_at(st, st->copies.nodes[node].slot)) : NULL;
    return other && other->dead_seq == l->dead_seq ? other : NULL;
}

static struct letter *successor(const struct engine_state *st, const struct letter *l) {
    const struct copy_key key = key_of(st, l->slot);
    return if_same_failure(st, l, treap_behind(&copies, st, st->copies.root, &key));
}

static uint32_t node_new(struct letter_copies *c, uint32_t slot) {
    uint32_t i = c->free;
    if (i) {
        c->free = c->nodes[i].left;
    } else if ((i = ++c->count) >= c->cap) {
        c->cap = c->cap ? 2 * c->cap : 64;
        c->nodes = mem_grow(c->nodes, c->cap * sizeof *c->nodes);
    }
    c->nodes[i] = (struct copy_node){.slot = slot};
    return i;
}

bool slot_is_letter_copy(const struct slot *s, const struct letter *l) {
    return (s->state == STATE_PENDING || s->state == STATE_PROCESSING) && l && l->group &&
           l->dead_seq;
}

bool queue_keeps_copies(const struct queue *q) {
    return !q->deleted_at && !q->dropping;
}

/* The first indexed copy of the same failure, or NULL. */
static struct letter *first_copy(const struct engine_state *st, const struct letter *l) {
    const struct copy_key start = {.dead_seq = l->dead_seq};
    return if_same_failure(st, l, treap_behind(&copies, st, st->copies.root, &start));
}

bool copies_contain(const struct engine_state *st, const struct letter *l) {
    return l->is_spare || first_copy(st, l) == l;
}

/* A new failure follows all others, so it needs no search. */
static bool append_if_newest(struct engine_state *st, const struct letter *l) {
    struct letter_copies *c = &st->copies;
    const uint32_t last = treap_last(&copies, st, c->root);
    if (!last || key_of(st, c->nodes[last].slot).dead_seq >= l->dead_seq)
        return false;
    treap_append(&copies, st, &c->root, node_new(c, l->slot), last);
    return true;
}

struct letter *copies_add(struct engine_state *st, struct letter *l) {
    if (append_if_newest(st, l)) {
        l->is_spare = false;
        return NULL;
    }
    struct letter *first = first_copy(st, l);
    if (first && queue_at(st, slot_at(st, first->slot)->queue)->has_stale_copies) {
        first = copies_remove(st, first);
        assert(first == NULL); /* C4 */
    }
    const struct copy_key key = key_of(st, l->slot);
    l->is_spare = first && precedes(key_of(st, first->slot), key);
    treap_add(&copies, st, &st->copies.root, node_new(&st->copies, l->slot), &key);
    return l->is_spare ? NULL : first;
}

struct letter *copies_remove(struct engine_state *st, struct letter *l) {
    struct letter_copies *c = &st->copies;
    uint32_t node = treap_last(&copies, st, c->root);
    const bool is_last = c->nodes[node].slot == l->slot;
    if (is_last) {
        treap_remove_last(&copies, st, &c->root, node);
    } else {
        const struct copy_key key = key_of(st, l->slot),
                              after = {key.dead_seq, key.rank, key.id + 1};
        node = treap_before(&copies, st, c->root, &after);
        assert(node && c->nodes[node].slot == l->slot);
        treap_remove(&copies, st, &c->root, node, &key);
    }
    c->nodes[node].left = c->free;
    c->free = node;
    struct letter *heir = l->is_spare || is_last ? NULL : successor(st, l);
    l->is_spare = false;
    return heir;
}

const struct slot *copy_next(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    bool is_indexed = slot_is_letter_copy(s, l) && queue_keeps_copies(queue_at(st, s->queue));
    const struct letter *next = is_indexed ? successor(st, l) : NULL;
    return next ? slot_at(st, next->slot) : NULL;
}

bool failure_is_shared(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l && (l->is_spare || copy_next(st, s));
}
