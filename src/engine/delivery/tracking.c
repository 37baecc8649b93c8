#include "engine/delivery/tracking.h"

#include "base/mem.h"
#include "engine/delivery/arrival.h"
#include "engine/delivery/guard.h"
#include "engine/store/read.h"

#include <stdlib.h>
#include <sys/param.h>

/* The records have the indexes of the messages' extras, and their pages are allocated on demand. A record is not removed: its tag
 * shows whether it belongs to the current delivery of the message that has the extra now. */
enum { PAGE_RECORDS = 256 };
enum { POISON_KEPT_MS = 60 * 60 * 1000 };

static uint32_t tag_of(uint64_t id, uint32_t deliveries) {
    return (uint32_t)((id << 22 | deliveries) * UINT64_C(0x9e3779b97f4a7c15) >> 32) | 1;
}

static struct tracked_delivery *record_need(struct engine *e, uint32_t extra) {
    const uint32_t page = extra / PAGE_RECORDS;
    if (page >= e->delivery_page_count) {
        const uint32_t count = MAX(page + 1, 2 * e->delivery_page_count);
        e->delivery_pages = mem_grow(e->delivery_pages, count * sizeof(struct tracked_delivery *));
        while (e->delivery_page_count < count)
            e->delivery_pages[e->delivery_page_count++] = NULL;
    }
    if (e->delivery_pages[page] == NULL)
        e->delivery_pages[page] = mem_alloc(PAGE_RECORDS * sizeof(struct tracked_delivery));
    return &e->delivery_pages[page][extra % PAGE_RECORDS];
}

struct tracked_delivery *tracking_find(const struct engine *e, const struct slot *s) {
    const uint32_t page = s->extra / PAGE_RECORDS;
    if (page >= e->delivery_page_count || e->delivery_pages[page] == NULL)
        return NULL;
    struct tracked_delivery *d = &e->delivery_pages[page][s->extra % PAGE_RECORDS];
    return d->tag == tag_of(s->id, (uint32_t)s->deliveries) ? d : NULL;
}

bool tracking_keeps_order(const struct engine *e, const struct slot *s) {
    const struct tracked_delivery *d = tracking_find(e, s);
    return d != NULL && d->keeps_order;
}

void tracking_release(struct engine *e) {
    for (uint32_t i = 0; i < e->delivery_page_count; i++)
        free(e->delivery_pages[i]);
    free(e->delivery_pages);
}

struct protection *protection_of(struct queue *q) {
    struct guard *g = guard_of(q);
    if (g->protection == NULL)
        g->protection = protection_new();
    return g->protection;
}

bool queue_protects_now(struct queue *q, int64_t now) {
    return q->effective.protects ||
           (q->effective.base.breaker.is_on && protection_stands_in(protection_of(q), now));
}

/* The result is valid until the next read. */
static struct record_message read_head(struct engine *e, const struct slot *s) {
    struct record_message m;
    read_message_but(e, s, 0, &e->keys, &m);
    return m;
}

static uint32_t hash_key(const struct engine *e, struct span key) {
    return key.n > 0 ? (uint32_t)hash64(key, e->st.hash_seed) | 1 : 0;
}

void tracking_note_delivery(struct engine *e, const struct slot *s, const struct work_request *r,
                            bool is_new) {
    struct queue *q = queue_at(&e->st, s->queue);
    struct tracked_delivery *d = record_need(e, s->extra);
    const bool is_first_here = tries_of(&e->st, s) + s->untried == 1;
    if (is_first_here || d->tag != tag_of(s->id, (uint32_t)s->deliveries - 1)) {
        /* Reading it adds 6% to a cycle, and a success matters only for a key that has failed. */
        const bool needs_key =
            q->effective.base.breaker.is_on || protection_has_keys(protection_of(q));
        *d = (struct tracked_delivery){.key = needs_key ? hash_key(e, read_head(e, s).key) : 0};
    }
    d->tag = tag_of(s->id, (uint32_t)s->deliveries);
    protection_note_delivery(protection_of(q), r, is_new, d);
}

void tracking_forget_worker(struct engine *e, const struct slot *s) {
    struct tracked_delivery *d = tracking_find(e, s);
    if (d != NULL)
        d->worker = 0;
}

const struct tracked_delivery *tracking_note_success(struct engine *e, const struct slot *s,
                                                     int64_t now) {
    const struct tracked_delivery *d = tracking_find(e, s);
    const struct tracked_delivery unknown = {.claimed_at = (int64_t)s->updated_at};
    struct queue *q = queue_at(&e->st, s->queue);
    if (protection_note_success(protection_of(q), d != NULL ? d : &unknown, now) && q->ready > 0)
        queue_wake(&e->st, q);
    return d;
}

/* A death parks the key of a queue with `order: park`, and so would unblock nothing. */
static bool is_ordered(const struct engine_state *st, const struct slot *s) {
    const enum order order = queue_at(st, s->queue)->effective.base.order;
    return (order == ORDER_BLOCK || order == ORDER_BATCH) && slot_line_place(st, s) != NULL;
}

struct failure_source tracking_failure_source(const struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    /* A letter in a dead-letter queue keeps the time of a failure elsewhere. */
    const bool is_repeated =
        s->is_resent || x->retry_count > 0 || (x->first_failed_at && !x->letter);
    const struct tracked_delivery *d = tracking_find(e, s);
    return (struct failure_source){.delivery = d,
                                   .repeated_since = is_repeated ? MAX(x->first_failed_at, 1) : 0,
                                   .is_added_attempt =
                                       d != NULL && d->keeps_attempt && s->untried > 0,
                                   .is_ordered = !s->is_resent && is_ordered(&e->st, s)};
}

static void plan_review(struct engine *e, struct queue *q) {
    const int64_t at = protection_review_at(q->guard->protection);
    if (q->guard->review_at == at)
        return;
    q->guard->review_at = at;
    queue_plan_upkeep(&e->st, q);
}

/* B4: new messages still fail, or the breaker has kept them from being tried. */
static bool may_outage_continue(const struct queue *q, int64_t now) {
    const struct breaker_policy *p = &q->effective.base.breaker;
    return p->is_on && now - MAX(q->guard->new_message_failed_at, q->breaker_at) < p->window_ms;
}

enum blame tracking_note_failure(struct engine *e, const struct slot *s, int64_t now,
                                 struct tracked_failure failure) {
    struct queue *q = queue_at(&e->st, s->queue);
    const struct extra *x = slot_extra(&e->st, s);
    if (q->effective.is_push && x->retry_count > 0 && span_equal_str(failure.cause, "Timeout"))
        protection_note_slow_retry(protection_of(q), now);
    struct tracked_delivery unknown = {.claimed_at = (int64_t)s->updated_at};
    struct tracked_delivery *d = tracking_find(e, s);
    d = d != NULL ? d : &unknown;
    d->keeps_attempt = d->keeps_attempt && may_outage_continue(q, now);
    if (d->keeps_order || !(d->keeps_attempt || queue_protects_now(q, now)))
        return BLAME_MESSAGE;
    const struct record_message m = read_head(e, s);
    struct failed_attempt attempt = {.now = now,
                                     .first_failed_at = x->first_failed_at,
                                     .expires_at = x->expires_at,
                                     .ttl_ms = m.ttl_ms,
                                     .is_queue_filling = queue_is_over_half_full(q),
                                     .is_lost = failure.is_lost,
                                     .is_resent = s->is_resent,
                                     .matches_breaker = failure.matches_breaker,
                                     .is_ordered = is_ordered(&e->st, s),
                                     .error = failure.cause,
                                     .key = m.key};
    attempt.blocks_key = attempt.is_ordered && line_neighbor(&e->st, s, true) != 0;
    d->key = hash_key(e, attempt.key);
    const enum blame blame = protection_note_failure(protection_of(q), d, &attempt);
    plan_review(e, q);
    return blame;
}

void tracking_note_republish(struct engine *e, const struct slot *s, int64_t now,
                             struct span cause) {
    struct queue *q = queue_at(&e->st, s->queue);
    const struct tracked_delivery *d = tracking_find(e, s);
    if (d == NULL || d->keeps_order || !queue_protects_now(q, now))
        return;
    protection_note_republish(protection_of(q), d,
                              &(struct failed_attempt){.now = now, .error = cause});
    plan_review(e, q);
}

void tracking_note_lost_worker(struct engine *e, const struct slot *s, int64_t now) {
    if (s->lost_worker && tries_of(&e->st, s) > 1)
        guard_of(queue_at(&e->st, s->queue))->poison_at = now;
}

bool queue_has_had_poison(const struct queue *q, int64_t now) {
    const int64_t at = q->guard != NULL ? q->guard->poison_at : 0;
    return at != 0 && now - at < POISON_KEPT_MS;
}

void tracking_due(struct engine *e, struct queue *q, int64_t now) {
    if (q->guard == NULL || q->guard->review_at == 0)
        return;
    if (!queue_may_protect(q))
        protection_reset(q->guard->protection);
    protection_review(q->guard->protection, now);
    plan_review(e, q);
}
