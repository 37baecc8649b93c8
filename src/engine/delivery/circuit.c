#include "engine/delivery/circuit.h"

#include "base/glob.h"
#include "base/mem.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/selection.h"
#include "engine/delivery/suspension.h"
#include "engine/inspect/masking.h"
#include "engine/store/append.h"

#include <string.h>

enum { OPEN_MS_DEFAULT = 30000 }; /* for a `pause` rule */

struct breaker *breaker_of(struct queue *q) {
    struct guard *g = guard_of(q);
    if (g->breaker == NULL) {
        g->breaker = mem_alloc(sizeof *g->breaker);
        queue_memory_update(q);
    }
    breaker_follow(g->breaker, q->breaker, q->breaker_at);
    return g->breaker;
}

void circuit_changed(struct engine *e, struct queue *q) {
    (void)breaker_of(q);
    e->turned[e->turned_count++ % BREAKERS_TURNED] = q->number;
    if (!q->effective.protects) /* the protection was only its stand-in */
        suspension_reset(e, q, q->breaker_at);
}

static void change(struct engine *e, struct queue *q, int64_t now, enum breaker_state state,
                   struct span cause) {
    const struct breaker_policy *p = &q->effective.base.breaker;
    struct record_queue r = queue_image(q);
    r.breaker = state;
    r.breaker_at = now;
    r.breaker_until = 0;
    if (state == BREAKER_OPEN) {
        r.breaker_until = now + (p->is_on ? p->open_ms : OPEN_MS_DEFAULT);
        r.breaker_opened++;
        r.breaker_cause = span_cut_utf8(cause, LIMIT_ERROR_CLASS);
    }
    emit_queue(e, &r);
    circuit_changed(e, q);
}

struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (error_class.n == 0 || (!queue_is_tracked(q) && q->rules == NULL))
        return (struct span){0};
    const struct failure_facts facts = {.error_class = error_class};
    const struct span cause = span_cut_utf8(mask_cause(e, s, facts).error_class, LIMIT_ERROR_CLASS);
    return cause.n > 0 ? span_of(memcpy(storage, cause.p, cause.n), cause.n) : cause;
}

bool circuit_sees(const struct queue *q, struct span error_class) {
    if (q->effective.texts.breaker_error.n > 0)
        return glob_match(q->effective.texts.breaker_error, error_class);
    /* These statuses reject one payload, and come from an endpoint that is working. */
    return !q->effective.is_push ||
           !(span_equal_str(error_class, "Http413") || span_equal_str(error_class, "Http422"));
}

void circuit_due(struct engine *e, struct queue *q, int64_t now) {
    if (q->breaker == BREAKER_OPEN && q->breaker_until <= now)
        change(e, q, now, BREAKER_HALF_OPEN, (struct span){0});
}

size_t circuit_allows(struct queue *q, size_t wanted) {
    if (q->breaker == BREAKER_CLOSED)
        return wanted;
    return breaker_room(breaker_of(q), &q->effective.base.breaker, q->count[STATE_PROCESSING],
                        wanted);
}

void circuit_note_delivery(struct queue *q) {
    if (q->breaker == BREAKER_HALF_OPEN)
        breaker_of(q)->gate.probes_out++;
}

void circuit_note_end(struct engine *e, struct queue *q, const struct delivery_end *end) {
    if (q->breaker == BREAKER_CLOSED && !q->effective.base.breaker.is_on)
        return;
    const struct breaker_facts facts = {&q->effective, q->ready, queue_has_new(q)};
    const enum breaker_change c = breaker_note_end(breaker_of(q), &facts, end);
    if (c != BREAKER_STAYS)
        change(e, q, end->now, c == BREAKER_OPENS ? BREAKER_OPEN : BREAKER_CLOSED, end->cause);
    else if (q->breaker == BREAKER_HALF_OPEN && q->ready > 0)
        queue_wake(&e->st, q); /* a waiting consumer may have the next probe */
}

void circuit_open_by_rule(struct engine *e, const struct slot *s, const struct delivery_end *end) {
    struct queue *q = queue_at(&e->st, s->queue);
    const int64_t claimed_at = end->delivery ? end->delivery->claimed_at : (int64_t)s->updated_at;
    if (q->breaker != BREAKER_OPEN && gate_is_current(&breaker_of(q)->gate, claimed_at))
        change(e, q, end->now, BREAKER_OPEN, end->cause);
}
