/* The doctor's checks of a queue's workers and their leases. */
#include "base/number.h"
#include "doctor/check.h"
#include "doctor/durations.h"

#include <inttypes.h>

#define UNASKED_MOST_MS (10 * MINUTE_MS)

/* Below so many of them a share says nothing. */
#define ATTEMPTS_LEAST 100

/* The number of the bucket that holds the attempt which 99 of 100 do not exceed. */
static int p99_bucket(const uint64_t *durations, uint64_t *ret_attempts) {
    uint64_t attempts = 0, passed = 0;
    for (int n = 0; n < DOCTOR_ATTEMPT_BUCKETS; n++)
        attempts += durations[n];
    *ret_attempts = attempts;
    for (int n = 0; n < DOCTOR_ATTEMPT_BUCKETS; n++) {
        passed += durations[n];
        if (passed >= attempts - attempts / 100)
            return n;
    }
    return DOCTOR_ATTEMPT_BUCKETS - 1;
}

void doctor_check_lease(struct check *c, const struct doctor_state *s) {
    if (s->durations == NULL)
        return;
    uint64_t attempts;
    int bucket = p99_bucket(s->durations, &attempts);
    int64_t p99_ms = INT64_C(1) << bucket, lease_ms = c->q->policy->lease_ms;
    if (attempts < ATTEMPTS_LEAST || lease_ms >= p99_ms)
        return;
    buf_add_str(&c->fact, "the lease is ");
    doctor_put_time(&c->fact, lease_ms);
    buf_printf(&c->fact, ", and the slowest 1%% of %s attempts took more than ",
               number_grouped(attempts).text);
    doctor_put_time(&c->fact, p99_ms / 2);
    int64_t fit_s = (2 * p99_ms + SECOND_MS - 1) / SECOND_MS;
    buf_printf(&c->fix, "set lease_seconds: %" PRId64 ", or extend leases in the workers",
               fit_s < LIMIT_LEASE_SECONDS ? fit_s : LIMIT_LEASE_SECONDS);
    tell(c, "D05", s->are_redeliveries_rare ? SEVERITY_INFO : SEVERITY_WARN);
}

void doctor_check_workers(struct check *c, const struct doctor_state *s) {
    int64_t unasked_ms = s->now - s->asked_at;
    if (s->ready == 0 || s->is_paused || s->is_asked || unasked_ms <= UNASKED_MOST_MS ||
        s->use == USE_DELAY || s->use == USE_LETTERS || s->holds_replies)
        return;
    put_count(&c->fact, s->ready, "message");
    if (s->use == USE_UNREAD) {
        buf_add_str(&c->fact,
                    " ready that came from other queues, but the queue has never had a worker");
        buf_add_str(
            &c->fix,
            "start its workers; no action is needed if the queue only stores expired messages");
        tell(c, "D24", SEVERITY_INFO);
        return;
    }
    buf_add_str(&c->fact, " ready, and no worker has asked for work for ");
    doctor_put_span(&c->fact, unasked_ms);
    fix_command(c, "work", " -- COMMAND");
    tell(c, "D06", SEVERITY_CRITICAL);
}
