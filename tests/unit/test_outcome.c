/* The failure decision, as a table. */
#include "check.h"
#include "engine/delivery/outcome.h"

static const struct effective_policy
    plain = {.returns_max = -1},
    five = {.base.deliveries_max = 5, .returns_max = -1},
    many = {.base.deliveries_max = 1000, .returns_max = -1},
    cloud = {.returns_max = -1, .is_cloud_queue = true},
    pubsub = {.base.max_retries = 5, .returns_max = -1, .retries_are_deliveries = true},
    returns = {.returns_max = 2}, strict = {.returns_max = 2, .failures_are_returns = true},
    once = {.base.deliveries_max = 1, .returns_max = -1},
    protect = {.returns_max = -1, .protects = true, .counts_requeues = true},
    protect_five = {.base.deliveries_max = 5,
                    .returns_max = -1,
                    .protects = true,
                    .counts_requeues = true},
    opted_out = {.returns_max = -1, .protects = true},
    retrying = {
        .returns_max = -1, .protects = true, .counts_requeues = true, .retries_rejected = true};
static const struct rule dead = {.action = RULE_DEAD}, release = {.action = RULE_RELEASE},
                         pauses = {.action = RULE_PAUSE},
                         patient = {.action = RULE_RETRY, .max_retries = 10},
                         single = {.action = RULE_RETRY, .max_retries = 1};

/* The outcome, the earlier failures, max_retries and the deliveries so far. */
#define AFTER(o, failures, max, n)                                                                 \
    .outcome = OUTCOME_##o, .retry_count = (failures), .max_retries = (max), .deliveries = (n)
#define RETRY(n) .retry_count = (n), .is_error = true
#define REQUEUED .retry_count = 0
#define FREE(why, n) .excuse = EXCUSE_##why, .retry_count = (n)
#define DEAD(why, n) .is_fatal = true, .reason = REASON_##why, .retry_count = (n)
#define EXCUSED(why, n) .excuse = EXCUSE_##why, .retry_count = (n), .is_error = true
#define OWN .has_own_limit = true
#define REQUEUE .is_requeue = true
#define HOOK .asks_retry = true
#define BEHIND .is_left_behind = true
#define SUSPENDED .judgement.excuse = EXCUSE_OUTAGE
#define POISON .is_worker_lost = true, .follows_poison = true
#define OPEN .breaker = BREAKER_OPEN

static const struct {
    const struct effective_policy *policy;
    struct attempt attempt;
    struct decision expected;
} rows[] = {
    {&plain, {AFTER(FAILED, 1, 3, 2), .is_isolated = true}, {RETRY(2)}},
    {&plain, {AFTER(FAILED, 2, 3, 3), .is_batched = true}, {DEAD(MAX_RETRIES, 3)}},
    {&plain, {AFTER(PERMANENT, 0, 3, 1), OPEN}, {DEAD(PERMANENT, 1)}},
    {&plain, {AFTER(REJECTED, 255, 3, 1), OPEN}, {DEAD(REJECTED, 255)}},
    /* An isolated message that is lost beside others is spared, but not without end */
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), .is_isolated = true, .had_neighbors = true,
      .exempt_deliveries = 1},
     {FREE(NEIGHBOR, 2), .is_isolated = true, .is_exempt = true}},
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), .is_isolated = true, .had_neighbors = true,
      .exempt_deliveries = 2},
     {DEAD(LEASE_EXPIRED, 3)}},
    /* It is never spared beyond a delivery limit, so poison makes the isolation begin earlier */
    {&returns, {AFTER(CONSUMER_LOST, 0, 1, 3), .is_isolated = true}, {DEAD(DELIVERY_LIMIT, 0)}},
    {&five,
     {AFTER(LEASE_EXPIRED, 4, 9, 5), .is_isolated = true, .had_suspects = true},
     {DEAD(DELIVERY_LIMIT, 5)}},
    {&five, {AFTER(LEASE_EXPIRED, 0, 9, 1), POISON}, {RETRY(1)}},
    {&five, {AFTER(LEASE_EXPIRED, 1, 9, 2), .is_worker_lost = true}, {RETRY(2)}},
    {&five, {AFTER(LEASE_EXPIRED, 1, 9, 2), POISON}, {RETRY(2), .is_isolated = true}},
    {&five, {AFTER(CONSUMER_LOST, 0, 9, 2), POISON}, {REQUEUED, .is_isolated = true}},
    {&many,
     {AFTER(LEASE_EXPIRED, 2, 3, 4), .is_isolated = true, .had_neighbors = true},
     {FREE(NEIGHBOR, 2), .is_isolated = true}},
    {&many,
     {AFTER(LEASE_EXPIRED, 2, 3, 5), .is_isolated = true, .had_neighbors = true},
     {DEAD(LEASE_EXPIRED, 3)}},
    {&pubsub, {AFTER(LEASE_EXPIRED, 4, 5, 5), .is_batched = true}, {DEAD(LEASE_EXPIRED, 5)}},
    /* Expired leases and isolation */
    {&plain, {AFTER(LEASE_EXPIRED, 0, 3, 1)}, {RETRY(1)}},
    {&plain, {AFTER(LEASE_EXPIRED, 1, 3, 2)}, {RETRY(2), .is_isolated = true}},
    {&plain, {AFTER(LEASE_EXPIRED, 2, 3, 3)}, {DEAD(LEASE_EXPIRED, 3)}},
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), .is_batched = true},
     {EXCUSED(BATCH, 2), .is_isolated = true}},
    {&five, {AFTER(LEASE_EXPIRED, 0, 9, 4)}, {RETRY(1), .is_isolated = true}},
    {&five, {AFTER(LEASE_EXPIRED, 2, 3, 5), .is_batched = true}, {DEAD(DELIVERY_LIMIT, 3)}},
    /* Delivery limits */
    {&five, {AFTER(FAILED, 0, 9, 5)}, {DEAD(DELIVERY_LIMIT, 1)}},
    {&returns, {AFTER(FAILED, 0, 9, 3)}, {RETRY(1)}},
    {&strict, {AFTER(FAILED, 0, 9, 3)}, {DEAD(DELIVERY_LIMIT, 1)}},
    {&plain, {AFTER(FAILED, 249, 250, 250)}, {DEAD(MAX_RETRIES, 250)}},
    {&many, {AFTER(LEASE_EXPIRED, 248, 250, 998)}, {RETRY(248)}},
    {&many, {AFTER(FAILED, 248, 250, 1000)}, {DEAD(DELIVERY_LIMIT, 248)}},
    {&cloud, {AFTER(FAILED, 248, 250, 100000)}, {RETRY(248)}},
    {&cloud, {AFTER(FAILED, 19, 20, 20)}, {DEAD(MAX_RETRIES, 20)}},
    /* Rules */
    {&plain, {AFTER(FAILED, 0, 3, 1), .rule = &dead, OPEN}, {DEAD(PERMANENT, 1)}},
    {&plain, {AFTER(FAILED, 2, 3, 3), .rule = &patient}, {RETRY(3)}},
    {&plain, {AFTER(FAILED, 2, 3, 3), .rule = &release, .matches_breaker = true}, {FREE(RULE, 2)}},
    {&plain,
     {AFTER(FAILED, 2, 3, 3), .rule = &pauses, OPEN},
     {FREE(BREAKER, 2), .is_exempt = true, .is_outage_sign = true}},
    /* Pushback */
    {&plain,
     {AFTER(PUSHED_BACK, 2, 3, 5), .matches_breaker = true},
     {FREE(PUSHBACK, 2), .is_exempt = true}},
    {&five, {AFTER(PUSHED_BACK, 2, 3, 4)}, {FREE(PUSHBACK, 2)}},
    {&five, {AFTER(PUSHED_BACK, 2, 3, 5)}, {DEAD(DELIVERY_LIMIT, 3)}},
    {&five, {AFTER(PUSHED_BACK, 2, 3, 5), OPEN}, {FREE(BREAKER, 2), .is_exempt = true}},
    {&plain, {AFTER(PUSHED_BACK, 0, 3, 1), .rule = &dead}, {DEAD(PERMANENT, 1)}},
    {&plain, {AFTER(PUSHED_BACK, 0, 3, 1), .rule = &patient, .matches_breaker = true}, {RETRY(1)}},
    /* The breaker */
    {&plain, {AFTER(FAILED, 0, 3, 1), .matches_breaker = true}, {RETRY(1), .is_outage_sign = true}},
    {&plain, {AFTER(FAILED, 2, 3, 3), OPEN}, {DEAD(MAX_RETRIES, 3)}},
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), OPEN, .is_isolated = true},
     {FREE(BREAKER, 2), .is_isolated = true, .is_exempt = true, .is_outage_sign = true}},
    /* The protection, which never adds a delivery to a limit */
    {&five, {AFTER(FAILED, 2, 3, 4), SUSPENDED}, {EXCUSED(OUTAGE, 2)}},
    {&five, {AFTER(FAILED, 0, 9, 5), SUSPENDED}, {DEAD(DELIVERY_LIMIT, 1)}},
    {&pubsub, {AFTER(FAILED, 1, 5, 5), SUSPENDED}, {DEAD(MAX_RETRIES, 2)}},
    {&plain, {AFTER(FAILED, 2, 3, 3), .judgement.excuse = EXCUSE_WORKER}, {EXCUSED(WORKER, 2)}},
    {&plain, {AFTER(FAILED, 2, 3, 3), SUSPENDED, .is_isolated = true}, {EXCUSED(OUTAGE, 2)}},
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), SUSPENDED, .is_isolated = true},
     {EXCUSED(OUTAGE, 2), .is_isolated = true}},
    {&plain, {AFTER(PERMANENT, 0, 3, 1), SUSPENDED}, {DEAD(PERMANENT, 1)}},
    {&plain,
     {AFTER(RETURNED, 0, 3, 5), .is_crash = true, .is_isolated = true, SUSPENDED},
     {EXCUSED(OUTAGE, 0), .is_isolated = true}},
    {&returns,
     {AFTER(RETURNED, 0, 1, 3), .is_worker_lost = true, SUSPENDED},
     {DEAD(DELIVERY_LIMIT, 0)}},
    {&plain, {AFTER(CONSUMER_LOST, 0, 1, 3), SUSPENDED}, {REQUEUED}},
    /* A rejection is final, unless the queue or a hook asks for a retry */
    {&protect, {AFTER(REJECTED, 0, 3, 1), SUSPENDED, .rule = &release}, {DEAD(REJECTED, 1)}},
    {&protect,
     {AFTER(REJECTED, 0, 3, 1), OPEN, .matches_breaker = true},
     {DEAD(REJECTED, 1), .is_outage_sign = true}},
    {&protect, {AFTER(REJECTED, 0, 3, 1), HOOK}, {RETRY(1)}},
    {&protect, {AFTER(REJECTED, 2, 3, 3), HOOK}, {DEAD(REJECTED, 3)}},
    {&protect, {AFTER(REJECTED, 2, 3, 3), HOOK, SUSPENDED}, {EXCUSED(OUTAGE, 2)}},
    {&protect, {AFTER(REJECTED, 0, 3, 1), HOOK, .is_marked_final = true}, {DEAD(REJECTED, 1)}},
    {&protect, {AFTER(REJECTED, 0, 3, 1), HOOK, .keeps_order = true}, {DEAD(REJECTED, 1)}},
    {&protect, {AFTER(REJECTED, 0, 3, 1), HOOK, .is_letter = true}, {DEAD(REJECTED, 1)}},
    {&plain, {AFTER(REJECTED, 0, 3, 1), HOOK}, {DEAD(REJECTED, 1)}},
    {&opted_out, {AFTER(REJECTED, 0, 3, 1), HOOK}, {DEAD(REJECTED, 1)}},
    {&retrying, {AFTER(REJECTED, 0, 3, 1), .is_marked_final = true}, {RETRY(1)}},
    {&retrying, {AFTER(REJECTED, 0, 3, 1), .has_successor = true}, {DEAD(REJECTED, 1)}},
    {&protect, {AFTER(LEASE_EXPIRED, 0, 3, 1), .is_marked_final = true}, {DEAD(PERMANENT, 1)}},
    {&retrying, {AFTER(LEASE_EXPIRED, 0, 3, 1), .is_marked_final = true}, {RETRY(1)}},
    /* A requeue is a protected failure */
    {&protect, {AFTER(RETURNED, 0, 3, 1), REQUEUE}, {RETRY(1)}},
    {&protect, {AFTER(RETURNED, 2, 3, 3), REQUEUE, SUSPENDED}, {EXCUSED(OUTAGE, 2)}},
    {&protect, {AFTER(RETURNED, 0, 3, 1), REQUEUE, .keeps_order = true}, {REQUEUED}},
    {&opted_out, {AFTER(RETURNED, 0, 3, 1), REQUEUE}, {REQUEUED}},
    {&protect,
     {AFTER(RETURNED, 0, 3, 1), REQUEUE, .is_unsettled = true, .is_scheduled = true},
     {FREE(PREFETCHED, 0), .is_exempt = true}},
    /* A message's own limit and any limit of 1 are exact */
    {&protect, {AFTER(FAILED, 0, 1, 1), SUSPENDED}, {DEAD(MAX_RETRIES, 1)}},
    {&protect, {AFTER(FAILED, 0, 3, 1), SUSPENDED, .rule = &single}, {DEAD(MAX_RETRIES, 1)}},
    {&protect, {AFTER(FAILED, 0, 3, 1), SUSPENDED, OWN}, {RETRY(1)}},
    {&protect,
     {AFTER(FAILED, 2, 3, 3), .judgement.excuse = EXCUSE_WORKER, OWN},
     {DEAD(MAX_RETRIES, 3)}},
    {&protect, {AFTER(FAILED, 2, 3, 3), .rule = &patient, OWN}, {DEAD(MAX_RETRIES, 3)}},
    {&protect, {AFTER(FAILED, 0, 1, 1), .rule = &patient}, {RETRY(1)}},
    {&protect, {AFTER(FAILED, 2, 3, 3), .rule = &release, OWN}, {FREE(RULE, 2)}},
    {&cloud, {AFTER(FAILED, 249, 250, 250), OWN}, {DEAD(MAX_RETRIES, 250)}},
    {&plain,
     {AFTER(FAILED, 0, 1, 1), OPEN, .matches_breaker = true},
     {DEAD(MAX_RETRIES, 1), .is_outage_sign = true}},
    {&once,
     {AFTER(LEASE_EXPIRED, 0, 3, 1), OPEN},
     {DEAD(DELIVERY_LIMIT, 1), .is_outage_sign = true}},
    {&plain, {AFTER(LEASE_EXPIRED, 0, 1, 1), .is_batched = true}, {DEAD(LEASE_EXPIRED, 1)}},
    {&plain,
     {AFTER(LEASE_EXPIRED, 2, 3, 3), OWN, .is_isolated = true, .had_suspects = true},
     {DEAD(LEASE_EXPIRED, 3)}},
    {&protect, {AFTER(CONSUMER_LOST, 0, 1, 1), .is_worker_lost = true}, {DEAD(MAX_RETRIES, 1)}},
    {&protect, {AFTER(NEVER_ATTEMPTED, 0, 1, 1)}, {FREE(PREFETCHED, 0), .is_exempt = true}},
    {&protect, {AFTER(RETURNED, 0, 1, 1), REQUEUE, .is_letter = true}, {REQUEUED}},
    /* The rest of an ordered batch uses no attempt, but a delivery */
    {&protect, {AFTER(LEASE_EXPIRED, 0, 3, 1), BEHIND}, {REQUEUED}},
    {&protect, {AFTER(LEASE_EXPIRED, 0, 3, 2), BEHIND}, {REQUEUED, .is_isolated = true}},
    {&protect_five, {AFTER(FAILED, 0, 9, 4), BEHIND}, {REQUEUED, .is_isolated = true}},
    {&protect_five, {AFTER(FAILED, 0, 9, 5), BEHIND}, {DEAD(DELIVERY_LIMIT, 1)}},
    {&protect, {AFTER(LEASE_EXPIRED, 0, 1, 1), BEHIND}, {DEAD(LEASE_EXPIRED, 1)}},
    /* Returns */
    {&returns, {AFTER(RETURNED, 0, 1, 2)}, {REQUEUED}},
    {&returns, {AFTER(RETURNED, 0, 1, 3)}, {DEAD(DELIVERY_LIMIT, 0)}},
    {&returns, {AFTER(RETURNED, 0, 1, 3), OPEN}, {FREE(BREAKER, 0), .is_exempt = true}},
    {&returns,
     {AFTER(RETURNED, 0, 1, 3), .breaker = BREAKER_HALF_OPEN},
     {FREE(BREAKER, 0), .is_exempt = true, .is_outage_sign = true}},
    {&returns, {AFTER(NEVER_ATTEMPTED, 0, 1, 3)}, {FREE(PREFETCHED, 0), .is_exempt = true}},
    {&returns, {AFTER(CONSUMER_LOST, 0, 1, 1)}, {REQUEUED}},
    {&returns, {AFTER(CONSUMER_LOST, 0, 1, 2)}, {REQUEUED, .is_isolated = true}},
    {&returns, {AFTER(CONSUMER_LOST, 0, 1, 3)}, {DEAD(DELIVERY_LIMIT, 0)}},
};

static void each_row_holds(void) {
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct decision d = outcome_decide(rows[i].policy, &rows[i].attempt),
                              *x = &rows[i].expected;
        bool holds = d.is_fatal == x->is_fatal && d.excuse == x->excuse &&
                     (!d.is_fatal || d.reason == x->reason) && d.retry_count == x->retry_count &&
                     d.is_isolated == x->is_isolated && d.is_exempt == x->is_exempt &&
                     d.is_error == x->is_error && d.is_outage_sign == x->is_outage_sign;
        if (!holds)
            printf("# row %zu\n", i);
        CHECK(holds);
    }
}

int main(void) {
    RUN(each_row_holds);
    return check_done();
}
