/* What of queues lives only in memory. An entry is there as long as something needs it: a consumer, a
 * delivery, an owner, an x-expires; a queue without any of these costs nothing here. */
#include "amqp/front.h"
#include "engine/queues.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define EXPIRE_RETRY_MS 1000
#define LEFT "its connection ended" /* for the audit */

/* -- by name --------------------------------------------------------------------------------- */

struct amqp_queue *registry_find(struct amqp *a, struct span scoped) {
    struct hash_link *l = hash_table_first(&a->queues, hash64(scoped, 0));
    while (l != NULL && !span_equal(((struct amqp_queue *)l)->name, scoped))
        l = hash_table_next(l);
    return (struct amqp_queue *)l;
}

struct amqp_queue *registry_need(struct amqp *a, struct span scoped) {
    struct amqp_queue *q = registry_find(a, scoped);
    if (q != NULL)
        return q;
    /* the name lies behind it */
    q = mem_alloc(sizeof *q + scoped.n);
    uint8_t *name = (uint8_t *)(q + 1);
    if (scoped.n > 0)
        memcpy(name, scoped.p, scoped.n);
    q->amqp = a;
    q->name = q->source.name = span_of(name, scoped.n);
    q->expires_ms = -1;
    hash_table_add(&a->queues, &q->by_name, hash64(scoped, 0));
    return q;
}

/* -- waiting for messages -------------------------------------------------------------------- */

void registry_watch(struct amqp_queue *q) {
    struct service *s = q->amqp->service;
    if (q->subscriber.at != NULL)
        return;
    q->subscriber.take = queue_take;
    q->subscriber.is_group = true;
    enum err e = subscribers_add(&s->subscribers, service_now(s), q->name, &q->subscriber);
    assert(e == OK); /* it is there: nothing is made */
}

void registry_unwatch(struct amqp_queue *q) {
    if (q->subscriber.at != NULL)
        subscribers_remove(&q->amqp->service->subscribers, &q->subscriber);
}

/* -- life ------------------------------------------------------------------------------------ */

void registry_own(struct amqp_queue *q, struct session *s) {
    assert(q->owner == NULL);
    q->owner = s;
    q->next_owned = s->exclusive;
    q->link_owned = &s->exclusive;
    if (q->next_owned != NULL)
        q->next_owned->link_owned = &q->next_owned;
    s->exclusive = q;
}

static void disown(struct amqp_queue *q) {
    if (q->owner == NULL)
        return;
    *q->link_owned = q->next_owned;
    if (q->next_owned != NULL)
        q->next_owned->link_owned = q->link_owned;
    q->owner = NULL;
}

void registry_release(struct amqp_queue *q) {
    bool is_needed = q->source.refs > 0 || q->consumer_count > 0 || q->is_scheduled;
    if (!q->is_gone)
        is_needed = is_needed || q->owner != NULL || q->expires_ms >= 0;
    if (is_needed)
        return;
    registry_unwatch(q);
    if (!q->is_gone)
        hash_table_remove(&q->amqp->queues, &q->by_name);
    free(q);
}

void registry_gone(struct amqp_queue *q) {
    if (q->is_gone)
        return;
    q->is_gone = true;
    q->amqp->left_count -= q->is_left;
    hash_table_remove(&q->amqp->queues, &q->by_name); /* one made anew under that name is another */
    disown(q);
    q->source.refs++;
    while (q->consumers != NULL)
        consumer_end(q->consumers);
    registry_unwatch(q);
    q->source.refs--;
    registry_release(q);
}

enum err registry_delete(struct amqp *a, struct span scoped, struct span actor,
                         const char *reason) {
    const struct act act = {.actor = actor, .reason = span_str(reason)};
    enum err e = engine_queue_vacate(a->service->engine, service_now(a->service), scoped, &act);
    if (e != OK && e != ERR_NO_QUEUE)
        return e;
    struct amqp_queue *q = registry_find(a, scoped);
    if (q != NULL)
        registry_gone(q);
    return e;
}

void registry_session_end(struct session *s) {
    struct amqp *a = s->amqp;
    for (unsigned n = 0; s->exclusive != NULL; n++) {
        struct amqp_queue *q = s->exclusive;
        if (n < LIMIT_TICK_QUEUES) {
            enum err e = registry_delete(a, q->name, span_str("amqp"), LEFT);
            if (e == OK || e == ERR_NO_QUEUE)
                continue;
            log_warn("an exclusive queue is not deleted yet: %s", err_text(e)); /* no room */
        }
        disown(q);
        q->is_left = true;
        a->left_count++;
        q->expires_ms = 0;
        q->used_at = service_now(a->service);
        a->expire_at = 0;
    }
}

void registry_forget_left(struct amqp *a, struct span scoped) {
    struct amqp_queue *q = a->left_count > 0 ? registry_find(a, scoped) : NULL;
    if (q == NULL || !q->is_left)
        return;
    enum err e = registry_delete(a, scoped, span_str("amqp"), LEFT);
    if (e != OK && e != ERR_NO_QUEUE)
        log_warn("an exclusive queue is not deleted yet: %s", err_text(e));
}

/* -- x-expires -------------------------------------------------------------------------------- */

void registry_touch(struct amqp *a, struct span scoped, int64_t expires_ms) {
    struct amqp_queue *q = expires_ms >= 0 ? registry_need(a, scoped) : registry_find(a, scoped);
    if (q == NULL)
        return;
    q->used_at = service_now(a->service);
    q->expires_ms = expires_ms;
    if (expires_ms >= 0 && q->used_at + expires_ms < a->expire_at)
        a->expire_at = q->used_at + expires_ms;
    registry_release(q);
}

/* Uses that AMQP does not see: claims over HTTP, as those that wait. */
static void note_claims(struct amqp_queue *q, int64_t now) {
    struct queue_view v;
    if (engine_queue_brief(q->amqp->service->engine, q->name, &v) != OK)
        return;
    if (v.waiting > 0)
        q->used_at = now;
    else if (v.claimed_at > q->used_at)
        q->used_at = v.claimed_at;
}

/* The first of those after `from` in the table that has run out; NULL when there is none. *ret_next:
 * when the next one may. */
static struct amqp_queue *find_expired(struct amqp *a, int64_t now, unsigned *from,
                                       int64_t *ret_next) {
    for (; *from < a->queues.bucket_count; (*from)++) {
        for (struct hash_link *l = a->queues.buckets[*from]; l != NULL; l = l->next) {
            struct amqp_queue *q = (struct amqp_queue *)l;
            if (q->expires_ms < 0 || q->consumer_count > 0)
                continue;
            if (q->used_at + q->expires_ms <= now)
                note_claims(q, now);
            if (q->used_at + q->expires_ms <= now)
                return q;
            if (q->used_at + q->expires_ms < *ret_next)
                *ret_next = q->used_at + q->expires_ms;
        }
    }
    return NULL;
}

int64_t registry_expire(struct amqp *a, int64_t now) {
    struct span changed;
    int64_t expires_ms;
    /* It counts as used when that changes; those that were there before the start, at the start. */
    while (engine_expires_changed(a->service->engine, &changed, &expires_ms))
        registry_touch(a, changed, expires_ms);
    if (now < a->expire_at)
        return a->expire_at;
    int64_t next = TIME_NEVER;
    unsigned from = 0, budget = LIMIT_TICK_QUEUES;
    struct amqp_queue *q;
    while (next != now && (q = find_expired(a, now, &from, &next)) != NULL) {
        enum err e = registry_delete(a, q->name, span_str("amqp"), q->is_left ? LEFT : "x-expires");
        if (e == ERR_IN_USE) { /* a source counts as use */
            q->used_at = now + EXPIRE_RETRY_MS;
        } else if (e != OK && e != ERR_NO_QUEUE) {
            next = now + EXPIRE_RETRY_MS;
            break;
        }
        if (--budget == 0)
            next = now; /* the rest in the next turn */
    }
    a->expire_at = next;
    return next;
}
