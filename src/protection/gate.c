#include "protection/gate.h"

#include <sys/param.h>

enum { PROBE_INTERVAL_MIN_MS = 1000 };

void gate_change(struct gate *g, enum gate_state state, int64_t now) {
    const bool was_flowing = g->state == GATE_FLOWING;
    *g = (struct gate){.state = state,
                       .generation = now,
                       .since = was_flowing ? now : g->since,
                       .stops = state == GATE_FLOWING ? 0 : g->stops + (state == GATE_STOPPED),
                       .failure_ms = g->failure_ms};
}

int64_t gate_probe_at(const struct gate *g) {
    if (g->probes_out == 0)
        return g->until;
    const int doublings = 32 - __builtin_clz(g->probes_out);
    return MIN(g->until, g->probes_since + doublings * (2 * g->failure_ms + PROBE_INTERVAL_MIN_MS));
}

void gate_note_probe(struct gate *g, int64_t now) {
    g->until = now + MIN(MAX((now - g->since) / 10, PROBE_INTERVAL_MIN_MS), PROBE_INTERVAL_MAX_MS);
    if (g->probes_out++ == 0)
        g->probes_since = now;
}

void gate_note_duration(struct gate *g, int64_t failure_ms) {
    g->failure_ms = MAX(failure_ms, g->failure_ms / 2);
}
