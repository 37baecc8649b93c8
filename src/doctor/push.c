#include "doctor/push.h"

#include "doctor/check.h"
#include "model/policy/push_policy.h"

#define HORIZON_MS_MIN (60 * 60 * 1000)
#define STALL_MS (10 * 60 * 1000)

/* A policy file does not show the server's default objectives, so its alert `objective` is trusted. */
static bool reports_stopped_delivery(const struct doctor_queue *q) {
    const bool may_be_late = q->sources == NULL || q->sources->effective->objectives.finish_ms != 0;
    return doctor_has_alert(q, ALERT_BREAKER_OPENED) || doctor_has_alert(q, ALERT_UNHEALTHY) ||
           (may_be_late && doctor_has_alert(q, ALERT_OBJECTIVE));
}

void doctor_check_push(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    struct json *extensions = push_policy_parse(q->texts->extensions);
    if (extensions == NULL)
        return;
    /* A Pub/Sub push subscription has its own retry policy, and by default no circuit breaker. */
    bool is_webhook =
        push_policy_read(json_get(extensions, "push"), &(struct field_errors){0}).format ==
        PUSH_RAW;
    json_free(extensions);
    const struct doctor_state *s = q->state;
    bool is_waiting = s != NULL && s->throttled_until != 0;
    bool is_throttled = is_waiting && !s->is_throttled_by_proxy;
    bool is_stalled = is_throttled && s->throttled_since != 0 &&
                      s->throttled_until - s->throttled_since >= STALL_MS;
    const struct {
        bool applies;
        const char *code;
        enum severity severity;
        const char *fact, *fix;
    } checks[] = {
        {is_webhook && doctor_horizon_ms(q->policy) < HORIZON_MS_MIN, "D70", SEVERITY_WARN,
         "webhooks are retried for less than an hour, which an outage of the endpoint can exceed",
         "remove max_retries and backoff from the policy to use the push defaults"},
        {(is_webhook || q->policy->breaker.is_on) && !reports_stopped_delivery(q), "D71",
         SEVERITY_INFO,
         "if the push endpoint disappears, delivery can stop without a dead letter or an alert",
         "give the server a chat, as nixie init does, or add an alert of kind unhealthy"},
        {q->state != NULL && q->state->is_endpoint_gone, "D72", SEVERITY_CRITICAL,
         "the queue is paused because " PUSH_GONE_REASON,
         "set a new URL with nixie push, then run nixie resume"},
        {is_throttled && !is_stalled, "D99", SEVERITY_INFO,
         "the queue is throttled by its endpoint's responses",
         "if it persists, set max_rate to what the endpoint accepts"},
        {is_stalled, "D99", SEVERITY_WARN,
         "the endpoint's responses throttle the queue for at least 10 minutes without a success",
         "check the endpoint with nixie push --test; nixie resume ends the wait"},
        {is_waiting && s->is_throttled_by_proxy, "D99", SEVERITY_WARN,
         "the queue is throttled because its calls fail at the HTTP proxy",
         "nixie push --test shows the error; check the proxy, and the server settings proxy and "
         "no-proxy"},
    };
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        if (checks[i].applies)
            found(ctx, &(struct finding){.code = checks[i].code,
                                         .severity = checks[i].severity,
                                         .queue = q->name,
                                         .fact = span_str(checks[i].fact),
                                         .fix = span_str(checks[i].fix)});
    }
}
