/* The largest value of the current minute and the one before it. Reading resets nothing, so every reader who comes at least once a
 * minute sees each peak. It starts zeroed, and its times never go back. */
#pragma once

#include <stdint.h>
#include <sys/param.h>

#define RECENT_MAX_PERIOD_US INT64_C(60000000)

struct recent_max {
    int64_t period; /* of `current` */
    int64_t current, previous;
};

static inline void recent_max_add(struct recent_max *m, int64_t now_us, int64_t value) {
    const int64_t period = now_us / RECENT_MAX_PERIOD_US;
    if (period != m->period)
        *m = (struct recent_max){.period = period,
                                 .previous = period == m->period + 1 ? m->current : 0};
    m->current = MAX(m->current, value);
}

static inline int64_t recent_max_get(struct recent_max m, int64_t now_us) {
    recent_max_add(&m, now_us, 0);
    return MAX(m.current, m.previous);
}
