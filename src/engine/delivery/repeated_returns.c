#include "engine/delivery/repeated_returns.h"

#include "engine/state/suspended.h"
#include "model/policy/probe_schedule.h"

enum {
    RETURNS_TO_ISOLATE = 2, /* G1. One is routine, for example in a deployment */
    RETURNS_TO_WAIT = 5, /* G2. A short delivery limit or the crash limit ends the message first */
};

/* A consumer that was promised the queue's order has to get the same message again, and a DLQ's letters are often only browsed. */
bool returns_are_counted(const struct engine *e, const struct slot *s) {
    if (!queue_at(&e->st, s->queue)->effective.protects)
        return false;
    const struct tracked_delivery *d = delivery_find(&e->st, s);
    return d != NULL && !d->keeps_order && !slot_is_letter_copy(s, slot_letter(&e->st, s));
}

/* An expiry may leave no dead letter, so the message gets another delivery before it. */
static int64_t wait_ms(const struct engine_state *st, const struct slot *s, int64_t now) {
    const uint32_t deliveries = tries_of(st, s) + s->untried;
    const int64_t ms = probe_wait_ms(1 + deliveries - MIN(deliveries, RETURNS_TO_WAIT));
    const int64_t expires_at = slot_extra(st, s)->expires_at;
    return expires_at != 0 ? MIN(ms, (expires_at - now) / 2) : ms;
}

struct return_verdict returns_note(struct engine *e, const struct slot *s, int64_t now,
                                   enum return_kind kind) {
    if (!returns_are_counted(e, s))
        return (struct return_verdict){0};
    struct tracked_delivery *d = delivery_find(&e->st, s);
    const bool counts = kind != RETURN_FAILED;
    if (counts && d->returns < RETURNS_TO_WAIT)
        d->returns++;
    return (struct return_verdict){
        .is_isolated = d->returns >= RETURNS_TO_ISOLATE &&
                       (kind == RETURN_IN_GROUP || slot_extra(&e->st, s)->is_alone),
        .wait_ms = counts && d->returns == RETURNS_TO_WAIT ? wait_ms(&e->st, s, now) : 0};
}
