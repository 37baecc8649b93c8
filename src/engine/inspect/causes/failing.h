/* Applies the verdict of health/health.h to a queue's causes (src/health/README.md#failing-causes). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* The facts about the queue's failures, without those about pauses and stalls. */
struct health_facts failure_facts_of(const struct engine *e, const struct queue *q, int64_t now,
                                     const struct queue_failures *failures);
/* Zeros, at little cost, if the queue's failures do no harm. */
struct queue_failures queue_failures_of(const struct engine *e, const struct queue *q, int64_t now);

struct cause_health {
    bool
        is_involved; /* it has a significant part in the failures of `q`, or would have if it were not muted */
    int64_t
        failing_since; /* 0 until it has had that part for HEALTH_HOLD_MS, or has many steady deaths */
    bool is_steady;    /* steady_deaths.h */
};
struct cause_health cause_health_of(const struct engine *e, const struct queue *q, uint64_t key,
                                    int64_t now);

/* The time since which the breaker has not been closed. */
int64_t circuit_open_since(const struct queue *q);
/* The deaths or failures of a cause in the window that ends at `now`. */
uint64_t group_count_in_window(const struct record_group *r, int64_t now);
