#include "protocols/pubsub/subscription_view.h"

#include "base/json_member.h"
#include "engine/archive.h"
#include "engine/topics.h"
#include "model/policy/policy_report.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/push_policy.h"
#include "model/predicate/binding_filter.h"
#include "protocols/pubsub/admin.h"

enum { EXPIRATION_SECONDS_DEFAULT = 31 * 86400 };

static ProtobufCBinaryData stored_text(struct rpc *c, const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? rpc_copy(c, json_string(v)) : pb_str("");
}

/* A subscription keeps its filter when its topic, and so its binding, is deleted. */
static void describe_topic(struct rpc *c, struct span queue, const struct json *settings,
                           Ps__Subscription *out) {
    struct engine *e = c->service->engine;
    struct binding_new b;
    struct exchange_view topic;
    if (!engine_oldest_binding(e, queue, &b) || engine_exchange(e, b.source, &topic) != OK) {
        out->topic = pb_str(RESOURCE_DELETED_TOPIC);
        out->filter = stored_text(c, settings, "filter");
        return;
    }
    out->topic = pubsub_name_format(c, b.source, RESOURCE_TOPIC);
    struct buf filter;
    buf_init(&filter, SIZE_MAX);
    binding_filter_split(b.arguments, &filter, NULL);
    out->filter = rpc_copy(c, buf_span(&filter));
    buf_release(&filter);
    int64_t retention_ms = engine_topic_retention_ms(c->service->engine, topic.name);
    if (retention_ms > 0)
        out->topic_message_retention_duration = pubsub_duration_new(c, retention_ms);
}

static Ps__RetryPolicy *describe_retries(struct rpc *c, struct backoff backoff,
                                         const struct json *settings) {
    const struct backoff immediate = pubsub_default_backoff();
    if (backoff_equal(&backoff, &immediate))
        return NULL;
    int64_t min_ms = member_integer(settings, "min_backoff_ms", 0),
            max_ms = member_integer(settings, "max_backoff_ms", 0);
    const struct backoff given = pubsub_backoff(min_ms, max_ms);
    if (!backoff_equal(&backoff, &given)) { /* it was set through another protocol */
        backoff.jitter = JITTER_NONE;
        min_ms = backoff_delay_ms(&backoff, 1, 0);
        max_ms = backoff_delay_ms(&backoff, LIMIT_POLICY_RETRIES, 0);
    }
    Ps__RetryPolicy *p = rpc_alloc(c, sizeof *p);
    ps__retry_policy__init(p);
    p->minimum_backoff = pubsub_duration_new(c, min_ms);
    p->maximum_backoff = pubsub_duration_new(c, max_ms);
    return p;
}

static Ps__DeadLetterPolicy *describe_dead_letters(struct rpc *c, const struct queue_view *q,
                                                   const struct json *settings) {
    const struct dead_topic *topic = &q->effective->dead_topic;
    if (!topic->is_set || topic->name.n == 0)
        return NULL;
    struct buf scoped;
    buf_init(&scoped, SIZE_MAX);
    if (!topic->is_own) /* an AMQP argument names an exchange of the queue's vhost */
        buf_add(&scoped, q->name.p, q->name.n - resource_id(q->name).n);
    buf_add_span(&scoped, topic->name);
    Ps__DeadLetterPolicy *p = rpc_alloc(c, sizeof *p);
    ps__dead_letter_policy__init(p);
    p->dead_letter_topic = pubsub_name_format(c, buf_span(&scoped), RESOURCE_TOPIC);
    p->max_delivery_attempts = (int32_t)attempt_limit_of(q->policy).count;
    /* Terraform, which uses REST, takes a value that it did not set for a difference. */
    if (c->is_rest && p->max_delivery_attempts == PUBSUB_ATTEMPTS_DEFAULT &&
        json_get(settings, "default_attempts") != NULL)
        p->max_delivery_attempts = 0;
    buf_release(&scoped);
    return p;
}

static void describe_endpoint(struct rpc *c, const struct push_policy *push,
                              const struct json *settings, Ps__PushConfig *out) {
    out->push_endpoint = rpc_copy(c, push->url);
    out->attributes =
        pubsub_labels_of(c, json_get(settings, "push_attributes"), &out->n_attributes);
    const struct json *token = json_get(settings, "oidc_token");
    if (token != NULL) {
        out->oidc_token = rpc_alloc(c, sizeof *out->oidc_token);
        ps__oidc_token__init(out->oidc_token);
        out->oidc_token->service_account_email = stored_text(c, token, "service_account_email");
        out->oidc_token->audience = stored_text(c, token, "audience");
    }
    if (push->format != PUSH_PUBSUB) {
        out->no_wrapper = rpc_alloc(c, sizeof *out->no_wrapper);
        ps__no_wrapper__init(out->no_wrapper);
        out->no_wrapper->write_metadata = push->format == PUSH_PUBSUB_UNWRAPPED;
    }
}

/* A URL's path can be a credential, so only a caller who may change it sees it. */
static Ps__PushConfig *describe_push(struct rpc *c, const struct queue_view *q) {
    Ps__PushConfig *p = rpc_alloc(c, sizeof *p);
    ps__push_config__init(p);
    if (!q->effective->is_push)
        return p;
    bool hides_path = !authorize(c->service, &c->principal, ACTION_CONFIGURE, q->name);
    struct buf masked;
    buf_init(&masked, SIZE_MAX);
    struct json *extensions =
        push_policy_parse(push_policy_mask(q->texts->extensions, hides_path, &masked));
    const struct push_policy push =
        push_policy_read(json_get(extensions, "push"), &(struct field_errors){0});
    buf_clear(&masked);
    struct json *protocols =
        json_parse_stored(hides_path ? pubsub_settings_mask(q->protocols, &masked) : q->protocols);
    describe_endpoint(c, &push, json_get(protocols, "pubsub"), p);
    json_free(protocols);
    json_free(extensions);
    buf_release(&masked);
    return p;
}

static Ps__ExpirationPolicy *describe_expiration(struct rpc *c, const struct json *settings) {
    int64_t seconds = member_integer(settings, "expiration_seconds", EXPIRATION_SECONDS_DEFAULT);
    Ps__ExpirationPolicy *p = rpc_alloc(c, sizeof *p);
    ps__expiration_policy__init(p);
    if (seconds > 0) {
        p->ttl = pubsub_duration_new(c, 1000 * seconds);
        p->ttl->nanos = (int32_t)member_integer(settings, "expiration_nanos", 0);
    }
    return p;
}

Ps__Subscription *pubsub_subscription_describe(struct rpc *c, const struct pubsub_subscription *s) {
    const struct queue_view *q = &s->queue;
    struct json *protocols =
        q->protocols.n > 0 ? json_parse(q->protocols, &(struct json_error){0}) : NULL;
    const struct json *settings = json_get(protocols, "pubsub");
    int64_t ttl_ms = policy_ttl_is_capped(q->policy, q->effective) ? q->effective->ttl_max_ms
                                                                   : q->policy->ttl_ms;
    Ps__Subscription *out = rpc_alloc(c, sizeof *out);
    ps__subscription__init(out);
    out->name = pubsub_name_format(c, q->name, RESOURCE_SUBSCRIPTION);
    out->state = PS__STATE__ACTIVE;
    describe_topic(c, q->name, settings, out);
    out->ack_deadline_seconds = (int32_t)(s->ack_deadline_ms / 1000);
    out->enable_message_ordering = s->is_ordered;
    out->enable_exactly_once_delivery = s->is_exactly_once;
    out->detached = s->is_detached;
    out->retain_acked_messages = s->retains_acked;
    out->message_retention_duration = ttl_ms > 0 ? pubsub_duration_new(c, ttl_ms) : NULL;
    out->retry_policy = describe_retries(c, q->policy->backoff, settings);
    out->dead_letter_policy = describe_dead_letters(c, q, settings);
    out->push_config = describe_push(c, q);
    out->expiration_policy = describe_expiration(c, settings);
    out->labels = pubsub_labels_of(c, json_get(settings, "labels"), &out->n_labels);
    json_free(protocols);
    return out;
}
