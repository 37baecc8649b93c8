/* Letters of a cause group: a treap by (died_at, dead_seq) through the letters' own links. */
#include "engine/state/state.h"
#include "engine/state/treap.h"

static struct letter_place place_of(const struct letter *l) {
    return (struct letter_place){l->died_at, l->dead_seq};
}

static bool comes_first(struct letter_place a, struct letter_place b) {
    return a.died_at != b.died_at ? a.died_at < b.died_at : a.dead_seq < b.dead_seq;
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
    return comes_first(place_of(item), *(const struct letter_place *)key);
}

static bool is_behind(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return comes_first(*(const struct letter_place *)key, place_of(item));
}

static const struct treap_kind letters = {at, links, number, is_before, is_behind};

void letters_add(struct engine_state *st, struct letter_set *set, uint32_t i) {
    const struct letter_place p = place_of(letter_at(st, i));
    treap_add_near_end(&letters, st, &set->root, &set->last, i, &p);
    if (set->count == 0 || p.died_at < set->earliest)
        set->earliest = p.died_at;
    if (set->count == 0 || p.died_at > set->latest)
        set->latest = p.died_at;
    set->count++;
}

void letters_remove(struct engine_state *st, struct letter_set *set, uint32_t i) {
    const struct letter_place p = place_of(letter_at(st, i));
    treap_remove(&letters, st, &set->root, i, &p);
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

uint32_t letters_above(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p) {
    return treap_behind(&letters, st, set->root, &p);
}

uint32_t letters_below(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p) {
    return treap_before(&letters, st, set->root, &p);
}
