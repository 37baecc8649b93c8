/* Decides whether a cause is failing, from the outcomes of its retries (docs/design/causes.md#failing-causes). Pure; any thread.
 *
 * A cause is failing when either condition has held for TREND_HOLD_MS:
 * F1 At least two of its latest retries failed, and at most a fifth of them succeeded.
 * F2 No more than that succeeded, and it has failed at least ten messages and a quarter of the queue's work. This covers long backoffs.
 * Until a retry has run, TREND_UNRETRIED_HOLD_MS applies, because a recovery may be about to come. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define TREND_HOLD_MS 45000
#define TREND_UNRETRIED_HOLD_MS 90000
#define TREND_QUIET_MS 60000 /* without a message or a failure, after which an episode is over */

/* Zeros are the initial state. */
struct failure_trend {
    uint32_t failed_retries; /* a bit for each of the latest 32 retries */
    uint8_t retry_count;     /* the bits in use */
    int64_t repeating_since; /* F1; 0 = it does not hold */
    int64_t began_at, last_failed_at;
    uint64_t first_failures, successes_before; /* of the episode */
};

/* The cause and its queue at one time. */
struct trend_context {
    int64_t now;
    bool has_messages;
    uint64_t queue_successes; /* a total */
};

/* Call before the failed message is counted in `has_messages`. */
void trend_note_failure(struct failure_trend *t, struct trend_context c, bool is_retry);
void trend_note_recovery(struct failure_trend *t);
/* 0 if the cause is not failing. */
int64_t trend_failing_since(const struct failure_trend *t, struct trend_context c);
