#include "protection/throttle.h"

#include <sys/param.h>

enum {
    WAIT_MIN_MS = 100,
    BREAK_MS =
        900000, /* longer than any call: a queue that had nothing to deliver was not throttled */
};

static void end_wait(struct throttle *t, int64_t now) {
    gate_change(&t->gate, t->gate.stops > 0 ? GATE_PROBING : GATE_FLOWING, now);
    t->is_requested = t->has_tried_new = false;
}

bool throttle_due(struct throttle *t, int64_t now) {
    const bool is_due = t->gate.state == GATE_STOPPED && t->gate.until <= now;
    if (is_due)
        end_wait(t, now);
    return is_due;
}

bool throttle_note_success(struct throttle *t, int64_t now) {
    const bool ends_wait = t->gate.state == GATE_STOPPED && !t->is_requested;
    t->gate.stops = 0;
    if (ends_wait || t->gate.state == GATE_PROBING)
        end_wait(t, now);
    return ends_wait;
}

int64_t throttle_since(const struct throttle *t, int64_t now) {
    return t->gate.stops > 0 && now - t->last_until <= BREAK_MS ? t->gate.since : 0;
}

bool throttle_wait(struct throttle *t, int64_t now, int64_t wait_ms, int64_t backoff_max_ms,
                   struct span cause) {
    struct gate *g = &t->gate;
    (void)throttle_due(t, now);
    const bool begins = g->state != GATE_STOPPED, is_first = throttle_since(t, now) == 0;
    if (begins)
        gate_change(g, GATE_STOPPED, now);
    if (is_first) {
        g->since = now;
        g->stops = 1;
    }
    if (begins && wait_ms == 0)
        g->until = now + MIN(WAIT_MIN_MS << MIN(g->stops - 1, 16), backoff_max_ms);
    g->until = t->last_until = MAX(g->until, now + wait_ms);
    t->is_requested |= wait_ms > 0;
    cause = span_cut_utf8(cause, sizeof t->cause);
    t->cause_bytes = (uint8_t)cause.n;
    if (cause.n > 0)
        memcpy(t->cause, cause.p, cause.n);
    return begins;
}
