/* The state that holds deliveries back, for a circuit breaker, a throttled webhook, a failing worker and the suspended retries. Its
 * owner decides when it changes. Pure functions.
 *
 *     flowing --> stopped <--> probing --> flowing
 *        '------------------------^ */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define PROBE_INTERVAL_MAX_MS 10000

enum gate_state { GATE_FLOWING, GATE_STOPPED, GATE_PROBING };

struct gate {
    enum gate_state state;
    int64_t generation; /* the results of deliveries that began earlier are outdated */
    int64_t since;      /* when it last stopped flowing */
    int64_t until;      /* the end of the stop, or of the interval between two probes */
    uint32_t stops;     /* since it last flowed */
    uint32_t probes_out, probes_passed; /* in this generation */
    int64_t probes_since;               /* the oldest probe that is out */
    int64_t failure_ms;                 /* how long a failing attempt takes */
};

/* Begins a generation. */
void gate_change(struct gate *g, enum gate_state state, int64_t now);

static inline bool gate_is_current(const struct gate *g, int64_t claimed_at) {
    return claimed_at >= g->generation;
}

/* When the next paced probe may go. The interval is a tenth of the time without a flow, from 1 to 10 s. A probe that outlasts the
 * failures will probably succeed, so the number of such probes doubles. */
int64_t gate_probe_at(const struct gate *g);
void gate_note_probe(struct gate *g, int64_t now);
void gate_note_duration(struct gate *g, int64_t failure_ms);
