#include "model/doctor/doctor_subscription.h"

#include "model/policy/pubsub_settings.h"
#include "model/policy/servicebus_settings.h"

bool doctor_retries_like_pubsub(const struct doctor_queue *q) {
    return q->sources != NULL && protocol_settings_has(q->sources->protocols, &pubsub_schema) &&
           attempt_limit_of(q->policy).count == LIMIT_POLICY_RETRIES;
}

bool doctor_is_servicebus(const struct doctor_queue *q) {
    return q->sources != NULL && protocol_settings_has(q->sources->protocols, &servicebus_schema);
}

static bool wants_oidc_token(const struct policy_sources *sources) {
    if (!sources->effective->is_push || sources->protocols.n == 0)
        return false;
    struct json *protocols = json_parse(sources->protocols, &(struct json_error){0});
    bool does = json_get(json_get(protocols, "pubsub"), "oidc_token") != NULL;
    json_free(protocols);
    return does;
}

void doctor_check_subscription(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    struct finding f = {.severity = SEVERITY_WARN, .queue = q->name};
    if (q->sources != NULL && wants_oidc_token(q->sources)) {
        f.code = "D73";
        f.fact = span_str("the subscription has an oidc_token, but pushes carry none, because only "
                          "Google can sign it");
        f.fix = span_str("authenticate pushes with push.secrets or push.headers instead");
        found(ctx, &f);
    }
    if (q->state != NULL && q->state->is_dead_topic_unbound) {
        f.code = "D74";
        f.fact =
            span_str("the dead-letter topic is missing or has no subscription, so dead letters "
                     "stay in this queue");
        f.fix = span_str("subscribe to the topic if a consumer should receive them");
        f.severity = SEVERITY_INFO;
        found(ctx, &f);
    }
}
