#include "model/failure_trend.h"

#include <sys/param.h>

enum {
    RETRIES_MAX = 32,
    FAILED_RETRIES_MIN = 2,
    FAILURES_PER_RECOVERY = 4,
    FIRST_FAILURES_MIN = 10,
    SUCCESSES_PER_FAILURE = 3,
};

static int failed_retries(const struct failure_trend *t) {
    return __builtin_popcount(t->failed_retries);
}

static bool rarely_recovers(const struct failure_trend *t) {
    return FAILURES_PER_RECOVERY * (t->retry_count - failed_retries(t)) <= failed_retries(t);
}

static void add_retry(struct failure_trend *t, bool has_failed) {
    t->failed_retries = t->failed_retries << 1 | has_failed;
    t->retry_count = (uint8_t)MIN(t->retry_count + 1, RETRIES_MAX);
    if (failed_retries(t) < FAILED_RETRIES_MIN || !rarely_recovers(t))
        t->repeating_since = 0;
    else if (t->repeating_since == 0 && has_failed)
        t->repeating_since = t->last_failed_at;
}

static bool is_over(const struct failure_trend *t, struct trend_context c) {
    return t->began_at == 0 || (!c.has_messages && c.now - t->last_failed_at >= TREND_QUIET_MS);
}

void trend_note_failure(struct failure_trend *t, struct trend_context c, bool is_retry) {
    if (is_over(t, c)) {
        t->began_at = c.now;
        t->repeating_since = 0;
        t->first_failures = 0;
        t->successes_before = c.queue_successes;
    }
    t->last_failed_at = MAX(t->last_failed_at, c.now);
    if (is_retry)
        add_retry(t, true);
    else
        t->first_failures++;
}

void trend_note_recovery(struct failure_trend *t) {
    add_retry(t, false);
}

int64_t trend_failing_since(const struct failure_trend *t, struct trend_context c) {
    if (is_over(t, c))
        return 0;
    const int64_t until = c.has_messages ? c.now : t->last_failed_at;
    const bool is_widespread =
        rarely_recovers(t) && t->first_failures >= FIRST_FAILURES_MIN &&
        SUCCESSES_PER_FAILURE * t->first_failures >= c.queue_successes - t->successes_before;
    const int64_t since = is_widespread ? t->began_at : t->repeating_since;
    const int64_t hold_ms = t->retry_count > 0 ? TREND_HOLD_MS : TREND_UNRETRIED_HOLD_MS;
    return since != 0 && until - since >= hold_ms ? since : 0;
}
