#include "protocols/pubsub/subscription_draft.h"

#include "alerts/alerts.h"
#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/policy/defaults.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/push_policy.h"
#include "model/predicate/attribute_filter.h"
#include "protocols/pubsub/admin.h"
#include "push/push.h"

enum {
    ACK_DEADLINE_SECONDS_DEFAULT = 10,
    ACK_DEADLINE_SECONDS_EXACTLY_ONCE = 60,
    ACK_DEADLINE_SECONDS_MAX = 600,
    ATTEMPTS_MAX = 100,
    MIN_BACKOFF_MS_DEFAULT = 10000,
    RETENTION_SECONDS_DEFAULT = 7 * 86400,
    RETAINED_MESSAGES_MAX = 10000000,
};

static bool has_member(const struct buf *object, const char *name) {
    struct json *parsed = json_parse_stored(buf_span(object));
    bool has = json_get(parsed, name) != NULL;
    json_free(parsed);
    return has;
}

/* Moves d->value into a member of the object. An empty value removes the member. */
static void store(struct subscription_draft *d, struct buf *object, const char *name) {
    json_set_member(object, name, buf_span(&d->value));
    buf_clear(&d->value);
}

static void store_flag(struct buf *object, const char *name, bool is_set) {
    json_set_member(object, name, span_str(is_set ? "true" : ""));
}

static void store_text(struct subscription_draft *d, struct buf *object, const char *name,
                       struct span text) {
    struct json_writer w;
    json_writer_init(&w, &d->value);
    if (text.n > 0)
        json_put_string(&w, text);
    store(d, object, name);
}

/* A negative number removes the setting. */
static void store_number(struct subscription_draft *d, const char *name, int64_t number) {
    if (number >= 0)
        buf_add_i64(&d->value, number);
    store(d, &d->settings, name);
}

static bool invalid(struct subscription_draft *d, const char *message) {
    return rpc_fail(d->call, GRPC_INVALID_ARGUMENT, "%s", message);
}

void draft_init(struct subscription_draft *d, struct rpc *c, struct span queue,
                const struct queue_view *current) {
    *d = (struct subscription_draft){.call = c, .queue = queue, .current = current};
    buf_init(&d->extensions, SIZE_MAX);
    buf_init(&d->settings, SIZE_MAX);
    buf_init(&d->value, SIZE_MAX);
    buf_init(&d->protocols, SIZE_MAX);
    d->policy = current != NULL ? *current->policy : policy_default();
    if (current == NULL) {
        d->policy.max_retries = LIMIT_POLICY_RETRIES;
        policy_declare(&d->policy, MEMBERS_ALL);
        return;
    }
    d->texts = *current->texts;
    buf_add_span(&d->extensions, d->texts.extensions);
    struct json *protocols = json_parse_stored(current->protocols);
    if (json_get(protocols, "pubsub") != NULL)
        json_dump(json_get(protocols, "pubsub"), &d->settings);
    json_free(protocols);
}

void draft_release(struct subscription_draft *d) {
    buf_release(&d->extensions);
    buf_release(&d->settings);
    buf_release(&d->value);
    buf_release(&d->protocols);
}

/* -- delivery -------------------------------------------------------------------------------- */

static bool set_filter(struct subscription_draft *d, const Ps__Subscription *s) {
    struct predicate_error error;
    if (s->filter.len == 0)
        return true;
    struct predicate *filter = attribute_filter_parse(pb_span(s->filter), &error);
    if (filter == NULL)
        return rpc_fail(d->call, GRPC_INVALID_ARGUMENT, "Invalid filter at byte %zu: %s.", error.at,
                        error.text);
    predicate_free(filter);
    store_text(d, &d->settings, "filter", pb_span(s->filter));
    return true;
}

static bool set_ordering(struct subscription_draft *d, const Ps__Subscription *s) {
    d->policy.order = s->enable_message_ordering ? ORDER_BATCH : ORDER_NONE;
    store_flag(&d->extensions, "rewind", s->enable_message_ordering);
    return true;
}

static bool set_exactly_once(struct subscription_draft *d, const Ps__Subscription *s) {
    store_flag(&d->settings, "exactly_once", s->enable_exactly_once_delivery);
    return true;
}

/* The ack deadline is also the timeout of a push. */
static void sync_push_timeout(struct subscription_draft *d) {
    struct json *extensions = json_parse_stored(buf_span(&d->extensions));
    const struct json *push = json_get(extensions, "push");
    if (push != NULL) {
        int64_t seconds = d->policy.lease_ms / 1000;
        buf_add_byte(&d->value, '{');
        json_add_members_except(push, "timeout_seconds", &d->value);
        json_add_name(span_str("timeout_seconds"), &d->value);
        buf_add_i64(&d->value,
                    seconds < ACK_DEADLINE_SECONDS_MAX ? seconds : ACK_DEADLINE_SECONDS_MAX);
        buf_add_byte(&d->value, '}');
        store(d, &d->extensions, "push");
    }
    json_free(extensions);
}

static bool set_ack_deadline(struct subscription_draft *d, const Ps__Subscription *s) {
    int64_t seconds = s->ack_deadline_seconds;
    if (seconds < 0 || seconds > ACK_DEADLINE_SECONDS_MAX)
        return invalid(d, "ack_deadline_seconds must be from 0 to 600.");
    if (seconds == 0)
        seconds = has_member(&d->settings, "exactly_once") ? ACK_DEADLINE_SECONDS_EXACTLY_ONCE
                                                           : ACK_DEADLINE_SECONDS_DEFAULT;
    d->policy.lease_ms = 1000 * seconds;
    policy_declare(&d->policy, MEMBER_LEASE);
    sync_push_timeout(d);
    return true;
}

/* -- failures -------------------------------------------------------------------------------- */

static bool set_retry_policy(struct subscription_draft *d, const Ps__Subscription *s) {
    const Ps__RetryPolicy *p = s->retry_policy;
    int64_t min_ms = -1, max_ms = -1;
    if (p != NULL) {
        max_ms = p->maximum_backoff ? pb_duration_ms(p->maximum_backoff) : PUBSUB_BACKOFF_MS_MAX;
        min_ms = p->minimum_backoff                ? pb_duration_ms(p->minimum_backoff)
                 : max_ms < MIN_BACKOFF_MS_DEFAULT ? max_ms
                                                   : MIN_BACKOFF_MS_DEFAULT;
        if (min_ms < 0 || min_ms > max_ms || max_ms > PUBSUB_BACKOFF_MS_MAX)
            return invalid(d, "The backoffs of retry_policy must be from 0 to 600 seconds, and the "
                              "minimum must not exceed the maximum.");
    }
    d->policy.backoff = p != NULL ? pubsub_backoff(min_ms, max_ms) : pubsub_default_backoff();
    policy_declare(&d->policy, MEMBERS_BACKOFF);
    store_number(d, "min_backoff_ms", min_ms);
    store_number(d, "max_backoff_ms", max_ms);
    return true;
}

static bool set_dead_letter_policy(struct subscription_draft *d, const Ps__Subscription *s) {
    const Ps__DeadLetterPolicy *p = s->dead_letter_policy;
    if (p == NULL || (p->dead_letter_topic.len == 0 && p->max_delivery_attempts == 0)) {
        if (has_member(&d->extensions, "dead_letter_topic")) {
            d->policy.max_retries = LIMIT_POLICY_RETRIES;
            policy_declare(&d->policy, MEMBER_MAX_RETRIES);
        }
        store(d, &d->extensions, "dead_letter_topic");
        store_flag(&d->settings, "default_attempts", false);
        return true;
    }
    struct exchange_view topic;
    if (p->max_delivery_attempts < 0 || p->max_delivery_attempts > ATTEMPTS_MAX)
        return invalid(d, "max_delivery_attempts must be from 1 to 100, or 0 for the default.");
    if (!rpc_authorize(d->call, ACTION_DIVERT, d->queue) ||
        !pubsub_topic_resolve(d->call, p->dead_letter_topic, ACTION_DIVERT_TO, &topic))
        return false;
    d->policy.max_retries = (uint8_t)(p->max_delivery_attempts > 0 ? p->max_delivery_attempts
                                                                   : PUBSUB_ATTEMPTS_DEFAULT);
    policy_declare(&d->policy, MEMBER_MAX_RETRIES);
    d->policy.deliveries_max = 0;
    store_flag(&d->settings, "default_attempts", p->max_delivery_attempts == 0);
    store_text(d, &d->extensions, "dead_letter_topic", topic.name);
    return true;
}

/* -- retention ------------------------------------------------------------------------------- */

static void retain_succeeded(struct subscription_draft *d) {
    d->policy.keep_succeeded_ms =
        d->policy.ttl_ms > 0 ? d->policy.ttl_ms : INT64_C(1000) * RETENTION_SECONDS_DEFAULT;
    d->policy.keep_succeeded_max = RETAINED_MESSAGES_MAX;
}

static bool set_retention(struct subscription_draft *d, const Ps__Subscription *s) {
    int64_t seconds = RETENTION_SECONDS_DEFAULT;
    if (s->message_retention_duration != NULL &&
        !pubsub_retention_read(d->call, s->message_retention_duration, &seconds))
        return false;
    d->policy.ttl_ms = 1000 * seconds;
    if (has_member(&d->settings, "retain_acked"))
        retain_succeeded(d);
    return true;
}

static bool set_retain_acked(struct subscription_draft *d, const Ps__Subscription *s) {
    if (s->retain_acked_messages) {
        retain_succeeded(d);
    } else if (has_member(&d->settings, "retain_acked")) {
        d->policy.keep_succeeded_ms = policy_default().keep_succeeded_ms;
        d->policy.keep_succeeded_max = policy_default().keep_succeeded_max;
    }
    store_flag(&d->settings, "retain_acked", s->retain_acked_messages);
    return true;
}

static bool set_expiration_policy(struct subscription_draft *d, const Ps__Subscription *s) {
    const Ps__ExpirationPolicy *p = s->expiration_policy;
    int64_t seconds = p != NULL && p->ttl != NULL ? p->ttl->seconds : 0;
    if (seconds < 0 || seconds > INT32_MAX)
        return invalid(d, "expiration_policy.ttl must be from 0 to 68 years.");
    store_number(d, "expiration_seconds", p != NULL ? seconds : -1);
    store_number(d, "expiration_nanos", seconds > 0 && p->ttl->nanos > 0 ? p->ttl->nanos : -1);
    return true;
}

static bool set_labels(struct subscription_draft *d, const Ps__Subscription *s) {
    if (!pubsub_labels_read(d->call, "labels", s->labels, s->n_labels, &d->value))
        return false;
    store(d, &d->settings, "labels");
    return true;
}

/* -- push ------------------------------------------------------------------------------------ */

/* Other consumers of a push queue receive nothing. Pub/Sub's own clients expect that, but those of other protocols do not. */
static bool would_displace_consumers(const struct queue_view *q) {
    return q != NULL && !q->effective->is_push && q->waiting > 0 &&
           !protocol_settings_has(q->protocols, &pubsub_schema);
}

static bool check_endpoint(struct subscription_draft *d, struct span url) {
    if (span_equal_str(d->queue, ALERTS_QUEUE))
        return invalid(d, "The queue of alerts cannot have a push_endpoint.");
    if (would_displace_consumers(d->current))
        return rpc_fail(d->call, GRPC_FAILED_PRECONDITION,
                        "The queue was created through another protocol and has consumers, which "
                        "a push_endpoint would leave without messages.");
    const char *error = push_url_error(url);
    if (error != NULL)
        return rpc_fail(d->call, GRPC_INVALID_ARGUMENT, "push_endpoint %s.", error);
    error = push_check_url(d->call->service->push, url);
    return error == NULL ||
           rpc_fail(d->call, GRPC_INVALID_ARGUMENT, "push_endpoint is refused: %s.", error);
}

static void copy_member(const struct json *from, const char *name, struct buf *out) {
    if (json_get(from, name) == NULL)
        return;
    json_add_name(span_str(name), out);
    json_dump(json_get(from, name), out);
}

/* Only the HTTP API can set secrets and headers, so a Pub/Sub client must not lose them. They are withheld while the subscription
 * has no endpoint or one of another origin. */
static void withhold_push_credentials(struct subscription_draft *d) {
    struct json *extensions = push_policy_parse(buf_span(&d->extensions));
    const struct json *push = json_get(extensions, "push");
    if (push_has_credentials(push)) {
        buf_add_byte(&d->value, '{');
        json_add_string(span_str("origin"), push_url_origin(json_string(json_get(push, "url"))),
                        &d->value);
        copy_member(push, "secrets", &d->value);
        copy_member(push, "headers", &d->value);
        buf_add_byte(&d->value, '}');
        store(d, &d->settings, "push_credentials");
        store_flag(&d->settings, "push_credentials_withheld", true);
    }
    json_free(extensions);
}

/* Appends them to the open object d->value if they belong to the URL's origin. */
static void restore_push_credentials(struct subscription_draft *d, struct span url) {
    struct json *settings = json_parse_stored(buf_span(&d->settings));
    const struct json *withheld = json_get(settings, "push_credentials");
    if (withheld != NULL && json_get(settings, "push_credentials_withheld") != NULL &&
        span_equal(push_url_origin(url), json_string(json_get(withheld, "origin")))) {
        copy_member(withheld, "secrets", &d->value);
        copy_member(withheld, "headers", &d->value);
        draft_set(d, "push_credentials", span_str(""));
        store_flag(&d->settings, "push_credentials_withheld", false);
    }
    json_free(settings);
}

static bool names_secrets(const struct buf *push) {
    struct json *parsed = json_parse_stored(buf_span(push));
    const struct push_policy policy = push_policy_read(parsed, &(struct field_errors){0});
    bool does = push_policy_names_secrets(&policy);
    json_free(parsed);
    return does;
}

static struct span format_of(const Ps__PushConfig *p) {
    return span_str(push_format_name(p == NULL || p->no_wrapper == NULL ? PUSH_PUBSUB
                                     : p->no_wrapper->write_metadata    ? PUSH_PUBSUB_UNWRAPPED
                                                                        : PUSH_PUBSUB_PAYLOAD));
}

static bool store_push(struct subscription_draft *d, const Ps__PushConfig *p) {
    buf_add_byte(&d->value, '{');
    json_add_string(span_str("url"), pb_span(p->push_endpoint), &d->value);
    json_add_string(span_str("format"), format_of(p), &d->value);
    restore_push_credentials(d, pb_span(p->push_endpoint));
    struct json *current = push_policy_parse(buf_span(&d->extensions));
    copy_member(json_get(current, "push"), "forward_headers", &d->value);
    copy_member(json_get(current, "push"), "external", &d->value);
    json_free(current);
    buf_add_byte(&d->value, '}');
    /* Named secrets belong to the whole server, and the endpoint receives them. */
    if (names_secrets(&d->value) && !rpc_authorize(d->call, ACTION_ADMINISTER, WHOLE_SERVER))
        return false;
    store(d, &d->extensions, "push");
    sync_push_timeout(d);
    return true;
}

static bool set_push_config(struct subscription_draft *d, const Ps__Subscription *s) {
    const Ps__PushConfig *p = s->push_config;
    withhold_push_credentials(d);
    if (p == NULL || p->push_endpoint.len == 0) {
        store(d, &d->extensions, "push");
        store(d, &d->settings, "push_attributes");
        store(d, &d->settings, "oidc_token");
        return true;
    }
    if (p->pubsub_wrapper != NULL && p->no_wrapper != NULL)
        return invalid(d, "push_config must not have both pubsub_wrapper and no_wrapper.");
    if (!rpc_authorize(d->call, ACTION_CONFIGURE, d->queue) ||
        !check_endpoint(d, pb_span(p->push_endpoint)) || !store_push(d, p) ||
        !pubsub_labels_read(d->call, "push_config.attributes", p->attributes, p->n_attributes,
                            &d->value))
        return false;
    store(d, &d->settings, "push_attributes");
    if (p->oidc_token != NULL) {
        buf_add_byte(&d->value, '{');
        json_add_string(span_str("service_account_email"),
                        pb_span(p->oidc_token->service_account_email), &d->value);
        json_add_string(span_str("audience"), pb_span(p->oidc_token->audience), &d->value);
        buf_add_byte(&d->value, '}');
    }
    store(d, &d->settings, "oidc_token");
    return true;
}

/* gcloud names this path to return to the wrapped format. */
static bool set_push_format(struct subscription_draft *d, const Ps__Subscription *s) {
    struct json *extensions = json_parse_stored(buf_span(&d->extensions));
    const struct json *push = json_get(extensions, "push");
    if (push != NULL) {
        buf_add_byte(&d->value, '{');
        json_add_members_except(push, "format", &d->value);
        json_add_string(span_str("format"), format_of(s->push_config), &d->value);
        buf_add_byte(&d->value, '}');
        store(d, &d->extensions, "push");
    }
    json_free(extensions);
    return true;
}

/* -- all fields ------------------------------------------------------------------------------ */

/* Applied in this order: a field's default or effect can depend on those above it. */
static const struct {
    const char *name;
    bool (*set)(struct subscription_draft *d, const Ps__Subscription *s);
    bool is_fixed;
} fields[] = {
    {"filter", set_filter, true},
    {"enable_message_ordering", set_ordering, true},
    {"enable_exactly_once_delivery", set_exactly_once, false},
    {"ack_deadline_seconds", set_ack_deadline, false},
    {"push_config", set_push_config, false},
    {"push_config.no_wrapper", set_push_format, false},
    {"retry_policy", set_retry_policy, false},
    {"dead_letter_policy", set_dead_letter_policy, false},
    {"message_retention_duration", set_retention, false},
    {"retain_acked_messages", set_retain_acked, false},
    {"expiration_policy", set_expiration_policy, false},
    {"labels", set_labels, false},
};
enum { FIELDS = sizeof fields / sizeof *fields };

/* A mask may name these, to clear them. */
static const char *const unsupported[] = {"bigquery_config", "cloud_storage_config",
                                          "bigtable_config", "message_transforms", "tags"};
enum { UNSUPPORTED = sizeof unsupported / sizeof *unsupported };

bool draft_check_mask(struct rpc *c, const Ps__FieldMask *mask) {
    const char *names[FIELDS + UNSUPPORTED + 1] = {0};
    memcpy(names, unsupported, sizeof unsupported);
    for (size_t i = 0, n = UNSUPPORTED; i < FIELDS; i++) {
        if (!fields[i].is_fixed)
            names[n++] = fields[i].name;
    }
    return pubsub_mask_check(c, mask, names);
}

bool draft_apply(struct subscription_draft *d, const Ps__Subscription *s,
                 const Ps__FieldMask *mask) {
    const bool is_set[UNSUPPORTED] = {s->bigquery_config != NULL, s->cloud_storage_config != NULL,
                                      s->bigtable_config != NULL, s->n_message_transforms > 0,
                                      s->n_tags > 0};
    for (size_t i = 0; i < UNSUPPORTED; i++) {
        if (!pubsub_refuse_if(d->call, is_set[i] && pubsub_mask_has(mask, unsupported[i]),
                              unsupported[i]))
            return false;
    }
    for (size_t i = 0; i < FIELDS; i++) {
        if (pubsub_mask_has(mask, fields[i].name) && !fields[i].set(d, s))
            return false;
    }
    return true;
}

void draft_set(struct subscription_draft *d, const char *setting, struct span value) {
    json_set_member(&d->settings, setting, value);
}

/* Both parts go through the validation of the HTTP API, so that they have the same stored form. */
static void normalize_extensions(struct subscription_draft *d, struct field_errors *errors) {
    struct json *given = json_parse_stored(buf_span(&d->extensions));
    policy_extensions_read(&(struct fields){.object = given, .prefix = "", .errors = errors},
                           &d->value);
    json_free(given);
    d->texts.extensions =
        push_policy_unmask(buf_span(&d->value), span_of(NULL, 0), &d->extensions, errors);
}

static void normalize_protocols(struct subscription_draft *d, struct field_errors *errors) {
    struct buf stored = {.max = SIZE_MAX};
    if (d->current != NULL)
        buf_add_span(&stored, d->current->protocols);
    json_set_member(&stored, "pubsub", d->settings.n > 0 ? buf_span(&d->settings) : span_str("{}"));
    buf_add_byte(&d->protocols, '{');
    protocol_settings_export(buf_span(&stored), &d->protocols);
    buf_add_byte(&d->protocols, '}');
    struct json *given = json_parse_stored(buf_span(&d->protocols));
    buf_clear(&d->protocols);
    protocol_settings_import(given, buf_span(&stored), &d->protocols, errors);
    json_free(given);
    buf_release(&stored);
    d->stored_protocols = buf_span(&d->protocols);
}

bool draft_finish(struct subscription_draft *d, struct queue_config *ret) {
    struct field_errors errors = {0};
    normalize_extensions(d, &errors);
    normalize_protocols(d, &errors);
    if (errors.count > 0)
        return rpc_fail(d->call, GRPC_INVALID_ARGUMENT, "%s %s.", errors.items[0].field,
                        errors.items[0].message);
    *ret = (struct queue_config){
        .policy = &d->policy, .texts = &d->texts, .protocols = &d->stored_protocols};
    return true;
}
