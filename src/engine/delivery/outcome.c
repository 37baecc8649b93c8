#include "engine/delivery/outcome.h"

#include "base/limits.h"
#include "model/policy/inherited_attempts.h"

#include <sys/param.h>

#define RETRIES_UNLIMITED UINT32_MAX
#define RETRY_COUNT_SATURATED (LIMIT_POLICY_RETRIES - 2)
#define CRASH_DELIVERIES_MAX 5 /* in a queue without a delivery limit */
#define SPARED_MAX 2           /* losses of an isolated message beside others that it survives */

/* max_retries cannot exceed LIMIT_POLICY_RETRIES. At that value it yields to a higher delivery limit, and in a queue of SQS or Pub/Sub,
 * which have no such setting, to none. */
static uint32_t retry_limit(const struct effective_policy *p, const struct attempt *a) {
    const bool is_of_rule = a->rule && a->rule->max_retries;
    const uint32_t max = is_of_rule ? a->rule->max_retries : a->max_retries;
    if (a->has_own_limit)
        return MIN(max, a->max_retries);
    if (a->is_requeue && !is_of_rule && max == p->base.max_retries && requeues_are_unlimited(p))
        return RETRIES_UNLIMITED;
    const uint64_t deliveries_max = effective_delivery_limit(p, false);
    const bool yields =
        (deliveries_max != UNLIMITED && deliveries_max > max) || (p->is_cloud_queue && !is_of_rule);
    return max == LIMIT_POLICY_RETRIES && yields ? RETRIES_UNLIMITED : max;
}

static bool has_delivery_limit(const struct effective_policy *p, bool is_return) {
    return effective_delivery_limit(p, is_return) != UNLIMITED;
}

static bool allows_one_delivery(const struct effective_policy *p, const struct attempt *a) {
    return effective_delivery_limit(p, outcome_is_return(a->outcome)) == 1;
}

/* Unlike outcome_counts_every_run, this knows the error, whose rule may replace a queue's limit of 1. */
static bool has_exact_limit(const struct effective_policy *p, const struct attempt *a) {
    return a->has_own_limit || retry_limit(p, a) == 1 || allows_one_delivery(p, a);
}

static bool is_last_delivery(const struct effective_policy *p, uint32_t deliveries,
                             bool is_return) {
    return deliveries >= effective_delivery_limit(p, is_return);
}

/* A delivery limit allows no extra deliveries. Where poison crashes workers, the isolation therefore begins early enough to contain the
 * spared ones. */
static bool nears_delivery_limit(const struct effective_policy *p, const struct attempt *a,
                                 bool is_return) {
    const uint32_t spared = a->is_worker_lost && a->follows_poison ? SPARED_MAX : 0;
    return is_last_delivery(p, a->deliveries + 1 + spared, is_return);
}

static struct decision dead_letter(enum reason reason, unsigned retry_count) {
    return (struct decision){.is_fatal = true,
                             .reason = reason,
                             .retry_count =
                                 (uint8_t)(retry_count < UINT8_MAX ? retry_count : UINT8_MAX)};
}

/* The effects of each excuse, besides sparing an attempt of max_retries. */
static const struct {
    /* Whether the delivery is exempt from the delivery limits. Without one, exemptions count how often a suspect was spared. */
    enum { COUNTS, EXEMPT, EXEMPT_WITHOUT_LIMIT } delivery;
    bool is_error, ends_isolation;
} excuses[EXCUSE_COUNT] = {
    [EXCUSE_RULE] = {.delivery = COUNTS, .ends_isolation = true},
    [EXCUSE_BREAKER] = {.delivery = EXEMPT},
    [EXCUSE_PUSHBACK] = {.delivery = EXEMPT_WITHOUT_LIMIT},
    [EXCUSE_PREFETCHED] = {.delivery = EXEMPT},
    [EXCUSE_NEIGHBOR] = {.delivery = EXEMPT_WITHOUT_LIMIT},
    [EXCUSE_BATCH] = {.delivery = COUNTS, .is_error = true},
    [EXCUSE_OUTAGE] = {.delivery = COUNTS, .is_error = true},
    [EXCUSE_WORKER] = {.delivery = COUNTS, .is_error = true},
};

static struct decision free_retry(const struct effective_policy *p, const struct attempt *a,
                                  enum excuse excuse) {
    return (struct decision){.excuse = excuse,
                             .retry_count = a->retry_count,
                             .is_isolated = a->is_isolated && !excuses[excuse].ends_isolation,
                             .is_error = excuses[excuse].is_error,
                             .is_exempt =
                                 excuses[excuse].delivery == EXEMPT_WITHOUT_LIMIT
                                     ? !has_delivery_limit(p, outcome_is_return(a->outcome))
                                     : excuses[excuse].delivery == EXEMPT};
}

/* Healthy messages may run beside an isolated one, and any of them may be poison that is not yet suspected. The limit lets poison
 * die even if it is never alone. service/consumers/isolation.h bounds `had_suspects`. */
static bool is_spared(const struct attempt *a, uint32_t spared_before) {
    const bool had_neighbors = a->had_neighbors || a->outcome == OUTCOME_CONSUMER_LOST;
    return a->is_isolated && (a->had_suspects || (had_neighbors && spared_before < SPARED_MAX));
}

/* The earlier deliveries that used no attempt. */
static uint32_t free_deliveries(const struct effective_policy *p, const struct attempt *a) {
    const bool has_counted = has_delivery_limit(p, false) && a->deliveries > a->retry_count;
    return a->exempt_deliveries + (has_counted ? a->deliveries - 1 - a->retry_count : 0);
}

static struct decision apply_limits(const struct effective_policy *p, const struct attempt *a) {
    const uint32_t limit = retry_limit(p, a);
    unsigned count = a->retry_count + 1U;
    if (limit == RETRIES_UNLIMITED && count > RETRY_COUNT_SATURATED)
        count = RETRY_COUNT_SATURATED;
    const bool is_last = is_last_delivery(p, a->deliveries, false);
    const bool is_exact = has_exact_limit(p, a);
    if (count >= limit && !is_last && !is_exact && is_spared(a, free_deliveries(p, a)))
        return free_retry(p, a, EXCUSE_NEIGHBOR);
    bool is_expiry = a->outcome == OUTCOME_LEASE_EXPIRED;
    /* Another message of the batch may have hung the consumer. */
    bool may_be_innocent = is_expiry && a->is_batched && !is_exact;
    const bool is_at_max_retries =
        p->retries_are_deliveries && a->deliveries >= p->base.max_retries;
    if (is_at_max_retries || (count >= limit && !may_be_innocent))
        return dead_letter(is_expiry ? REASON_LEASE_EXPIRED : REASON_MAX_RETRIES, count);
    if (is_last)
        return dead_letter(REASON_DELIVERY_LIMIT, count);
    const bool nears_limit = count + 1 >= limit || nears_delivery_limit(p, a, false);
    struct decision d = count < limit
                            ? (struct decision){.retry_count = (uint8_t)count, .is_error = true}
                            : free_retry(p, a, EXCUSE_BATCH);
    d.is_isolated = (is_expiry || a->is_worker_lost || a->is_timeout) && nears_limit;
    return d;
}

/* Replaces a decision that would use an attempt without enough evidence. */
static struct decision apply_judgement(const struct effective_policy *p, const struct attempt *a,
                                       struct decision d) {
    const enum excuse excuse = a->judgement.excuse;
    if (excuse == EXCUSE_NONE || (d.excuse != EXCUSE_NONE && d.excuse != EXCUSE_BATCH) ||
        has_exact_limit(p, a) || is_last_delivery(p, a->deliveries, outcome_is_return(a->outcome)))
        return d;
    struct decision retry = free_retry(p, a, excuse);
    const bool may_be_poison = a->outcome != OUTCOME_FAILED || a->is_worker_lost || a->is_timeout;
    retry.is_isolated =
        may_be_poison &&
        (a->is_isolated || nears_delivery_limit(p, a, outcome_is_return(a->outcome)));
    retry.is_outage_sign = d.is_outage_sign;
    return retry;
}

static struct decision decide_failure(const struct effective_policy *p, const struct attempt *a) {
    const enum rule_action action = a->rule ? a->rule->action : RULE_RETRY;
    if (a->outcome == OUTCOME_PERMANENT || action == RULE_DEAD)
        return dead_letter(REASON_PERMANENT, a->retry_count + 1U);
    const bool is_outage = a->breaker != BREAKER_CLOSED;
    const enum excuse stated = is_outage ? EXCUSE_BREAKER : EXCUSE_RULE;
    if (action == RULE_RELEASE)
        return free_retry(p, a, stated);
    if (a->outcome == OUTCOME_PUSHED_BACK && !a->rule) {
        if (!is_outage && is_last_delivery(p, a->deliveries, false))
            return dead_letter(REASON_DELIVERY_LIMIT, a->retry_count + 1U);
        return free_retry(p, a, is_outage ? EXCUSE_BREAKER : EXCUSE_PUSHBACK);
    }
    /* During an outage, a consumer that hangs cannot report the class that the breaker filters on. */
    bool is_sign = action == RULE_PAUSE ||
                   (a->matches_breaker && a->outcome != OUTCOME_PUSHED_BACK) ||
                   (is_outage && a->outcome == OUTCOME_LEASE_EXPIRED);
    const bool is_free = action == RULE_PAUSE || (is_outage && is_sign && !has_exact_limit(p, a));
    struct decision d = is_free ? free_retry(p, a, stated) : apply_limits(p, a);
    d.is_outage_sign = is_sign;
    return apply_judgement(p, a, d);
}

static bool is_retried_by_rule(const struct attempt *a) {
    return a->rule == NULL || a->rule->action == RULE_RETRY;
}

static struct decision decide_rejection(const struct attempt *a) {
    struct decision d = dead_letter(REASON_REJECTED, a->retry_count + 1U);
    d.is_outage_sign = a->matches_breaker && is_retried_by_rule(a);
    return d;
}

/* It may have been run after all, so it is isolated when a failure would be. */
static struct decision decide_untouched(const struct effective_policy *p, const struct attempt *a) {
    struct decision d =
        free_retry(p, a, a->breaker != BREAKER_CLOSED ? EXCUSE_BREAKER : EXCUSE_NONE);
    d.is_isolated = d.excuse == EXCUSE_NONE &&
                    (a->deliveries + 1 >= retry_limit(p, a) || nears_delivery_limit(p, a, false));
    return d;
}

static struct decision decide_return(const struct effective_policy *p, const struct attempt *a) {
    const bool has_limit = has_delivery_limit(p, true);
    const bool is_outage = a->breaker != BREAKER_CLOSED && !allows_one_delivery(p, a);
    const enum excuse excuse = a->outcome == OUTCOME_NEVER_ATTEMPTED ? EXCUSE_PREFETCHED
                               : is_outage                           ? EXCUSE_BREAKER
                               : !has_limit && is_spared(a, a->exempt_deliveries) ? EXCUSE_NEIGHBOR
                                                                                  : EXCUSE_NONE;
    struct decision d = free_retry(p, a, excuse);
    d.is_outage_sign = excuse != EXCUSE_PREFETCHED && a->breaker == BREAKER_HALF_OPEN;
    if (excuse != EXCUSE_NONE)
        return d;
    if (a->is_crash && !has_limit) {
        if (a->is_isolated && a->deliveries >= CRASH_DELIVERIES_MAX)
            return dead_letter(REASON_DELIVERY_LIMIT, a->retry_count);
        d.is_isolated |= a->deliveries + 1 >= CRASH_DELIVERIES_MAX;
    } else if (p->returns_max >= 0 && a->deliveries > p->returns_max) {
        return dead_letter(REASON_DELIVERY_LIMIT, a->retry_count);
    } else if (a->outcome == OUTCOME_CONSUMER_LOST || a->is_worker_lost) {
        /* A lost worker's process may have had other connections. */
        d.is_isolated |= nears_delivery_limit(p, a, true);
    } else if (!has_limit && a->retry_count == 0) {
        d.is_isolated = false; /* its worker survived, and may requeue it without end */
    }
    return d;
}

/* -- what an outcome counts as ----------------------------------------------------------------- */

/* `protect` alone takes no message out of a promised order, unless its limit is exact, and does not act on the letters of a DLQ. */
static bool counts_refusals(const struct effective_policy *p, const struct attempt *a,
                            bool is_exact) {
    return p->retries_rejected ||
           (p->counts_requeues && !a->is_letter && (is_exact || !a->keeps_order));
}

static enum outcome return_counts_as(const struct effective_policy *p, const struct attempt *a,
                                     bool is_exact) {
    const bool counts = counts_refusals(p, a, is_exact);
    /* A worker holds a scheduled task through every acknowledgement timeout, which would use up its attempts before it is due. */
    if (a->is_scheduled && (a->is_crash || (a->is_unsettled && counts)))
        return OUTCOME_NEVER_ATTEMPTED;
    return counts && !a->has_successor && (a->is_requeue || is_exact) ? OUTCOME_FAILED : a->outcome;
}

bool outcome_counts_every_run(const struct effective_policy *p, const struct attempt *a) {
    return a->has_own_limit || (a->max_retries == 1 && !requeues_are_unlimited(p));
}

enum outcome outcome_counts_as(const struct effective_policy *p, const struct attempt *a) {
    const bool is_exact = outcome_counts_every_run(p, a);
    switch (a->outcome) {
    case OUTCOME_REJECTED: {
        const bool is_asked = a->asks_retry && !a->is_marked_final && counts_refusals(p, a, false);
        /* Symfony rejects a message after republishing it, so a retry would duplicate it. */
        return (p->retries_rejected || is_asked) && !a->has_successor ? OUTCOME_FAILED
                                                                      : OUTCOME_REJECTED;
    }
    case OUTCOME_RETURNED:
    case OUTCOME_CONSUMER_LOST:
        return return_counts_as(p, a, is_exact);
    case OUTCOME_FAILED:
    case OUTCOME_LEASE_EXPIRED:
        if (p->protects && a->is_marked_final && !p->retries_rejected)
            return OUTCOME_PERMANENT;
        if (p->protects && a->is_left_behind && !a->is_isolated && !is_exact &&
            !is_last_delivery(p, a->deliveries, false))
            return OUTCOME_UNTOUCHED;
        break;
    case OUTCOME_PUSHED_BACK:
    case OUTCOME_PERMANENT:
    case OUTCOME_NEVER_ATTEMPTED:
    case OUTCOME_UNTOUCHED:
        break;
    }
    return a->outcome;
}

/* -- the decision ------------------------------------------------------------------------------ */

/* A plain rejection is no evidence, so that a retry loop through a dead-letter exchange keeps its pace. */
bool outcome_needs_judgement(const struct effective_policy *p, const struct attempt *a,
                             enum outcome outcome) {
    if (outcome == OUTCOME_REJECTED)
        return p->counts_requeues && (a->is_marked_final || a->has_successor) &&
               is_retried_by_rule(a);
    if (outcome == OUTCOME_FAILED || outcome == OUTCOME_LEASE_EXPIRED)
        return is_retried_by_rule(a);
    return outcome == OUTCOME_CONSUMER_LOST || (outcome == OUTCOME_RETURNED && a->is_worker_lost);
}

static struct decision decide(const struct effective_policy *p, const struct attempt *a) {
    if (a->outcome == OUTCOME_REJECTED)
        return decide_rejection(a);
    if (a->outcome == OUTCOME_UNTOUCHED)
        return decide_untouched(p, a);
    if (!outcome_is_return(a->outcome))
        return decide_failure(p, a);
    const struct decision d = decide_return(p, a);
    /* Otherwise nothing counts the return, or a delivery limit does, which is exact. */
    const bool is_at_crash_limit = a->is_crash && !has_delivery_limit(p, true) && d.is_fatal;
    return is_at_crash_limit ? apply_judgement(p, a, d) : d;
}

struct decision outcome_decide(const struct effective_policy *p, const struct attempt *told) {
    struct attempt a = *told;
    a.outcome = outcome_counts_as(p, told);
    struct decision d = decide(p, &a);
    if (a.outcome == OUTCOME_FAILED && told->outcome != OUTCOME_FAILED && !a.is_worker_lost)
        d.reason = REASON_REJECTED;
    else if (!d.is_fatal)
        d.reason = outcome_final_reason(p, &a);
    return d;
}

enum reason outcome_final_reason(const struct effective_policy *p, const struct attempt *a) {
    if (outcome_is_return(a->outcome))
        return REASON_DELIVERY_LIMIT;
    const uint32_t limit = retry_limit(p, a), count = a->retry_count + 1U;
    if (limit == RETRIES_UNLIMITED
            ? has_delivery_limit(p, false)
            : count < limit && is_last_delivery(p, a->deliveries + limit - count - 1, false))
        return REASON_DELIVERY_LIMIT;
    return a->outcome == OUTCOME_LEASE_EXPIRED ? REASON_LEASE_EXPIRED : REASON_MAX_RETRIES;
}
