/* IAM policies of topics and subscriptions. They are stored and returned for provisioning tools, and grant nothing. */
#include "protocols/pubsub/admin.h"

#include "base/hash.h"
#include "base/json_member.h"
#include "model/topic.h"
#include "protocols/pubsub/subscription.h"
#include "wire/pubsub/json.h"

#include <inttypes.h>
#include <stdio.h>

#define SETTING "iam_policy"

/* A topic or a subscription. */
struct resource {
    bool is_topic;
    struct exchange_view topic;
    struct pubsub_subscription subscription;
};

static bool has_segment(ProtobufCBinaryData name, const char *segment) {
    return name.len > 0 && memmem(name.data, name.len, segment, strlen(segment)) != NULL;
}

static bool resolve(struct rpc *c, ProtobufCBinaryData name, enum action action,
                    struct resource *ret) {
    ret->is_topic = !has_segment(name, "/subscriptions/") && has_segment(name, "/topics/");
    if (ret->is_topic)
        return pubsub_topic_resolve(c, name, action, &ret->topic);
    return pubsub_refuse_if(c, has_segment(name, "/snapshots/") || has_segment(name, "/schemas/"),
                            "IAM policies of snapshots and schemas") &&
           pubsub_subscription_resolve(c, name, action, &ret->subscription);
}

/* The stored policy as JSON in the call's memory; empty if there is none. */
static struct span load(struct rpc *c, const struct resource *r) {
    struct json *protocols = r->is_topic ? topic_protocols_parse(r->topic.arguments)
                                         : json_parse_stored(r->subscription.queue.protocols);
    const struct json *policy = json_get(json_get(protocols, "pubsub"), SETTING);
    struct buf text = {.max = SIZE_MAX};
    if (policy != NULL)
        json_dump(policy, &text);
    const struct span copy = pb_span(rpc_copy(c, buf_span(&text)));
    buf_release(&text);
    json_free(protocols);
    return copy;
}

/* Sixteen hexadecimal digits are also valid base64, which REST clients expect. */
static ProtobufCBinaryData etag_of(struct rpc *c, struct span policy) {
    char text[17];
    snprintf(text, sizeof text, "%016" PRIx64, hash64(policy, 0));
    return rpc_copy(c, span_str(text));
}

static void reply_policy(struct rpc *c, struct span text) {
    struct arena arena = {0};
    Ps__Policy none = PS__POLICY__INIT;
    Ps__Policy *policy = pb_from_json(&ps__policy__descriptor, text, PB_JSON_IGNORE_UNKNOWN, &arena,
                                      &(struct pb_error){0});
    if (policy == NULL) /* the HTTP API can store any object */
        policy = &none;
    policy->etag = etag_of(c, text);
    rpc_reply(c, policy);
    arena_release(&arena);
}

void pubsub_get_iam_policy(struct rpc *c) {
    const Ps__GetIamPolicyRequest *request = c->request;
    struct resource r;
    if (resolve(c, request->resource, ACTION_INSPECT, &r))
        reply_policy(c, load(c, &r));
}

static bool check_policy(struct rpc *c, const Ps__Policy *p, struct span current) {
    if (p == NULL)
        return rpc_fail(c, GRPC_INVALID_ARGUMENT, "policy is required.");
    for (size_t i = 0; i < p->n_bindings; i++) {
        if (p->bindings[i]->role.len == 0)
            return rpc_fail(c, GRPC_INVALID_ARGUMENT, "Each binding must have a role.");
    }
    if (p->etag.len > 0 && !span_equal(pb_span(p->etag), pb_span(etag_of(c, current))))
        return rpc_fail(c, GRPC_ABORTED, "The policy has changed. Read it again and retry.");
    return pubsub_refuse_if(c, p->n_audit_configs > 0, "audit_configs");
}

static bool check_mask(struct rpc *c, const Ps__FieldMask *mask) {
    static const char *const fields[] = {"bindings", "etag", "version", "audit_configs", NULL};
    return mask == NULL || pubsub_mask_check(c, mask, fields);
}

void pubsub_set_iam_policy(struct rpc *c) {
    const Ps__SetIamPolicyRequest *request = c->request;
    const Ps__FieldMask *mask = request->update_mask;
    if (mask != NULL && mask->n_paths == 0)
        mask = NULL;
    struct resource r;
    if (!resolve(c, request->resource, ACTION_CONFIGURE, &r))
        return;
    const struct span current = load(c, &r);
    if (!check_mask(c, mask) || !check_policy(c, request->policy, current))
        return;
    if (!pubsub_mask_has(mask, "bindings")) {
        reply_policy(c, current);
        return;
    }
    Ps__Policy policy = *request->policy;
    policy.etag = pb_str("");
    struct buf text = {.max = SIZE_MAX};
    if (policy.n_bindings > 0)
        pb_to_json(&policy, 0, &text);
    if (r.is_topic ? pubsub_topic_store(c, &r.topic, SETTING, buf_span(&text))
                   : pubsub_subscription_store(c, &r.subscription, SETTING, buf_span(&text)))
        reply_policy(c, buf_span(&text));
    buf_release(&text);
}
