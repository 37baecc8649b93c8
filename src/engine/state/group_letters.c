/* Letters of a cause group: a treap by (died_at, dead_seq) through the letters' own links. */
#include "engine/state/group_letters.h"

#include "engine/state/state.h"
#include "engine/state/treap.h"

static struct letter_place place_of(const struct letter *l) {
    return (struct letter_place){l->died_at, l->dead_seq};
}

static bool comes_first(struct letter_place a, struct letter_place b) {
    return a.died_at != b.died_at ? a.died_at < b.died_at : a.dead_seq < b.dead_seq;
}

/* Copies of one failure share a place. Only a deleted queue has several of them in a set (letter_copies.h). */
struct letter_key {
    struct letter_place place;
    uint32_t slot;
};

static struct letter_key key_of(const struct letter *l) {
    return (struct letter_key){place_of(l), l->slot};
}

static bool precedes(struct letter_key a, struct letter_key b) {
    return comes_first(a.place, b.place) || (!comes_first(b.place, a.place) && a.slot < b.slot);
}

static void *at(const struct engine_state *st, uint32_t i) {
    return letter_at(st, i);
}

static struct treap_links links(void *item) {
    struct letter *l = item;
    return (struct treap_links){&l->left, &l->right};
}

static uint64_t number(const void *item) {
    return ((const struct letter *)item)->dead_seq;
}

static bool is_before(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return precedes(key_of(item), *(const struct letter_key *)key);
}

static bool is_behind(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return precedes(*(const struct letter_key *)key, key_of(item));
}

static const struct treap_kind letters = {at, links, number, is_before, is_behind};

void letters_add(struct engine_state *st, struct letter_set *set, uint32_t i) {
    const struct letter_key key = key_of(letter_at(st, i));
    const struct letter_place p = key.place;
    treap_add_near_end(&letters, st, &set->root, &set->last, i, &key);
    if (set->count == 0 || p.died_at < set->earliest)
        set->earliest = p.died_at;
    if (set->count == 0 || p.died_at > set->latest)
        set->latest = p.died_at;
    set->count++;
}

void letters_remove(struct engine_state *st, struct letter_set *set, uint32_t i) {
    const struct letter_key key = key_of(letter_at(st, i));
    treap_remove(&letters, st, &set->root, i, &key);
    if (set->last == i)
        set->last = 0;
    set->count--;
}

uint32_t letters_first(const struct engine_state *st, const struct letter_set *set) {
    return treap_first(&letters, st, set->root);
}

uint32_t letters_last(const struct engine_state *st, const struct letter_set *set) {
    return treap_last(&letters, st, set->root);
}

uint32_t letters_successor(const struct engine_state *st, const struct letter_set *set,
                           uint32_t i) {
    const struct letter_key key = key_of(letter_at(st, i));
    return treap_behind(&letters, st, set->root, &key);
}

uint32_t letters_above(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p) {
    return treap_behind(&letters, st, set->root, &(struct letter_key){p, UINT32_MAX});
}

uint32_t letters_below(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p) {
    return treap_before(&letters, st, set->root, &(struct letter_key){p, 0});
}

/* -- pending letters --------------------------------------------------------------------------- */

/* The oldest letter need not expire first: a queue's TTL can change, and an undo clears a letter's. So each node of `moved` stores the
 * first letter to expire in its subtree, or 0, in the `next` of its extra. */

static struct extra *extra_of(const struct engine_state *st, uint32_t letter) {
    return extra_at(st, slot_at(st, letter_at(st, letter)->slot)->extra);
}

static uint32_t first_to_expire(const struct engine_state *st, uint32_t subtree) {
    return subtree != 0 ? extra_of(st, subtree)->next : 0;
}

static uint32_t sooner_of(const struct engine_state *st, uint32_t a, uint32_t b) {
    if (a == 0 || b == 0)
        return a != 0 ? a : b;
    return extra_of(st, a)->expires_at <= extra_of(st, b)->expires_at ? a : b;
}

/* Adding or removing a letter changes only the subtrees on the paths to its two neighbours. */
static void update_expiry(struct engine_state *st, uint32_t node, struct letter_place changed) {
    if (node == 0)
        return;
    const struct letter *l = letter_at(st, node);
    if (!comes_first(place_of(l), changed))
        update_expiry(st, l->left, changed);
    if (!comes_first(changed, place_of(l)))
        update_expiry(st, l->right, changed);
    const uint32_t below =
        sooner_of(st, first_to_expire(st, l->left), first_to_expire(st, l->right));
    struct extra *x = extra_of(st, node);
    x->next = sooner_of(st, below, x->expires_at != 0 ? node : 0);
}

void moved_letters_add(struct engine_state *st, struct group *g, uint32_t i) {
    const bool has_ttl =
        extra_of(st, i)->expires_at != 0 || first_to_expire(st, g->moved.root) != 0;
    extra_of(st, i)->next = 0;
    letters_add(st, &g->moved, i);
    if (has_ttl)
        update_expiry(st, g->moved.root, place_of(letter_at(st, i)));
}

void moved_letters_remove(struct engine_state *st, struct group *g, uint32_t i) {
    const bool had_ttl = first_to_expire(st, g->moved.root) != 0;
    extra_of(st, i)->next = 0;
    letters_remove(st, &g->moved, i);
    if (had_ttl)
        update_expiry(st, g->moved.root, place_of(letter_at(st, i)));
}

uint32_t moved_letters_first_to_expire(const struct engine_state *st, const struct group *g) {
    return first_to_expire(st, g->moved.root);
}
