/* The doctor's checks of how long dead letters are kept. */
#include "doctor/check.h"
#include "doctor/durations.h"

#define EXPIRY_SOON_MS DAY_MS

#define KEEP_DEAD_LEAST_MS DAY_MS
#define KEEP_DEAD_AT_ALL_MS MINUTE_MS

void doctor_check_keeping(struct check *c) {
    int64_t keep_ms = c->q->policy->keep_dead_ms, horizon_ms = doctor_horizon_ms(c->q->policy);
    if (keep_ms == 0 || (keep_ms >= KEEP_DEAD_LEAST_MS && keep_ms >= horizon_ms))
        return;
    bool is_kept = keep_ms >= KEEP_DEAD_AT_ALL_MS;
    buf_add_str(&c->fact, "dead letters are discarded after ");
    doctor_put_time(&c->fact, keep_ms);
    if (!is_kept) {
        buf_add_str(&c->fact, ": failed messages are effectively lost");
    } else if (keep_ms < KEEP_DEAD_LEAST_MS) {
        buf_add_str(&c->fact, ": they can expire overnight, before they are reviewed");
    } else {
        buf_add_str(&c->fact, ", sooner than the ");
        doctor_put_span(&c->fact, horizon_ms);
        buf_add_str(&c->fact, " for which a message is retried");
    }
    buf_printf(&c->fix, "retention.dead_seconds: %snull to keep them",
               horizon_ms <= 14 * DAY_MS ? "1209600 (two weeks), or " : "");
    tell(c, is_kept ? "D02" : "D01", is_kept ? SEVERITY_WARN : SEVERITY_CRITICAL);
}

void doctor_check_expiry(struct check *c, const struct doctor_state *s) {
    if (s->soonest_expiry == 0 || s->soonest_expiry - s->now >= EXPIRY_SOON_MS)
        return;
    int64_t left_ms = s->soonest_expiry > s->now ? s->soonest_expiry - s->now : 0;
    buf_add_str(&c->fact, "retention discards the next dead letter in ");
    doctor_put_span(&c->fact, left_ms);
    fix_command(c, "dead",
                " 'expires:<1d'; redrive or export them, or raise "
                "retention.dead_seconds (a longer time to live protects only later letters)");
    tell(c, "D09", SEVERITY_CRITICAL);
}

/* SQS clients cannot see these, and expect retention to have deleted them. */
void doctor_check_expired(struct check *c, const struct doctor_state *s) {
    if (s->expired == 0 || c->q->policy->ttl_ms == 0 || c->q->policy->keep_dead_ms > 0)
        return;
    buf_add_str(&c->fact, "the queue keeps ");
    put_count(&c->fact, s->expired, "expired message");
    buf_add_str(&c->fact, " on disk as dead letters, with no time limit");
    fix_command(c, "dead",
                " reason:expired; redrive or discard them, or set retention.dead_seconds");
    tell(c, "D43", SEVERITY_WARN);
}
