#include "service/settler.h"

#include "base/mem.h"
#include "service/service.h"

#include <stdlib.h>
#include <string.h>

/* An outcome that waits for disk space. */
struct deferred {
    struct delivery_source *source;
    struct settle item;
};

struct abandoned {
    struct abandoned *next;
    void *owner;
    struct unsettled deliveries;
    enum tried tried;
};

/* Every batched or deferred outcome holds a reference to its source. */
struct settler {
    struct service *service;
    const struct settler_hooks *hooks;
    struct delivery_source *source; /* of the whole batch */
    size_t n;
    struct settle batch[LIMIT_BATCH];
    enum err results[LIMIT_BATCH];
    struct deferred *deferred;
    size_t deferred_count, deferred_cap;
    struct abandoned *abandoned, **abandoned_end;
};

/* Returns false if it must be retried. Results of single items are ignored: a delivery may have been
 * settled through another protocol, or deleted with its queue. */
static bool settle(struct settler *t, struct delivery_source *source, const struct settle *items,
                   size_t n) {
    struct service *s = t->service;
    enum err e = engine_settle(s->engine, service_now(s), source->name, items, n, t->results);
    if (e != OK && e != ERR_NO_QUEUE)
        return false;
    source->refs -= (unsigned)n;
    t->hooks->source_unreferenced(source);
    return true;
}

static void flush_batch(struct settler *t) {
    size_t n = t->n;
    t->n = 0;
    if (n == 0 || settle(t, t->source, t->batch, n))
        return;
    if (t->deferred_count + n > t->deferred_cap) {
        t->deferred_cap = 2 * (t->deferred_count + n);
        t->deferred = mem_grow(t->deferred, t->deferred_cap * sizeof *t->deferred);
    }
    for (size_t i = 0; i < n; i++)
        t->deferred[t->deferred_count++] = (struct deferred){t->source, t->batch[i]};
}

void settler_flush(struct settler *t) {
    size_t n = 0;
    while (n < t->deferred_count && settle(t, t->deferred[n].source, &t->deferred[n].item, 1))
        n++;
    if (n > 0) {
        t->deferred_count -= n;
        memmove(t->deferred, t->deferred + n, t->deferred_count * sizeof *t->deferred);
    }
    flush_batch(t);
}

void settler_add(struct settler *t, struct delivery_source *source, uint64_t id, uint32_t lease,
                 enum settle_action action, enum tried tried) {
    source->refs++;
    if (t->n == LIMIT_BATCH || t->source != source)
        flush_batch(t);
    t->source = source;
    struct settle *item = &t->batch[t->n++]; /* its other members are always zero */
    item->action = action;
    item->tried = tried;
    item->id = id;
    item->lease = lease;
    item->delay_ms = -1;
}

void settler_abandon(struct settler *t, struct unsettled *deliveries, enum tried tried,
                     void *owner) {
    struct abandoned *a = mem_alloc(sizeof *a);
    *a = (struct abandoned){.owner = owner, .deliveries = *deliveries, .tried = tried};
    *deliveries = (struct unsettled){0};
    *t->abandoned_end = a;
    t->abandoned_end = &a->next;
}

void settler_forget(struct settler *t, const void *owner) {
    for (struct abandoned *a = t->abandoned; a != NULL; a = a->next) {
        if (a->owner == owner)
            a->owner = NULL;
    }
}

static void drop_delivery(void *ctx, const struct delivery *d) {
    const struct settler *t = ctx;
    d->source->refs--;
    if (d->consumer != NULL)
        t->hooks->consumer_settled(d->consumer);
}

static void return_delivery(void *ctx, const struct delivery *d) {
    struct settler *t = ctx;
    settler_add(t, d->source, d->id, d->lease, SETTLE_RETURN, t->abandoned->tried);
    drop_delivery(t, d);
}

static void take_abandoned(struct settler *t, uint32_t max, delivery_taken *f) {
    struct abandoned *a = t->abandoned;
    if (unsettled_take_through(&a->deliveries, UINT64_MAX, max, f, t))
        return;
    t->abandoned = a->next;
    if (t->abandoned == NULL)
        t->abandoned_end = &t->abandoned;
    if (a->owner != NULL)
        t->hooks->returned(a->owner);
    unsettled_release(&a->deliveries);
    free(a);
}

bool settler_return_some(struct settler *t, uint32_t max) {
    if (t->abandoned != NULL)
        take_abandoned(t, max, return_delivery);
    return t->abandoned != NULL;
}

bool settler_is_returning(const struct settler *t) {
    return t->abandoned != NULL;
}

struct settler *settler_new(struct service *s, const struct settler_hooks *hooks) {
    struct settler *t = mem_alloc(sizeof *t);
    t->service = s;
    t->hooks = hooks;
    t->abandoned_end = &t->abandoned;
    return t;
}

void settler_free(struct settler *t) {
    if (t == NULL)
        return;
    while (t->abandoned != NULL)
        take_abandoned(t, UINT32_MAX, drop_delivery);
    settler_flush(t);
    free(t->deferred);
    free(t);
}
