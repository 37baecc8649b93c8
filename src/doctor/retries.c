/* The doctor's checks of a queue's retries: too few, too many, endless, or too short for an outage. */
#include "doctor/check.h"
#include "doctor/durations.h"
#include "doctor/outage.h"
#include "doctor/subscription.h"
#include "model/policy/fields.h"
#include "model/policy/rules.h"
#include "model/policy/sqs_settings.h"

#include <inttypes.h>
#include <sys/param.h>

#define RETRIES_SENSIBLE 100
#define RETRIES_ADVISED 20

static void put_origin(struct check *c, const char *setting) {
    if (c->q->sources != NULL)
        policy_describe_origin(c->q->sources, setting, &c->fact);
}

/* Fewer attempts must span as much time, because a healthy message may be waiting for something by failing. Releases may be such a
 * wait too, so `max_deliveries` is never lowered. */
static void advise_fewer_attempts(struct check *c) {
    if (c->q->sources != NULL && protocol_settings_has(c->q->sources->protocols, &sqs_schema)) {
        buf_printf(&c->fix, "lower %s only if no healthy message needs that many attempts",
                   attempt_limit_of(c->q->policy).name);
        return;
    }
    const int64_t horizon_ms = doctor_horizon_ms(c->q->policy);
    struct policy p = {.max_retries = RETRIES_ADVISED,
                       .backoff = {.kind = BACKOFF_EXPONENTIAL,
                                   .jitter = JITTER_NONE,
                                   .base_ms = SECOND_MS,
                                   .cap_ms = SECOND_MS,
                                   .factor_milli = 2000}};
    const int64_t wait_max_ms = BACKOFF_SECONDS_MAX * SECOND_MS;
    while (doctor_horizon_ms(&p) < horizon_ms && p.backoff.base_ms < wait_max_ms) {
        const bool reaches_cap = p.backoff.base_ms << (RETRIES_ADVISED - 2) > p.backoff.cap_ms;
        int64_t *longer =
            reaches_cap && p.backoff.cap_ms < wait_max_ms ? &p.backoff.cap_ms : &p.backoff.base_ms;
        *longer = MIN(2 * *longer, wait_max_ms);
    }
    buf_printf(
        &c->fix,
        "set max_retries: %d and backoff: {\"kind\": \"exponential\", \"base_seconds\": %" PRId64
        ", \"factor\": 2, \"cap_seconds\": %" PRId64
        ", \"jitter\": \"none\"}, which span at least as much time",
        RETRIES_ADVISED, p.backoff.base_ms / SECOND_MS, p.backoff.cap_ms / SECOND_MS);
}

void doctor_check_retries(struct check *c) {
    unsigned retries = c->q->policy->max_retries;
    const struct attempt_limit limit = attempt_limit_of(c->q->policy);
    if (retries > 1 && limit.count <= RETRIES_SENSIBLE)
        return;
    if (retries <= 1) {
        buf_add_str(&c->fact, "max_retries is 1: failed messages are never retried");
        buf_add_str(
            &c->fix,
            "if its jobs may run twice, set max_retries: 5 with a backoff, and add rules for permanent errors");
    } else {
        buf_printf(&c->fact, "%s is %u: a message that cannot succeed is attempted %u times",
                   limit.name, limit.count, limit.count);
        advise_fewer_attempts(c);
    }
    put_origin(c, limit.name);
    /* The highest limit is the usual way to ask for none. */
    tell(c, "D03", limit.count == LIMIT_POLICY_RETRIES ? SEVERITY_INFO : SEVERITY_WARN);
}

static bool survives_outage(const struct policy *p, bool is_immediate) {
    return p->breaker.is_on || (is_immediate ? attempt_limit_of(p).count > LIMIT_POLICY_RETRIES
                                             : doctor_horizon_ms(p) >= OUTAGE_MS);
}

static void check_delayed_retry(struct check *c, struct outage_retries retries) {
    const bool is_guarded =
        !outage_is_unnoticed(c->q) && (doctor_is_protected(c->q) || c->q->policy->breaker.is_on);
    if (is_guarded || retries.total_ms >= OUTAGE_MS)
        return;
    buf_add_str(&c->fact, "with the delayed retry, ");
    put_count(&c->fact, retries.attempts, "attempt");
    buf_add_str(&c->fact, retries.attempts == 1 ? " takes " : " take ");
    doctor_put_span(&c->fact, retries.total_ms);
    buf_add_str(&c->fact, ": a longer outage dead-letters healthy messages");
    if (retries.attempts > 1)
        buf_printf(&c->fix, "raise delayed-retry-min and any delayed-retry-max to %" PRIu64 ", or ",
                   ((uint64_t)OUTAGE_MS + retries.attempts - 2) / (retries.attempts - 1));
    outage_advise(c->q, &c->fix);
    c->is_advisory = doctor_is_protected(c->q) || survives_outage(c->q->policy, false);
    tell(c, "D04", SEVERITY_INFO);
}

void doctor_check_outage(struct check *c) {
    if (outage_needs_newer_hook(c->q)) {
        buf_add_str(
            &c->fact,
            "the Dramatiq hook of its workers is older than 0.12, and asks for no retries: an outage dead-letters healthy messages");
        buf_add_str(&c->fix, "upgrade the Python library in the workers");
        tell(c, "D04", SEVERITY_WARN);
        return;
    }
    struct outage_retries delayed;
    if (outage_delayed_retry(c->q, &delayed)) {
        check_delayed_retry(c, delayed);
        return;
    }
    const struct policy policy = outage_policy(c->q);
    const struct attempt_limit limit = attempt_limit_of(&policy);
    const bool is_immediate = doctor_redelivers_at_once(c->q);
    if (outage_is_unnoticed(c->q)) {
        buf_add_str(&c->fact,
                    "rejected and republished messages bypass max_retries and the circuit "
                    "breaker: an outage dead-letters healthy messages");
    } else if (doctor_is_protected(c->q) || survives_outage(&policy, is_immediate)) {
        return;
    } else if (is_immediate) {
        buf_printf(&c->fact,
                   "abandoned messages are redelivered at once, and MaxDeliveryCount is %u: an "
                   "outage can quickly dead-letter healthy messages",
                   limit.count);
    } else {
        put_count(&c->fact, limit.count, "attempt");
        put_origin(c, limit.name);
        buf_add_str(&c->fact, limit.count == 1 ? " takes " : " take ");
        doctor_put_span(&c->fact, doctor_horizon_ms(&policy));
        buf_add_str(
            &c->fact,
            ", and the queue is not protected: a longer outage dead-letters healthy messages");
    }
    outage_advise(c->q, &c->fix);
    c->is_advisory = doctor_is_protected(c->q) || survives_outage(c->q->policy, is_immediate);
    tell(c, "D04", SEVERITY_INFO);
}

/* What the engine says of a lease that ran out, and a failure that nobody wrote a rule for. */
static const struct {
    const char *error_class, *error, *words;
} endless_failures[] = {
    {"lease_expired", "the lease ran out before the message was settled",
     "a message that crashes its worker is redelivered forever"},
    {"\001", "\001", "a failure that matches no other rule is retried forever"},
};

/* A rule by which failures cost nothing, where nothing else ends the message. */
void doctor_check_endless(struct check *c) {
    const struct policy *p = c->q->policy;
    if (c->q->texts->rules.n == 0 || p->deliveries_max > 0 || p->ttl_ms > 0 ||
        (c->q->sources != NULL && policy_ttl_is_capped(p, c->q->sources->effective)))
        return;
    struct rules *rules = rules_new(c->q->texts->rules);
    for (size_t i = 0; i < sizeof endless_failures / sizeof endless_failures[0]; i++) {
        struct rule rule;
        if (!rules_find(rules, span_str(endless_failures[i].error_class),
                        span_str(endless_failures[i].error), &rule) ||
            (rule.action != RULE_RELEASE && rule.action != RULE_PAUSE))
            continue;
        buf_printf(
            &c->fact,
            "rules[%zu] (%s) releases every failure without counting it, and there is no max_deliveries: %s",
            rule.number, rule_action_name(rule.action), endless_failures[i].words);
        buf_add_str(&c->fix, "restrict the rule to the errors that it is meant for");
        tell(c, "D23", SEVERITY_WARN);
        break;
    }
    rules_free(rules);
}
