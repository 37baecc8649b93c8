#include "model/policy/requeue_delay.h"

#include <sys/param.h>

static int64_t multiply_up_to(int64_t ms, int64_t factor, int64_t max_ms) {
    return ms > max_ms / factor ? max_ms : ms * factor;
}

int64_t requeue_delay_ms(const struct requeue_delay *d, enum requeue kind, uint32_t n) {
    if (!requeue_delay_applies(d, kind))
        return 0;
    if (n == 0 || (kind == REQUEUE_RETURNED && d->grows_on_failures))
        n = 1;
    if (d->multiplier == 0)
        return multiply_up_to(d->min_ms, n, d->max_ms);
    int64_t ms = MIN(d->min_ms, d->max_ms);
    for (uint32_t i = 1; i < n && d->multiplier > 1 && ms < d->max_ms; i++)
        ms = multiply_up_to(ms, d->multiplier, d->max_ms);
    return ms;
}

int64_t requeue_retry_multiplier(const struct requeue_delay *d) {
    return d->grows_on_failures && !requeue_delay_applies(d, REQUEUE_FAILED) ? 1 : d->multiplier;
}

int64_t requeue_retry_ms(const struct requeue_delay *d, uint32_t n) {
    return requeue_delay_ms(
        d, requeue_delay_applies(d, REQUEUE_FAILED) ? REQUEUE_FAILED : REQUEUE_RETURNED, n);
}

/* A delivery limit can be too large for a loop over all waits. */
int64_t requeue_retries_total_ms(const struct requeue_delay *d, uint64_t count) {
    if (d->kinds == 0)
        return 0;
    const int64_t multiplier = requeue_retry_multiplier(d);
    uint64_t growing = 0; /* the waits before they become constant */
    double total_ms = 0;
    if (multiplier == 0) {
        growing = MIN(count, (uint64_t)(d->max_ms / d->min_ms));
        total_ms = (double)d->min_ms * (double)growing * (double)(growing + 1) / 2;
    } else if (multiplier > 1) {
        for (int64_t ms = d->min_ms; growing < count && ms < d->max_ms; growing++) {
            total_ms += (double)ms;
            ms = multiply_up_to(ms, multiplier, d->max_ms);
        }
    }
    const int64_t constant_ms = multiplier == 1 ? MIN(d->min_ms, d->max_ms) : d->max_ms;
    total_ms += (double)(count - growing) * (double)constant_ms;
    return (int64_t)MIN(total_ms, (double)REQUEUE_TOTAL_MS_MAX);
}
