#include "engine/state/binding_order.h"

#include "engine/state/state.h"
#include "engine/state/treap.h"

/* -- by number: recovery may apply bindings in any order --------------------------------------- */

static void *at(const struct engine_state *st, uint32_t i) {
    return binding_at(st, i);
}

static struct treap_links links(void *item) {
    struct binding *b = item;
    return (struct treap_links){&b->left, &b->right};
}

static uint64_t number_of(const void *item) {
    return ((const struct binding *)item)->number;
}

static bool is_before(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return number_of(item) < *(const uint64_t *)key;
}

static bool is_after(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    return number_of(item) > *(const uint64_t *)key;
}

static const struct treap_kind by_number = {at, links, number_of, is_before, is_after};

uint32_t binding_after(const struct engine_state *st, const struct exchange *x, uint64_t number) {
    return treap_behind(&by_number, st, x->by_number, &number);
}

/* -- to archives ------------------------------------------------------------------------------- */

static void set_to_archive(struct engine_state *st, uint32_t place, bool to_archive) {
    struct binding *b = binding_at(st, place);
    if (b->to_archive == to_archive)
        return;
    b->to_archive = to_archive;
    uint32_t *link = &exchange_at(st, b->source)->first_to_archive;
    if (to_archive) {
        b->next_to_archive = *link;
        *link = place;
        return;
    }
    while (*link != place)
        link = &binding_at(st, *link)->next_to_archive;
    *link = b->next_to_archive;
}

void binding_order_update_queue(struct engine_state *st, const struct queue *q) {
    const bool is_archive = q->effective.archive.is_set;
    uint32_t i = binding_to(st, q->number, false);
    if (!i || binding_at(st, i)->to_archive == is_archive)
        return;
    for (; i; i = binding_at(st, i)->next_by_destination) {
        const struct binding *b = binding_at(st, i);
        if (!b->to_exchange && b->destination == q->number)
            set_to_archive(st, i, is_archive);
    }
}

/* -- both -------------------------------------------------------------------------------------- */

void binding_order_add(struct engine_state *st, uint32_t place) {
    const struct binding *b = binding_at(st, place);
    treap_add(&by_number, st, &exchange_at(st, b->source)->by_number, place, &b->number);
    set_to_archive(st, place, !b->to_exchange && queue_at(st, b->to)->effective.archive.is_set);
    st->topology.subscription_listing.is_current = false;
}

void binding_order_remove(struct engine_state *st, uint32_t place) {
    const struct binding *b = binding_at(st, place);
    treap_remove(&by_number, st, &exchange_at(st, b->source)->by_number, place, &b->number);
    set_to_archive(st, place, false);
    st->topology.subscription_listing.is_current = false;
}
