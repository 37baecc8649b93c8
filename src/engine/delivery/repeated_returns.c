#include "engine/delivery/repeated_returns.h"

#include "engine/state/suspended.h"
#include "model/policy/probe_schedule.h"

enum {
    RETURNS_TO_ISOLATE = 2, /* G1. One is routine, for example in a deployment */
    RETURNS_TO_WAIT = 5, /* G2. A short delivery limit or the crash limit ends the message first */
    RETURNS_MAX = 15,    /* of its four bits */
    READY_EXAMINED_MAX = 32,
};

/* A consumer that was promised the queue's order has to get the same message again, and a DLQ's letters are often only browsed. */
bool returns_are_counted(const struct engine *e, const struct slot *s) {
    if (!queue_at(&e->st, s->queue)->effective.protects)
        return false;
    const struct tracked_delivery *d = delivery_find(&e->st, s);
    return d != NULL && !d->keeps_order && !slot_is_letter_copy(s, slot_letter(&e->st, s));
}

/* If all ready messages keep coming back, as in an outage, a wait would help none of them, and only delay the recovery. */
static bool has_other_work(const struct engine_state *st, const struct queue *q) {
    uint32_t i = set_first(st, q, SET_READY);
    for (unsigned n = 0; i != 0 && n < READY_EXAMINED_MAX; n++) {
        const struct slot *s = slot_at(st, i);
        const struct tracked_delivery *d = delivery_find(st, s);
        if (d == NULL || d->returns < RETURNS_TO_WAIT)
            return true;
        i = set_after(st, q, SET_READY, slot_line(s), slot_arrival(st, s));
    }
    return i != 0;
}

/* Beyond RETURNS_TO_WAIT, `returns` counts the waits. An expiry may leave no dead letter, so the message gets a delivery before it. */
static int64_t take_wait_ms(struct tracked_delivery *d, int64_t expires_at, int64_t now) {
    if (d->returns < RETURNS_MAX)
        d->returns++;
    const int64_t ms = probe_wait_ms(d->returns - RETURNS_TO_WAIT);
    return expires_at != 0 ? MIN(ms, (expires_at - now) / 2) : ms;
}

struct return_verdict returns_note(struct engine *e, const struct slot *s, int64_t now,
                                   enum return_kind kind) {
    if (!returns_are_counted(e, s))
        return (struct return_verdict){0};
    const struct extra *x = slot_extra(&e->st, s);
    struct tracked_delivery *d = delivery_find(&e->st, s);
    const bool counts = kind != RETURN_FAILED;
    if (counts && d->returns < RETURNS_TO_WAIT)
        d->returns++;
    struct return_verdict v = {.is_isolated = d->returns >= RETURNS_TO_ISOLATE &&
                                              (kind == RETURN_IN_GROUP || x->is_alone)};
    if (counts && d->returns >= RETURNS_TO_WAIT &&
        has_other_work(&e->st, queue_at(&e->st, s->queue)))
        v.wait_ms = take_wait_ms(d, x->expires_at, now);
    return v;
}
