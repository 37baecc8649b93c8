#include "engine/listings.h"

#include "base/mem.h"
#include "engine/store/context.h"
#include "model/scope.h"

#include <stdlib.h>

static void cache_begin(struct listing_cache *c, size_t count_max) {
    c->names = mem_grow(c->names, (count_max + 1) * sizeof *c->names);
    c->count = 0;
}

/* Sorts the names and removes repeated ones. */
static void cache_finish(struct listing_cache *c, int (*compare)(const void *a, const void *b)) {
    qsort(c->names, c->count, sizeof *c->names, compare);
    size_t n = 0;
    for (size_t i = 0; i < c->count; i++) {
        if (n == 0 || c->names[n - 1].p != c->names[i].p)
            c->names[n++] = c->names[i];
    }
    c->count = n;
    c->is_current = true;
}

/* -- queues ------------------------------------------------------------------------------------ */

static struct span vhost_of(struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return vhost;
}

static int compare_scoped(const void *left, const void *right) {
    const struct span *a = left, *b = right;
    int order = span_compare(vhost_of(*a), vhost_of(*b));
    return order != 0 ? order : span_compare(*a, *b);
}

/* The number of names whose vhost sorts before `vhost`, or with `is_inclusive` also equals it. */
static size_t count_before(const struct listing_cache *c, struct span vhost, bool is_inclusive) {
    size_t low = 0, high = c->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int order = span_compare(vhost_of(c->names[middle]), vhost);
        if (order < 0 || (order == 0 && is_inclusive))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct name_listing engine_queue_listing(struct engine *e, struct span vhost) {
    struct listing_cache *c = &e->st.topology.queue_listing;
    if (!c->is_current) {
        cache_begin(c, e->st.queue_count);
        for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
            const struct queue *q = queue_at(&e->st, i);
            if (q->name && !q->dropping && !q->deleted_at)
                c->names[c->count++] = queue_name(q);
        }
        cache_finish(c, compare_scoped);
    }
    if (vhost.n == 0)
        return (struct name_listing){c->names, c->count};
    size_t first = count_before(c, vhost, false);
    return (struct name_listing){c->names + first, count_before(c, vhost, true) - first};
}

/* -- subscriptions ----------------------------------------------------------------------------- */

static struct span last_segment(struct span name) {
    const uint8_t *slash = memrchr(name.p, '/', name.n);
    return slash ? span_of(slash + 1, name.n - (size_t)(slash + 1 - name.p)) : name;
}

static int compare_last_segments(const void *left, const void *right) {
    const struct span *a = left, *b = right;
    int order = span_compare(last_segment(*a), last_segment(*b));
    return order != 0 ? order : span_compare(*a, *b);
}

struct name_listing engine_subscription_listing(struct engine *e, struct span topic) {
    struct listing_cache *c = &e->st.topology.subscription_listing;
    const struct exchange *x = exchange_by_name(&e->st, topic);
    if (!x)
        return (struct name_listing){0};
    if (!c->is_current || c->exchange != x->number) {
        cache_begin(c, x->from);
        c->exchange = x->number;
        for (uint32_t i = x->first; i; i = binding_at(&e->st, i)->next) {
            const struct binding *b = binding_at(&e->st, i);
            if (!b->to_exchange)
                c->names[c->count++] = queue_name(queue_at(&e->st, b->to));
        }
        cache_finish(c, compare_last_segments);
    }
    return (struct name_listing){c->names, c->count};
}
