/* The ordered sets of a queue: treaps. A slot is in one set at a time, so one pair of links in the slot serves
 * all; adding at the end and taking from the front stay within a few hot slots. */
#include "engine/state/sets.h"

#include "engine/state/state.h"
#include "engine/state/treap.h"

#include <sys/param.h>

enum lane slot_lane(const struct slot *s) {
    return s->behind                ? LANE_BEHIND
           : s->was_suspended       ? LANE_RESUMED
           : s->crowd >= CROWD_MANY ? LANE_MANY + (s->crowd - CROWD_MANY)
           : s->again               ? LANE_RETRY
           : s->stays               ? LANE_STAYS
           : s->returned            ? LANE_RETURNED
                                    : LANE_NEW;
}

bool slot_is_retry(const struct slot *s) {
    return s->returned && (s->again || s->stays || s->was_suspended) && !s->is_resent;
}

unsigned line_number(unsigned lane, unsigned priority) {
    return lane * LANE_LINES + (PRIORITY_MOST - priority);
}

unsigned slot_line(const struct slot *s) {
    return line_number(slot_lane(s), s->priority);
}

uint64_t slot_arrival(const struct engine_state *st, const struct slot *s) {
    uint64_t arrival = s->extra ? extra_at(st, s->extra)->arrival : 0;
    return arrival ? arrival : s->id;
}

static uint64_t key_of(enum set set, unsigned line, uint64_t arrival) {
    return set == SET_READY ? (uint64_t)line << 53 | arrival : arrival;
}

/* The line after the last one has no key of its own. */
static uint64_t bound_of(enum set set, unsigned line, uint64_t arrival) {
    return set == SET_READY && line >= LINES ? UINT64_MAX : key_of(set, line, arrival);
}

static enum lane lane_of_key(uint64_t key) {
    return (enum lane)((key >> 53) / LANE_LINES);
}

struct set_key {
    enum set set;
    uint64_t key;
};

INLINED uint64_t key(const struct engine_state *st, const struct slot *s, enum set set) {
    return key_of(set, set == SET_READY ? slot_line(s) : 0, slot_arrival(st, s));
}

static void *at(const struct engine_state *st, uint32_t i) {
    return slot_at(st, i);
}

static struct treap_links links(void *item) {
    struct slot *s = item;
    return (struct treap_links){&s->left, &s->right};
}

static uint64_t number(const void *item) {
    return ((const struct slot *)item)->id;
}

static bool is_before(const struct engine_state *st, const void *item, const void *k) {
    const struct set_key *than = k;
    return key(st, item, than->set) < than->key;
}

static bool is_behind(const struct engine_state *st, const void *item, const void *k) {
    const struct set_key *than = k;
    return key(st, item, than->set) > than->key;
}

static const struct treap_kind slots = {at, links, number, is_before, is_behind};

void set_add(struct engine_state *st, struct queue *q, enum set set, uint32_t i) {
    const struct set_key k = {set, key(st, slot_at(st, i), set)};
    if (set == SET_READY && k.key <= q->isolated_until[lane_of_key(k.key)])
        q->isolated_until[lane_of_key(k.key)] = k.key - 1;
    const bool was_empty = q->sets[set] == 0;
    treap_add_near_end(&slots, st, &q->sets[set], &q->last[set], i, &k);
    if (was_empty)
        evictable_update(st, q, set);
}

void set_remove(struct engine_state *st, struct queue *q, enum set set, uint32_t i) {
    if (!treap_remove_first(&slots, st, &q->sets[set], i)) {
        const struct set_key k = {set, key(st, slot_at(st, i), set)};
        treap_remove(&slots, st, &q->sets[set], i, &k);
    }
    if (q->last[set] == i)
        q->last[set] = 0;
    if (q->sets[set] == 0)
        evictable_update(st, q, set);
}

uint32_t set_first(const struct engine_state *st, const struct queue *q, enum set set) {
    return treap_first(&slots, st, q->sets[set]);
}

uint32_t set_after(const struct engine_state *st, const struct queue *q, enum set set,
                   unsigned line, uint64_t arrival) {
    const struct set_key k = {set, bound_of(set, line, arrival)};
    return treap_behind(&slots, st, q->sets[set], &k);
}

uint32_t set_before(const struct engine_state *st, const struct queue *q, enum set set,
                    unsigned line, uint64_t arrival) {
    const struct set_key k = {set, bound_of(set, line, arrival)};
    return treap_before(&slots, st, q->sets[set], &k);
}

uint32_t lane_first_not_isolated(const struct engine_state *st, struct queue *q, enum lane lane) {
    const uint64_t start = key_of(SET_READY, lane * LANE_LINES, 0);
    for (unsigned n = 0; q->ready_in[lane] > 0 && n < SKIPPED_SLOTS_MAX; n++) {
        const struct set_key k = {SET_READY, MAX(start, q->isolated_until[lane])};
        const uint32_t i = treap_behind(&slots, st, q->sets[SET_READY], &k);
        if (!i || slot_lane(slot_at(st, i)) != lane)
            break;
        if (!slot_extra(st, slot_at(st, i))->is_alone)
            return i;
        q->isolated_until[lane] = key(st, slot_at(st, i), SET_READY);
    }
    return 0;
}

static uint32_t list_subtree(const struct engine_state *st, uint32_t i, uint64_t after,
                             uint32_t max, uint32_t *ret_slots) {
    uint32_t n = 0;
    while (i && n < max) {
        const struct slot *s = slot_at(st, i);
        if (slot_arrival(st, s) > after) {
            n += list_subtree(st, s->left, after, max - n, ret_slots + n);
            if (n < max)
                ret_slots[n++] = i;
        }
        i = s->right;
    }
    return n;
}

uint32_t set_list_after(const struct engine_state *st, const struct queue *q, enum set set,
                        uint64_t arrival, uint32_t max, uint32_t *ret_slots) {
    assert(set != SET_READY);
    return list_subtree(st, q->sets[set], arrival, max, ret_slots);
}
