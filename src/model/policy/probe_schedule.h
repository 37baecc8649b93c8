/* How long one message may be suspended, and how often it may fail for free. Pure functions; any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/param.h>

/* The shortest with which a lone bad message that has five attempts runs at most 20 times in an hour. */
#define PROBE_WAIT_MAX_MS (390 * 1000)

/* How long a message may be suspended. An expiry may leave no dead letter, so the end of its `life_ms` is for its remaining attempts.
 * `is_harmful`: it blocks its key or crashes its worker. */
static inline int64_t suspension_max_ms(int64_t outage_ms, int64_t life_ms, bool is_harmful) {
    const int64_t margin_ms = MIN(life_ms / 2, MAX(life_ms / 10, 10000));
    return MIN(is_harmful ? outage_ms / 4 : outage_ms, life_ms - margin_ms);
}

/* The time from a failure until the message may be a probe. `free_failures` includes that failure, if it was free. */
static inline int64_t probe_wait_ms(uint32_t free_failures) {
    return free_failures == 0 ? 1000
                              : MIN(INT64_C(2000) << MIN(free_failures, 8), PROBE_WAIT_MAX_MS);
}

/* The maximum of free failures of a message: as many as there are waits that end within `outage_ms`, and at least one. */
static inline uint32_t free_failures_max(int64_t outage_ms) {
    uint32_t count = 0;
    for (; count < 8 && probe_wait_ms(count + 1) <= outage_ms; count++)
        outage_ms -= probe_wait_ms(count + 1);
    return 1 + count + (uint32_t)(outage_ms / PROBE_WAIT_MAX_MS);
}
