/* The recent observations behind a queue's breaker, retry budget, rate limit and doctor. Not durable. Loop thread. */
#pragma once

#include <stdint.h>

#define GUARD_BUCKETS 16
struct guard {
    /* outcomes of the breaker's window, claims and retries of the budget's, by time */
    int64_t outcome_at[GUARD_BUCKETS], claim_at[GUARD_BUCKETS];
    uint32_t succeeded[GUARD_BUCKETS], failed[GUARD_BUCKETS];
    uint32_t claims[GUARD_BUCKETS], retries[GUARD_BUCKETS];
    uint32_t probes_out, probes_good; /* half open */
    uint64_t durations[32];           /* of attempts: 2^n milliseconds, since the start */
    int64_t usual_attempt_ms;         /* see struct longest_attempt */
    uint64_t timed_successes;
    /* the rate: millionths of a message that could go at that time (0 = none went yet) */
    int64_t tokens, tokens_at;
    int64_t token_due; /* when the next one may go that had to wait, 0 = none did */
};
