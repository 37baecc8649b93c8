#include "engine/inspect/search/comparison_basis.h"

#include "engine/comparison_basis.h"
#include "engine/inspect/mask_scope.h"
#include "engine/masking.h"
#include "engine/store/context.h"

#include <assert.h>
#include <sys/param.h>

static_assert(LIMIT_QUEUE_NAME <= UINT8_MAX, "a name has one length byte");

static uint64_t hash_mask(const struct engine *e, struct span queue) {
    const struct json *mask = queue_mask(e, queue);
    if (mask == NULL)
        return 0;
    struct buf text = {.max = SIZE_MAX};
    json_dump(mask, &text);
    const uint64_t hash = hash64(buf_span(&text), hash64(queue, 0));
    buf_release(&text);
    return hash;
}

struct adding {
    struct comparison_basis *basis;
    const struct engine *engine;
};

static bool add_queue(void *ctx, struct span queue) {
    const struct adding *a = ctx;
    struct buf *queues = &a->basis->queues;
    for (struct span rest = buf_span(queues), known; audit_related_next(&rest, &known);)
        if (span_equal(known, queue))
            return true;
    if (queue.n > 0 && queue.n <= LIMIT_QUEUE_NAME) {
        buf_add_byte(queues, (uint8_t)queue.n);
        buf_add_span(queues, queue);
        a->basis->mask_hash += hash_mask(a->engine, queue);
    }
    return true;
}

void basis_add_masks(struct comparison_basis *b, const struct engine *e,
                     const struct message_view *m) {
    (void)mask_queues_each(e, m, add_queue, &(struct adding){b, e});
}

/* A redriven letter belongs to its cause until it succeeds. */
static bool belongs_to(const struct engine_state *st, uint64_t id, uint64_t cause) {
    const uint32_t i = slot_find(st, id);
    const struct slot *s = i != 0 ? slot_at(st, i) : NULL;
    if (s == NULL || s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED)
        return false;
    const struct retry_cause *retries = slot_retry_cause(st, s);
    const struct letter *l = slot_letter(st, s);
    return slot_is_unsorted(st, s) || (retries != NULL && retries->image.key == cause) ||
           (l != NULL && l->group != 0 && group_at(st, l->group)->image.key == cause);
}

bool basis_holds(const struct comparison_basis *b, const struct engine *e) {
    uint64_t mask_hash = 0;
    for (struct span rest = buf_span(&b->queues), queue; audit_related_next(&rest, &queue);)
        mask_hash += hash_mask(e, queue);
    size_t remaining = 0;
    for (size_t i = 0; i < b->id_count; i++)
        remaining += belongs_to(&e->st, b->ids[i], b->cause);
    return mask_hash == b->mask_hash && 2 * remaining > b->id_count;
}

bool engine_comparable_cause(const struct engine *e, int64_t now, uint64_t key,
                             struct comparable_cause *ret) {
    const struct engine_state *st = &e->st;
    const struct queue *q = cause_owner(st, key);
    if (q == NULL || !queue_has_successes(q))
        return false;
    *ret = (struct comparable_cause){.key = key,
                                     .successes = q->ledger.succeeded,
                                     .keep_succeeded_ms = q->effective.base.keep_succeeded_ms};
    int64_t failed_at = 0;
    for (const struct group *g = NULL; (g = cause_next_in(st, key, NULL, g));) {
        ret->messages += g->count;
        ret->arrivals += g->image.total;
        failed_at = MAX(failed_at, g->image.last_seen);
    }
    const struct retry_cause *retries = retry_cause_by_key(st, key);
    if (retries != NULL) {
        ret->messages += retries->count;
        ret->arrivals += retries->arrivals;
        failed_at = MAX(failed_at, retries->image.last_seen);
    }
    return ret->messages > 0 && now - failed_at <= ret->keep_succeeded_ms;
}

void engine_comparable_causes(const struct engine *e, int64_t now,
                              void (*f)(void *ctx, const struct comparable_cause *c), void *ctx) {
    const struct engine_state *st = &e->st;
    struct comparable_cause c;
    for (const struct group *g = NULL; (g = group_next_in(st, NULL, g));)
        if (g == cause_primary(st, g->image.key) &&
            engine_comparable_cause(e, now, g->image.key, &c))
            f(ctx, &c);
    for (const struct retry_cause *r = NULL; (r = retry_cause_next(st, NULL, r));)
        if (cause_primary(st, r->image.key) == NULL &&
            engine_comparable_cause(e, now, r->image.key, &c))
            f(ctx, &c);
}
