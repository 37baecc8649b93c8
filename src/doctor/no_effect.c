#include "doctor/no_effect.h"

#include "model/policy/push_policy.h"
#include "model/topic.h"

#include <inttypes.h>
#include <stdio.h>

#define ACCESS_FIX "control access with nixie token"

static bool pushes_without_credentials(const struct doctor_queue *q) {
    struct json *extensions = push_policy_parse(q->texts->extensions);
    bool does = extensions != NULL && !push_has_credentials(json_get(extensions, "push"));
    json_free(extensions);
    return does;
}

/* v1beta2 has the same format as v1. */
static bool wants_old_push_format(const struct json *pubsub) {
    const struct json *version = json_get(json_get(pubsub, "push_attributes"), "x-goog-version");
    return json_is(version, JSON_STRING) && span_equal_str(json_string(version), "v1beta1");
}

void doctor_check_no_effect(const struct doctor_queue *q, doctor_found *found, void *ctx) {
    if (q->sources == NULL || q->sources->protocols.n == 0)
        return;
    struct json *protocols = json_parse(q->sources->protocols, &(struct json_error){0});
    const struct json *pubsub = json_get(protocols, "pubsub"), *sqs = json_get(protocols, "sqs");
    const bool is_unauthenticated = pushes_without_credentials(q);
    const struct {
        const char *code;
        enum severity severity;
        bool applies;
        const char *fact, *fix;
    } checks[] = {
        {"D73", SEVERITY_WARN, is_unauthenticated && json_get(pubsub, "oidc_token") != NULL,
         "the subscription has an oidc_token, but pushes carry none, because only Google can sign it",
         "authenticate pushes with push.secrets or push.headers instead"},
        {"D95", SEVERITY_INFO, json_get(pubsub, "iam_policy") != NULL,
         "the subscription has an IAM policy, which grants nothing", ACCESS_FIX},
        {"D95", SEVERITY_WARN, json_get(sqs, "policy") != NULL,
         "the queue has an SQS Policy, which neither grants nor denies anything",
         ACCESS_FIX ", or with the permissions of an sqs-key's user"},
        /* SqsManagedSseEnabled is the default of AWS and Terraform, so it shows no intent. */
        {"D96", json_get(sqs, "kms_key") != NULL ? SEVERITY_WARN : SEVERITY_INFO,
         json_get(sqs, "kms_key") != NULL || json_get(sqs, "managed_sse") != NULL,
         "the queue has KmsMasterKeyId or SqsManagedSseEnabled, but Nixie does not encrypt messages",
         "keep the data directory and backups on encrypted disks, and remove the attribute"},
        {"D97", SEVERITY_CRITICAL,
         is_unauthenticated && json_get(pubsub, "push_credentials_withheld") != NULL,
         "push_endpoint moved to another origin, so pushes lack their former signing secrets and headers",
         "set push.secrets or push.headers again, or remove protocols.pubsub.push_credentials_withheld"},
        {"D98", SEVERITY_WARN, q->sources->effective->is_push && wants_old_push_format(pubsub),
         "x-goog-version is v1beta1, but pushes have the format of v1",
         "make the endpoint accept v1, and remove the attribute from push_config"},
    };
    json_free(protocols);
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        if (checks[i].applies)
            found(ctx, &(struct finding){.code = checks[i].code,
                                         .severity = checks[i].severity,
                                         .queue = q->name,
                                         .fact = span_str(checks[i].fact),
                                         .fix = span_str(checks[i].fix)});
    }
}

void doctor_add_topic(struct doctor_topics *t, struct span arguments) {
    struct json *protocols = topic_protocols_parse(arguments);
    t->with_iam_policy += json_get(json_get(protocols, "pubsub"), "iam_policy") != NULL;
    json_free(protocols);
}

void doctor_check_topics(const struct doctor_topics *t, doctor_found *found, void *ctx) {
    if (t->with_iam_policy == 0)
        return;
    char fact[96];
    (void)snprintf(fact, sizeof fact, "%" PRIu64 " %s an IAM policy, which grants nothing",
                   t->with_iam_policy, t->with_iam_policy == 1 ? "topic has" : "topics have");
    found(ctx, &(struct finding){.code = "D95",
                                 .severity = SEVERITY_INFO,
                                 .fact = span_str(fact),
                                 .fix = span_str(ACCESS_FIX)});
}
