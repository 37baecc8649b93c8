#include "model/rabbitmq_policy.h"

#include "base/number.h"

bool rabbitmq_policy_applies(enum policy_applies applies, enum queue_type type) {
    return applies == APPLIES_ALL || applies == APPLIES_QUEUES ||
           applies == (type == QUEUE_QUORUM ? APPLIES_QUORUM : APPLIES_CLASSIC);
}

static int64_t consumer_timeout_ms(const struct json *arguments) {
    const struct json *v = json_get(arguments, "x-consumer-timeout");
    uint64_t ms;
    if (json_is(v, JSON_STRING) && number_parse(json_string(v), INT64_MAX, &ms))
        return (int64_t)ms;
    return json_is(v, JSON_INTEGER) ? json_integer(v) : -1;
}

static bool is_at_least_once(const struct json *arguments, const struct json *definition) {
    const struct json *v = json_get(arguments, "x-dead-letter-strategy");
    if (!json_is(v, JSON_STRING))
        v = json_get(definition, "dead-letter-strategy");
    return json_is(v, JSON_STRING) && span_equal_str(json_string(v), "at-least-once");
}

static enum ready_overflow overflow_of(const struct queue_settings *s, bool is_quorum) {
    if (s->overflow == LENGTH_REJECT_PUBLISH_DLX && !is_quorum)
        return s->has_dlx ? READY_REJECT_AND_DEAD_LETTER : READY_REJECT;
    return s->overflow == LENGTH_REJECT_PUBLISH ? READY_REJECT : READY_DROP_OLDEST;
}

struct queue_settings rabbitmq_policy_compile(const struct rabbitmq_sources *from,
                                              struct effective_policy *p) {
    const struct queue_declare *d = from->declaration;
    bool is_quorum = d && d->type == QUEUE_QUORUM;
    struct json_error error;
    struct json *arguments = d && d->arguments.n ? json_parse(d->arguments, &error) : NULL;
    struct queue_settings own = d ? d->settings : queue_settings_none();
    own.consumer_timeout_ms = consumer_timeout_ms(arguments);
    struct queue_settings s =
        queue_settings_merge(&own, from->pattern, d ? d->type : QUEUE_CLASSIC);

    p->ready = (struct ready_limit){
        .messages = s.max_length < 0 ? UNLIMITED : (uint64_t)s.max_length,
        .bytes = s.max_length_bytes < 0 ? UNLIMITED : (uint64_t)s.max_length_bytes,
        .overflow = overflow_of(&s, is_quorum),
        .drops_returned = d && !is_quorum,
    };
    p->ttl_max_ms = s.message_ttl_ms;
    p->returns_max = s.delivery_limit < 0 ? -1 : s.delivery_limit;
    p->idle_expiry_ms = s.expires_ms;
    if (s.max_priority >= 0) {
        p->priority_levels = PRIORITY_CAPPED;
        p->priority_max = (uint8_t)s.max_priority;
    } else if (is_quorum) {
        p->priority_levels = PRIORITY_TWO_LEVELS;
    }
    p->resets_moved_priority = d != NULL;
    const struct json *keep = json_get(arguments, "x-nixie-keep");
    p->discards_evicted = d && !s.has_dlx && !(json_is(keep, JSON_BOOL) && json_bool(keep));
    p->is_transient = d && (!d->durable || d->exclusive);
    p->dead_topic = (struct dead_topic){
        .is_set = s.has_dlx,
        .name = s.dlx,
        .has_key = s.has_dlrk,
        .key = s.dlrk,
        .waits_for_route = is_at_least_once(arguments, from->definition),
    };
    json_free(arguments);
    return s;
}
