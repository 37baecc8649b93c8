#include "doctor/subscription.h"

#include "doctor/no_effect.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/servicebus_settings.h"
#include "model/policy/sqs_settings.h"

static bool has_settings(const struct doctor_queue *q, const struct protocol_schema *protocol) {
    return q->sources != NULL ? protocol_settings_has(q->sources->protocols, protocol)
                              : json_is(json_get(q->protocols, protocol->name), JSON_OBJECT);
}

bool doctor_retries_forever(const struct doctor_queue *q) {
    if (q->sources != NULL)
        return effective_retries_forever(q->sources->effective);
    const struct effective_policy own = {.base = *q->policy,
                                         .returns_max = -1,
                                         .is_cloud_queue = has_settings(q, &sqs_schema) ||
                                                           has_settings(q, &pubsub_schema)};
    return effective_retries_forever(&own);
}

/* A max_retries would hide the message from SQS clients, so the advice names a dead-letter queue. */
void doctor_check_unlimited(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    if (has_settings(q, &pubsub_schema))
        return;
    const struct finding f = {
        .code = "D03",
        .severity = SEVERITY_INFO,
        .queue = q->name,
        .fact = span_str(
            "the queue has no attempt limit: a message that cannot succeed is retried until its retention ends"),
        .fix = span_str("to set such messages aside, give the queue a RedrivePolicy")};
    found(ctx, &f);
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
