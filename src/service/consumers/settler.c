#include "service/consumers/settler.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "service/consumers/internal.h"

#include <stdlib.h>
#include <string.h>

/* An outcome that waits for disk space or for a prefetch. */
struct deferred {
    struct delivery_source *source;
    struct settle item;
};

struct abandoned {
    struct abandoned *next;
    void (*returned)(void *owner);
    void *owner;
    struct unsettled deliveries;
    struct settlement outcome;
};

/* Every batched or deferred outcome holds a reference to its source. */
struct settler {
    struct service *service;
    struct delivery_source *source; /* of the whole batch */
    size_t n;
    struct settle batch[LIMIT_BATCH];
    enum err results[LIMIT_BATCH];
    struct deferred *deferred;
    size_t deferred_count, deferred_cap;
    struct abandoned *abandoned, **abandoned_end;
    bool awaits_prefetch; /* of the next abandoned deliveries */
};

/* Returns false if it must be retried. Results of single items are ignored: a delivery may have been
 * settled through another protocol, or deleted with its queue. */
static bool settle(struct settler *t, struct delivery_source *source, const struct settle *items,
                   size_t n) {
    struct service *s = t->service;
    enum err e = engine_settle(s->engine, service_now(s), source->name, items, n, t->results);
    if (e != OK && e != ERR_NO_QUEUE)
        return false;
    queue_unref(queue_of(source), (unsigned)n);
    return true;
}

static void defer(struct settler *t, struct delivery_source *source, const struct settle *items,
                  size_t n) {
    if (t->deferred_count + n > t->deferred_cap) {
        t->deferred_cap = 2 * (t->deferred_count + n);
        t->deferred = mem_grow(t->deferred, t->deferred_cap * sizeof *t->deferred);
    }
    for (size_t i = 0; i < n; i++)
        t->deferred[t->deferred_count++] = (struct deferred){source, items[i]};
}

static void flush_batch(struct settler *t) {
    size_t n = t->n;
    t->n = 0;
    if (n > 0 && !settle(t, t->source, t->batch, n))
        defer(t, t->source, t->batch, n);
}

static bool settle_deferred(struct settler *t, const struct deferred *d) {
    return engine_prefetch_settle(t->service->engine, d->item.id, d->item.action) &&
           settle(t, d->source, &d->item, 1);
}

void settler_flush(struct settler *t) {
    size_t n = 0;
    while (n < t->deferred_count && settle_deferred(t, &t->deferred[n]))
        n++;
    if (n > 0) {
        t->deferred_count -= n;
        memmove(t->deferred, t->deferred + n, t->deferred_count * sizeof *t->deferred);
    }
    flush_batch(t);
}

void settler_add(struct settler *t, struct delivery_source *source, uint64_t id, uint32_t lease,
                 struct settlement outcome) {
    source->refs++;
    if (t->n == LIMIT_BATCH || t->source != source)
        flush_batch(t);
    t->source = source;
    struct settle *item = &t->batch[t->n++]; /* its other members are always zero */
    item->action = outcome.action;
    item->tried = outcome.tried;
    item->requeue = outcome.requeue;
    item->asks_retry = outcome.asks_retry;
    item->is_automatic = outcome.is_automatic;
    item->id = id;
    item->lease = lease;
    item->delay_ms = -1;
}

void settler_submit(struct settler *t, struct span queue, const struct settle *item) {
    const struct deferred d = {delivery_source_ref(t->service->consumers, queue), *item};
    if (t->deferred_count > 0 || !settle_deferred(t, &d))
        defer(t, d.source, item, 1);
}

struct prefetch {
    struct engine *engine;
    enum settle_action action;
};

static bool prefetch_delivery(void *ctx, const struct delivery *d) {
    const struct prefetch *p = ctx;
    return engine_prefetch_settle(p->engine, d->id, p->action);
}

bool settler_prefetch(struct settler *t, const struct unsettled *deliveries, uint64_t first_tag,
                      uint64_t last_tag, enum settle_action action) {
    return unsettled_all(deliveries, first_tag, last_tag, LIMIT_BATCH, prefetch_delivery,
                         &(struct prefetch){t->service->engine, action});
}

void settler_abandon(struct settler *t, struct unsettled *deliveries, struct settlement outcome,
                     void (*returned)(void *owner), void *owner) {
    struct abandoned *a = mem_alloc(sizeof *a);
    *a = (struct abandoned){
        .returned = returned, .owner = owner, .deliveries = *deliveries, .outcome = outcome};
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
    (void)ctx;
    delivery_source_unref(d->source);
}

static void return_delivery(void *ctx, const struct delivery *d) {
    struct settler *t = ctx;
    settler_add(t, d->source, d->id, d->lease, settlement_take(&t->abandoned->outcome));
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
        a->returned(a->owner);
    unsettled_release(&a->deliveries);
    free(a);
}

static bool may_return(const struct settler *t) {
    return t->abandoned != NULL && service_is_committed(t->service, t->service->step_end);
}

void settler_return_abandoned(struct settler *t) {
    if (!may_return(t))
        return;
    for (unsigned n = 0; n < LIMIT_AMQP_LEAVE && t->abandoned != NULL; n += LIMIT_BATCH) {
        t->awaits_prefetch =
            !settler_prefetch(t, &t->abandoned->deliveries, 0, UINT64_MAX, SETTLE_RETURN);
        if (t->awaits_prefetch)
            break;
        take_abandoned(t, LIMIT_BATCH, return_delivery);
    }
    service_step_done(t->service);
}

bool settler_is_busy(const struct settler *t) {
    return t->n > 0 || (may_return(t) && !t->awaits_prefetch);
}

bool settler_is_returning(const struct settler *t) {
    return t->abandoned != NULL;
}

struct settler *settler_new(struct service *s) {
    struct settler *t = mem_alloc(sizeof *t);
    t->service = s;
    t->abandoned_end = &t->abandoned;
    return t;
}

void settler_free(struct settler *t) {
    while (t->abandoned != NULL)
        take_abandoned(t, UINT32_MAX, drop_delivery);
    settler_flush(t);
    for (size_t i = 0; i < t->deferred_count; i++)
        delivery_source_unref(t->deferred[i].source);
    free(t->deferred);
    free(t);
}
