/* Decides whether the workers are catching up with a backlog, for the alert `waiting` and for a queue's health. `wait_ms` is the time
 * for which a message may be ready. Pure functions; one owner. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct backlog_sample {
    int64_t at; /* 0 = none */
    uint64_t ready, deliveries;
};

/* Samples of one uninterrupted backlog, at least `step_ms` apart. Starts as zeros. */
struct backlog_trend {
    struct backlog_sample older, newer;
};

/* A sample without ready messages ends the backlog. */
void trend_add(struct backlog_trend *trend, struct backlog_sample current, int64_t step_ms);

static inline bool trend_is_known(const struct backlog_trend *trend) {
    return trend->older.at != 0;
}

/* True if the backlog will clear within ten times `wait_ms`. The trend must be known. */
bool trend_catches_up(const struct backlog_trend *trend, struct backlog_sample current,
                      int64_t wait_ms);
