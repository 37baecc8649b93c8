/* A push queue delivers nothing for a while, because its endpoint asks for that or is overloaded (model/pushback.h). Pure functions. */
#pragma once

#include "base/bytes.h"
#include "protection/gate.h"

#define THROTTLE_WAIT_MAX_MS 60000        /* unless the endpoint asks for more */
#define THROTTLE_UNAVAILABLE_MAX_MS 10000 /* well below the interval of the breaker's probes */

struct throttle {
    /* It is stopped during a wait, and then probes until a call succeeds. `stops` is 0 after a success. */
    struct gate gate;
    int64_t last_until; /* the end of the last wait */
    int64_t resent_at;  /* the last time that a former dead letter failed for the first time here */
    bool is_requested;  /* the endpoint has specified this wait, so a success does not end it */
    bool has_tried_new; /* a message had its first delivery since the last wait ended */
    uint8_t cause_bytes;
    char cause[32];
};

/* With a `wait_ms` of 0, it backs off up to `backoff_max_ms`. Returns true if a wait begins; concurrent failures share one. */
bool throttle_wait(struct throttle *t, int64_t now, int64_t wait_ms, int64_t backoff_max_ms,
                   struct span cause);
/* Both return true if they end a wait. */
bool throttle_due(struct throttle *t, int64_t now);
bool throttle_note_success(struct throttle *t, int64_t now);

/* The first pushback after the last success, or 0. */
int64_t throttle_since(const struct throttle *t, int64_t now);

/* Repeated failures of the same messages say nothing about a new one, so one may interrupt a backoff. */
static inline bool throttle_blocks(const struct throttle *t, bool has_new) {
    return t->gate.state == GATE_STOPPED && (t->is_requested || t->has_tried_new || !has_new);
}

/* True after a whole round of calls without a success. */
static inline bool throttle_is_stalled(const struct throttle *t) {
    return t->gate.stops > 1;
}
