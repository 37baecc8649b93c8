#include "model/rabbitmq/rabbitmq_policy.h"

#include "base/json_member.h"
#include "base/number.h"
#include "model/rabbitmq/delayed_retry.h"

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

static const char *const argument_names[COMPILED_COUNT] = {
    [COMPILED_TTL] = "x-message-ttl",
    [COMPILED_READY_MESSAGES] = "x-max-length",
    [COMPILED_READY_BYTES] = "x-max-length-bytes",
    [COMPILED_OVERFLOW] = "x-overflow",
    [COMPILED_RETURNS] = "x-delivery-limit",
    [COMPILED_PRIORITY] = "x-max-priority",
    [COMPILED_DEAD_TOPIC] = "x-dead-letter-exchange",
    [COMPILED_DEAD_KEY] = "x-dead-letter-routing-key",
    [COMPILED_DEAD_WAIT] = "x-dead-letter-strategy",
    [COMPILED_DISCARDS] = "queue.declare",
    [COMPILED_IDLE_EXPIRY] = "x-expires",
    [COMPILED_TRANSIENT] = "queue.declare",
    [COMPILED_REQUEUE_DELAY] = "x-delayed-retry-min",
};

const char *rabbitmq_argument_of(enum compiled_setting setting, const struct effective_policy *p) {
    return p->implied & 1U << setting ? "x-queue-type" : argument_names[setting];
}

static uint8_t origin_of(int64_t merged, int64_t own, int64_t unset) {
    return merged == unset ? POLICY_FROM_DEFAULT
           : merged == own ? POLICY_FROM_AMQP
                           : POLICY_FROM_PATTERN;
}

static void imply(struct effective_policy *p, enum compiled_setting setting) {
    p->origins[setting] = POLICY_FROM_AMQP;
    p->implied |= (uint16_t)(1U << setting);
}

static void note_origins(const struct queue_settings *merged, const struct queue_settings *own,
                         const struct json *arguments, struct effective_policy *p) {
    p->origins[COMPILED_TTL] = origin_of(merged->message_ttl_ms, own->message_ttl_ms, -1);
    p->origins[COMPILED_READY_MESSAGES] = origin_of(merged->max_length, own->max_length, -1);
    p->origins[COMPILED_READY_BYTES] =
        origin_of(merged->max_length_bytes, own->max_length_bytes, -1);
    p->origins[COMPILED_OVERFLOW] = origin_of(merged->overflow, own->overflow, -1);
    p->origins[COMPILED_RETURNS] =
        origin_of(merged->delivery_limit, own->delivery_limit, NO_LIMIT_GIVEN);
    p->origins[COMPILED_PRIORITY] = origin_of(merged->max_priority, own->max_priority, -1);
    p->origins[COMPILED_DEAD_TOPIC] = origin_of(merged->has_dlx, own->has_dlx, false);
    p->origins[COMPILED_DEAD_KEY] = origin_of(merged->has_dlrk, own->has_dlrk, false);
    p->origins[COMPILED_IDLE_EXPIRY] = origin_of(merged->expires_ms, own->expires_ms, -1);
    p->origins[COMPILED_DEAD_WAIT] =
        origin_of(p->dead_topic.waits_for_route, is_at_least_once(arguments, NULL), false);
    p->origins[COMPILED_DISCARDS] = origin_of(p->discards_evicted, true, false);
    p->origins[COMPILED_TRANSIENT] = origin_of(p->is_transient, true, false);
    p->origins[COMPILED_ERROR_QUEUE] = origin_of(p->is_error_queue, false, false);
}

/* Both brokers limit delayed retries by default, as RabbitMQ does for every quorum queue. */
static void compile_delayed_retry(const struct json *arguments, const struct json *definition,
                                  const struct queue_settings *merged, struct effective_policy *p) {
    p->requeue_delay = delayed_retry_read(arguments, definition);
    if (p->requeue_delay.kinds == 0)
        return;
    p->origins[COMPILED_REQUEUE_DELAY] = delayed_retry_is_from_policy(arguments, definition)
                                             ? POLICY_FROM_PATTERN
                                             : POLICY_FROM_AMQP;
    p->ready.counts_delayed = delayed_retry_has_type(arguments, definition);
    if (merged->delivery_limit == NO_LIMIT_GIVEN && p->base.deliveries_max == 0)
        p->returns_max = QUORUM_DELIVERY_LIMIT;
}

struct queue_settings rabbitmq_policy_compile(const struct rabbitmq_sources *from,
                                              struct effective_policy *p) {
    const struct queue_declare *d = from->declaration;
    bool is_quorum = d && d->type == QUEUE_QUORUM;
    struct json *arguments = d ? json_parse_stored(d->arguments) : NULL;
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
    p->is_quorum = is_quorum;
    p->ttl_max_ms = s.message_ttl_ms;
    p->returns_max = s.delivery_limit < 0 ? -1 : s.delivery_limit;
    p->declares_unlimited_returns = s.delivery_limit < 0 && s.delivery_limit != NO_LIMIT_GIVEN;
    p->idle_expiry_ms = s.expires_ms;
    p->ack_timeout_ms = s.consumer_timeout_ms > 0 ? s.consumer_timeout_ms : 0;
    if (s.max_priority >= 0) {
        p->priority_levels = PRIORITY_CAPPED;
        p->priority_max = (uint8_t)s.max_priority;
    } else if (is_quorum) {
        p->priority_levels = PRIORITY_TWO_LEVELS;
    }
    p->ignores_priority_hints = d != NULL;
    const struct json *keep = json_get(arguments, "x-nixie-keep");
    p->discards_evicted = d && !s.has_dlx && !(json_is(keep, JSON_BOOL) && json_bool(keep));
    p->is_transient = d && (!d->durable || d->exclusive);
    p->is_temporary = d && (d->exclusive || d->auto_delete);
    p->holds_replies = p->is_temporary && s.expires_ms > 0;
    p->is_error_queue = member_is_true(from->definition, "error-queue");
    p->dead_topic = (struct dead_topic){
        .is_set = s.has_dlx,
        .name = s.dlx,
        .has_key = s.has_dlrk,
        .key = s.dlrk,
        .waits_for_route = is_at_least_once(arguments, from->definition),
    };
    note_origins(&s, &own, arguments, p);
    if (p->priority_levels == PRIORITY_TWO_LEVELS)
        imply(p, COMPILED_PRIORITY);
    if (is_quorum && own.delivery_limit == NO_LIMIT_GIVEN &&
        (!from->pattern || from->pattern->delivery_limit == NO_LIMIT_GIVEN))
        imply(p, COMPILED_RETURNS);
    else /* the default of a quorum queue must not override a higher max_retries */
        p->failures_are_returns = p->returns_max >= 0;
    compile_delayed_retry(arguments, from->definition, &s, p);
    json_free(arguments);
    return s;
}

bool rabbitmq_declaration_read(const struct json *protocols, struct field_errors *errors,
                               struct buf *text, struct queue_declare *ret) {
    static const char *const names[] = {"arguments", NULL};
    const struct fields f = {
        .object = json_get(protocols, "amqp"), .prefix = "protocols.amqp.", .errors = errors};
    const struct json *arguments = json_get(f.object, "arguments");
    if (f.object == NULL || json_is(f.object, JSON_NULL))
        return false;
    fields_known(&f, names);
    *ret = (struct queue_declare){.durable = true};
    struct settings_error error;
    if (!json_is(arguments, JSON_OBJECT))
        field_error_add(errors, f.prefix, "arguments", "wrong_type", "must be an object");
    else if (!queue_settings_read(arguments, true, &ret->settings, &ret->type, &error))
        field_error_add(errors, f.prefix, "arguments", "out_of_range", "%s", error.text);
    else if (json_count(arguments) > 0)
        json_dump(arguments, text);
    ret->arguments = buf_span(text);
    if (text->n + ret->settings.dlx.n + ret->settings.dlrk.n > LIMIT_ARGUMENTS)
        field_error_add(errors, f.prefix, "arguments", "too_long",
                        "must be at most %d bytes as JSON", LIMIT_ARGUMENTS);
    return true;
}
