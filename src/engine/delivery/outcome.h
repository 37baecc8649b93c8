/* The failure decision: what becomes of a message whose delivery did not succeed. A pure function; any thread. */
#pragma once

#include "model/policy/effective_policy.h"
#include "model/policy/rules.h"
#include "protection/protection.h"

enum outcome {
    OUTCOME_FAILED,
    OUTCOME_PUSHED_BACK, /* a failure because the consumer is throttling or gone */
    OUTCOME_LEASE_EXPIRED,
    OUTCOME_PERMANENT,
    OUTCOME_REJECTED,
    OUTCOME_RETURNED,        /* by its consumer, which had processed it */
    OUTCOME_CONSUMER_LOST,   /* returned because its consumer ended, perhaps because of it */
    OUTCOME_NEVER_ATTEMPTED, /* returned from a consumer's buffer */
    OUTCOME_UNTOUCHED /* left behind an earlier message of its ordered batch; only as what an outcome counts as */
};

static inline bool outcome_is_return(enum outcome outcome) {
    return outcome >= OUTCOME_RETURNED;
}

struct attempt {
    enum outcome outcome;
    const struct rule *rule; /* that matches the error of a failure or an expired lease, or NULL */
    enum breaker_state breaker;
    bool matches_breaker;       /* the breaker's filter accepts the error class */
    struct judgement judgement; /* of the protection */
    bool follows_poison;        /* a message of the queue has lately lost two workers in a row */
    /* What its consumer has said: */
    bool is_requeue;      /* it has returned this message alone, and lives on */
    bool is_unsettled;    /* its channel has ended */
    bool asks_retry;      /* a framework's hook knows that this rejection is not final */
    bool is_marked_final; /* such a hook has reported that the failure is final */
    bool has_successor;   /* it has republished the message */
    bool keeps_order;     /* it was promised the queue's order */
    /* Of the message: */
    bool is_letter;    /* it has died in another queue */
    bool is_scheduled; /* its worker was holding it until a later time */
    bool
        is_left_behind; /* it has no error, and an earlier message of its ordered key is unfinished */
    bool has_own_limit; /* its producer has set its max_retries */
    uint8_t retry_count, max_retries;
    uint32_t deliveries; /* that count against the limits, including this one */
    uint32_t exempt_deliveries;
    bool is_batched; /* it was claimed together with others, or shared their worker */
    bool is_worker_lost;
    bool is_crash;   /* its worker died, and had asked for the crash limit */
    bool is_timeout; /* it may only have waited for a hung neighbor, such as for its lock */
    bool is_isolated;
    /* If it was isolated and its worker died: */
    bool had_neighbors; /* other messages were lost with it */
    bool had_suspects;  /* and one of them was isolated too */
};

struct decision {
    bool is_fatal;
    enum excuse excuse;  /* of a retry */
    enum reason reason;  /* of a dead letter; of a retry, see outcome_final_reason */
    uint8_t retry_count; /* the new value */
    bool is_isolated; /* the next delivery is not batched, so that poison kills no other message */
    bool is_exempt;   /* this delivery counts against no delivery limit either */
    bool is_error;    /* the retry backs off, and is listed under its cause */
    bool is_outage_sign; /* the breaker counts it */
};

/* True if the message's max_retries is exact, so that a delivery which may have run uses an attempt even without a failure. */
bool outcome_counts_every_run(const struct effective_policy *p, const struct attempt *a);
/* What the outcome counts as. A rejection stays one, which is final, unless the queue or a framework's hook asks for a retry. It depends on
 * no rule, judgement or breaker. */
enum outcome outcome_counts_as(const struct effective_policy *p, const struct attempt *a);
/* False for a failure whose meaning is stated by its consumer or a rule. `outcome` is what it counts as. */
bool outcome_needs_judgement(const struct effective_policy *p, const struct attempt *a,
                             enum outcome outcome);
/* The order of precedence is: a permanent failure or final rejection, the rule, pushback, an exact limit, the breaker, the protection, the
 * other limits. A message's own max_retries and any limit of 1 are exact: they count every delivery that may have run. Only a prefetched
 * message and a breaker that is not closed are exempt from another delivery limit. */
struct decision outcome_decide(const struct effective_policy *p, const struct attempt *told);
/* The reason of the dead letter that the message becomes if this outcome is repeated until a limit ends it. */
enum reason outcome_final_reason(const struct effective_policy *p, const struct attempt *a);
