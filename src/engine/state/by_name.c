#include "engine/state/by_name.h"

#include "base/hash.h"
#include "engine/state/state.h"
#include "engine/state/treap.h"
#include "model/policy/policy_extensions.h"

static bool comes_first(const struct queue_place *a, const struct queue_place *b) {
    int order = span_compare(a->target, b->target);
    if (order == 0)
        order = span_compare(a->name, b->name);
    return order != 0 ? order < 0 : a->number < b->number;
}

struct queue_place queue_place_of(const struct queue *q, bool is_source) {
    return (struct queue_place){.target = is_source ? q->effective.texts.target : span_of(NULL, 0),
                                .name = span_of(q->name, q->name_bytes),
                                .number = q->number};
}

static void *at(const struct engine_state *st, uint32_t i) {
    return queue_at(st, i);
}

static uint64_t number(const void *item) {
    return ((const struct queue *)item)->number;
}

/* A key with a target is one among the sources. */
static struct queue_place place_like(const struct queue *q, const struct queue_place *key) {
    return queue_place_of(q, key->target.n > 0);
}

static bool is_before(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    const struct queue_place p = place_like(item, key);
    return comes_first(&p, key);
}

static bool is_behind(const struct engine_state *st, const void *item, const void *key) {
    (void)st;
    const struct queue_place p = place_like(item, key);
    return comes_first(key, &p);
}

static struct treap_links links(void *item) {
    struct queue_links *l = &((struct queue *)item)->links;
    return (struct treap_links){&l->left, &l->right};
}

static struct treap_links source_links(void *item) {
    struct queue_links *l = &((struct queue *)item)->links;
    return (struct treap_links){&l->source_left, &l->source_right};
}

static const struct treap_kind all = {at, links, number, is_before, is_behind};
static const struct treap_kind sources = {at, source_links, number, is_before, is_behind};

static uint64_t topic_hash(struct span topic) {
    return hash64(topic, 0) | 1;
}

bool topic_takes_dead_letters(const struct engine_state *st, struct span topic) {
    return hash_table_first(&st->in_order.by_topic, topic_hash(topic)) != NULL;
}

void queue_leave_order(struct engine_state *st, struct queue *q) {
    st->topology.queue_listing.is_current = false;
    if (q->links.by_topic.hash != 0)
        hash_table_remove(&st->in_order.by_topic, &q->links.by_topic);
    q->links.by_topic.hash = 0;
    if (!q->name || q->dropping)
        return;
    struct queue_place p = queue_place_of(q, false);
    treap_remove(&all, st, &st->in_order.all, q->place, &p);
    p = queue_place_of(q, true);
    if (p.target.n > 0)
        treap_remove(&sources, st, &st->in_order.sources, q->place, &p);
}

void queue_enter_order(struct engine_state *st, struct queue *q) {
    if (!q->name || q->dropping)
        return;
    struct queue_place p = queue_place_of(q, false);
    treap_add(&all, st, &st->in_order.all, q->place, &p);
    p = queue_place_of(q, true);
    if (p.target.n > 0)
        treap_add(&sources, st, &st->in_order.sources, q->place, &p);
    const struct span topic = policy_dead_letter_topic(q->extensions);
    if (topic.n > 0 && !q->deleted_at)
        hash_table_add(&st->in_order.by_topic, &q->links.by_topic, topic_hash(topic));
}

struct queue *queue_behind(const struct engine_state *st, const struct queue_place *place) {
    if (place->target.n == 0) {
        uint32_t i = treap_behind(&all, st, st->in_order.all, place);
        return i ? queue_at(st, i) : NULL;
    }
    uint32_t i = treap_behind(&sources, st, st->in_order.sources, place);
    struct queue *q = i ? queue_at(st, i) : NULL;
    return q && span_equal(q->effective.texts.target, place->target) ? q : NULL;
}
