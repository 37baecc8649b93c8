/* Treaps: binary trees ordered by key, whose ranks (a hash of a number that never changes) keep them flat. The items
 * are named by numbers (0 = none) and hold their own links. A kind says how to read an item; all is inlined with it, so
 * that a kind costs what code of its own would. Internal to src/engine/state/. */
#pragma once

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

struct engine_state;

struct treap_links {
    uint32_t *left, *right;
};

/* `key` is the kind's own, as the caller has it. */
struct treap_kind {
    void *(*at)(const struct engine_state *st, uint32_t i);
    struct treap_links (*links)(void *item);
    uint64_t (*number)(const void *item);
    bool (*is_before)(const struct engine_state *st, const void *item, const void *key);
    bool (*is_behind)(const struct engine_state *st, const void *item, const void *key);
};

#define INLINED static inline __attribute__((always_inline))

INLINED uint32_t treap_rank(const struct treap_kind *k, const void *item) {
    uint64_t x = k->number(item) * UINT64_C(0x9e3779b97f4a7c15);
    x ^= x >> 32;
    return (uint32_t)((x * UINT64_C(0xd6e8feb86659fd93)) >> 32);
}

INLINED void treap_add(const struct treap_kind *k, const struct engine_state *st, uint32_t *root,
                       uint32_t i, const void *key) {
    void *added = k->at(st, i);
    uint32_t rank = treap_rank(k, added);
    uint32_t *link = root;
    while (*link) {
        void *item = k->at(st, *link);
        if (treap_rank(k, item) < rank)
            break;
        link = k->is_behind(st, item, key) ? k->links(item).left : k->links(item).right;
    }
    /* The new one takes this place; what was below is split between its two sides. */
    uint32_t below = *link, *left = k->links(added).left, *right = k->links(added).right;
    *link = i;
    while (below) {
        void *item = k->at(st, below);
        if (k->is_before(st, item, key)) {
            *left = below;
            left = k->links(item).right;
            below = *left;
        } else {
            assert(k->is_behind(st, item, key));
            *right = below;
            right = k->links(item).left;
            below = *right;
        }
    }
    *left = *right = 0;
}

/* The same behind `last`, the last one there is: half of the new ones hang below it. */
INLINED void treap_append(const struct treap_kind *k, const struct engine_state *st, uint32_t *root,
                          uint32_t i, uint32_t last) {
    void *added = k->at(st, i), *item = k->at(st, last);
    uint32_t rank = treap_rank(k, added), *link = root;
    if (treap_rank(k, item) >= rank)
        link = k->links(item).right;
    while (*link && treap_rank(k, item = k->at(st, *link)) >= rank)
        link = k->links(item).right;
    *k->links(added).left = *link;
    *k->links(added).right = 0;
    *link = i;
}

INLINED void treap_remove(const struct treap_kind *k, const struct engine_state *st, uint32_t *root,
                          uint32_t i, const void *key) {
    uint32_t *link = root;
    while (*link != i) {
        assert(*link != 0);
        void *item = k->at(st, *link);
        link = k->is_behind(st, item, key) ? k->links(item).left : k->links(item).right;
    }
    const struct treap_links gone = k->links(k->at(st, i));
    uint32_t left = *gone.left, right = *gone.right;
    while (left && right) {
        void *l = k->at(st, left), *r = k->at(st, right);
        if (treap_rank(k, l) >= treap_rank(k, r)) {
            *link = left;
            link = k->links(l).right;
            left = *link;
        } else {
            *link = right;
            link = k->links(r).left;
            right = *link;
        }
    }
    *link = left ? left : right;
}

/* Removes `i` if it is the first item, which takes no comparison of keys. */
INLINED bool treap_remove_first(const struct treap_kind *k, const struct engine_state *st,
                                uint32_t *root, uint32_t i) {
    const struct treap_links gone = k->links(k->at(st, i));
    if (*gone.left)
        return false;
    uint32_t *link = root;
    for (; *link != i; link = k->links(k->at(st, *link)).left)
        if (!*link)
            return false;
    *link = *gone.right;
    return true;
}

/* Removes `i`, which must be the last item. */
INLINED void treap_remove_last(const struct treap_kind *k, const struct engine_state *st,
                               uint32_t *root, uint32_t i) {
    uint32_t *link = root;
    while (*link != i) {
        assert(*link != 0);
        link = k->links(k->at(st, *link)).right;
    }
    *link = *k->links(k->at(st, i)).left;
}

INLINED uint32_t treap_first(const struct treap_kind *k, const struct engine_state *st,
                             uint32_t root) {
    uint32_t i = root;
    for (uint32_t next = i; next; next = *k->links(k->at(st, i)).left)
        i = next;
    return i;
}

INLINED uint32_t treap_last(const struct treap_kind *k, const struct engine_state *st,
                            uint32_t root) {
    uint32_t i = root;
    for (uint32_t next = i; next; next = *k->links(k->at(st, i)).right)
        i = next;
    return i;
}

/* Like treap_add, but fast for an item that follows all others. `*last` caches the last item; 0 = not known. */
INLINED void treap_add_near_end(const struct treap_kind *k, const struct engine_state *st,
                                uint32_t *root, uint32_t *last, uint32_t i, const void *key) {
    uint32_t previous = *last ? *last : treap_last(k, st, *root);
    bool is_last = !previous || k->is_before(st, k->at(st, previous), key);
    if (previous && is_last)
        treap_append(k, st, root, i, previous);
    else
        treap_add(k, st, root, i, key);
    *last = is_last ? i : previous;
}

/* The nearest one behind the key, or before it; 0 = none. */
INLINED uint32_t treap_behind(const struct treap_kind *k, const struct engine_state *st,
                              uint32_t root, const void *key) {
    uint32_t best = 0;
    for (uint32_t i = root; i;) {
        void *item = k->at(st, i);
        bool is_behind = k->is_behind(st, item, key);
        best = is_behind ? i : best;
        i = is_behind ? *k->links(item).left : *k->links(item).right;
    }
    return best;
}

INLINED uint32_t treap_before(const struct treap_kind *k, const struct engine_state *st,
                              uint32_t root, const void *key) {
    uint32_t best = 0;
    for (uint32_t i = root; i;) {
        void *item = k->at(st, i);
        bool is_before = k->is_before(st, item, key);
        best = is_before ? i : best;
        i = is_before ? *k->links(item).right : *k->links(item).left;
    }
    return best;
}
