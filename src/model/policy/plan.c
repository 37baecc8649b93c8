#include "model/policy/plan.h"

#include "model/policy/effective_policy.h"
#include "model/policy/probe_schedule.h"

#include <math.h>

#define DAY_S 86400.0

struct plan_inputs plan_inputs_none(void) {
    return (struct plan_inputs){
        .rate = PLAN_NOT_GIVEN,
        .outage_s = PLAN_NOT_GIVEN,
        .poison = PLAN_NOT_GIVEN,
        .handler_s = PLAN_NOT_GIVEN,
        .lease_s = PLAN_NOT_GIVEN,
        .transient = PLAN_NOT_GIVEN,
        .suspension_ms = OUTAGE_SECONDS_DEFAULT * INT64_C(1000),
    };
}

static double average_of(enum jitter jitter) {
    switch (jitter) {
    case JITTER_NONE:
        return 1;
    case JITTER_FULL:
        return 0.5;
    case JITTER_EQUAL:
        return 0.75;
    }
    return 1;
}

static double delay_s(const struct plan_inputs *in, unsigned n) {
    struct backoff plain = in->backoff;
    plain.jitter = JITTER_NONE;
    return fmax((double)backoff_delay_ms(&plain, n, 0) / 1000 * average_of(in->backoff.jitter),
                (double)requeue_retry_ms(&in->requeue_delay, n) / 1000);
}

/* Of a message: up to its last, or to the last within some time. */
struct retries {
    unsigned count;
    double seconds;
};

static struct retries retries_within(const struct plan_inputs *in, double most_s) {
    struct retries r = {0};
    for (unsigned n = 1; n < in->attempts; n++) {
        double next_s = r.seconds + delay_s(in, n);
        if (next_s > most_s)
            break;
        r.count = n;
        r.seconds = next_s;
    }
    return r;
}

static double runs_max(const struct plan_inputs *in) {
    if (in->retries_forever)
        return in->deliveries_max > 0 ? (double)in->deliveries_max : -1;
    const double attempts = fmax(in->attempts, in->rule_attempts);
    const bool has_free_runs = (in->protects || in->has_breaker) && attempts > 1;
    const double runs = attempts + (has_free_runs ? free_failures_max(in->suspension_ms) : 0);
    return in->deliveries_max > 0 ? fmin(runs, (double)in->deliveries_max) : runs;
}

static double survived_s(const struct plan_inputs *in, double horizon_s) {
    if (!in->protects || in->deliveries_max == 1 || in->attempts == 1)
        return horizon_s;
    const int64_t life_ms = in->ttl_s > 0 ? (int64_t)(in->ttl_s * 1000) : INT64_MAX;
    const double suspension_s =
        (double)suspension_max_ms(in->suspension_ms, life_ms, in->is_ordered) / 1000;
    const bool probes_use_attempts =
        in->deliveries_max > 0 &&
        in->deliveries_max < in->attempts + free_failures_max(in->suspension_ms);
    const double later_delays_s = probes_use_attempts ? 0 : fmax(0, horizon_s - delay_s(in, 1));
    return fmax(horizon_s, suspension_s + later_delays_s);
}

struct plan_results plan_compute(const struct plan_inputs *in) {
    bool has_rate = in->rate >= 0, has_attempts = in->attempts > 0;
    bool has_horizon = has_attempts && in->has_backoff;
    bool has_outage = has_rate && has_horizon && in->outage_s >= 0;
    bool has_poison = has_rate && in->poison >= 0, has_handler = in->handler_s >= 0;
    struct plan_results r = {-1, -1, -1, -1, -1, -1, -1, -1, -1, -1, false};
    if (has_attempts)
        r.runs_max = runs_max(in);
    if (has_horizon) {
        r.horizon_s = retries_within(in, (double)INFINITY).seconds;
        r.survived_s = survived_s(in, r.horizon_s);
    }
    if (has_horizon && in->ttl_s > 0 && in->ttl_s <= r.survived_s) {
        r.survived_s = in->ttl_s;
        r.outage_drops = in->drops_expired && !in->protects;
    }
    if (has_outage)
        r.outage_dead = fmax(0, in->outage_s - r.survived_s) * in->rate;
    if (has_outage && r.outage_drops) {
        r.outage_dropped = r.outage_dead;
        r.outage_dead = 0;
    }
    if (has_outage && !in->protects)
        r.outage_claims_per_s = retries_within(in, in->outage_s).count * in->rate;
    if (has_poison)
        r.poison_per_day = in->rate * in->poison * DAY_S;
    if (has_poison && has_handler && in->lease_s > 0)
        r.poison_workers = r.poison_per_day * in->handler_s / in->lease_s;
    if (has_poison && has_handler && has_attempts)
        r.poison_workers_limited = in->rate * in->poison * in->attempts * in->handler_s;
    if (has_rate && has_attempts && in->transient >= 0)
        r.false_dead_per_day = in->rate * DAY_S * pow(in->transient, in->attempts);
    return r;
}
