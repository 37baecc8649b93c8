#include "model/doctor/doctor_subscription.h"

#include "model/doctor/doctor_no_effect.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/servicebus_settings.h"

bool doctor_retries_like_pubsub(const struct doctor_queue *q) {
    return q->sources != NULL && protocol_settings_has(q->sources->protocols, &pubsub_schema) &&
           attempt_limit_of(q->policy).count == LIMIT_POLICY_RETRIES;
}

bool doctor_is_servicebus(const struct doctor_queue *q) {
    return q->sources != NULL && protocol_settings_has(q->sources->protocols, &servicebus_schema);
}

bool doctor_redelivers_at_once(const struct doctor_queue *q) {
    struct backoff backoff = q->policy->backoff;
    backoff.jitter = JITTER_NONE;
    return doctor_is_servicebus(q) && backoff_delay_ms(&backoff, 1, 0) == 0;
}

void doctor_check_subscription(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    if (q->state != NULL && q->state->is_dead_topic_unbound) {
        const struct finding f = {
            .code = "D74",
            .severity = SEVERITY_INFO,
            .queue = q->name,
            .fact = span_str("the dead-letter topic is missing or has no subscription, so dead "
                             "letters stay in this queue"),
            .fix = span_str("subscribe to the topic if a consumer should receive them")};
        found(ctx, &f);
    }
    doctor_check_no_effect(q, found, ctx);
}
