#include "model/policy/pubsub_settings.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/policy/push_policy.h"
#include "model/predicate/attribute_filter.h"

enum { IMMEDIATE_RETRIES = 20, TEXT_BYTES_MAX = 1024 };

static bool is_string_map(const struct json *v, size_t count_max, size_t bytes_max) {
    bool is_valid = json_is(v, JSON_OBJECT) && json_count(v) <= count_max;
    for (size_t i = 0; is_valid && i < json_count(v); i++) {
        size_t key_bytes = json_name_at(v, i).n;
        const struct json *value = json_member_at(v, i);
        is_valid = key_bytes > 0 && key_bytes <= bytes_max && json_is(value, JSON_STRING) &&
                   json_string(value).n <= bytes_max;
    }
    return is_valid;
}

static const char *check_labels(const struct json *v) {
    return is_string_map(v, PUBSUB_LABELS_MAX, PUBSUB_LABEL_BYTES_MAX)
               ? NULL
               : "must map at most 64 keys of 1 to 128 bytes to strings of up to 128";
}

static const char *check_oidc_token(const struct json *v) {
    return is_string_map(v, 2, TEXT_BYTES_MAX)
               ? NULL
               : "must have the strings service_account_email and audience, of up to 1024 bytes";
}

static const char *check_iam_policy(const struct json *v) {
    return json_is(v, JSON_OBJECT) ? NULL : "must be an object";
}

bool pubsub_region_is_valid(struct span name) {
    return name.n > 0 && name.n <= PUBSUB_REGION_BYTES_MAX && span_is_utf8(name);
}

static const char *check_regions(const struct json *v) {
    bool is_valid = json_is(v, JSON_ARRAY) && json_count(v) <= PUBSUB_REGIONS_MAX;
    for (size_t i = 0; is_valid && i < json_count(v); i++)
        is_valid = json_is(json_at(v, i), JSON_STRING) &&
                   pubsub_region_is_valid(json_string(json_at(v, i)));
    return is_valid ? NULL : "must list at most 128 names of 1 to 64 bytes";
}

static const struct protocol_field subscription_fields[] = {
    {"exactly_once", "exactly_once", .kind = JSON_BOOL},
    {"retain_acked", "retain_acked", .kind = JSON_BOOL},
    {"detached", "detached", .kind = JSON_BOOL},
    {"expiration_seconds", "expiration_seconds", JSON_INTEGER, 0, INT32_MAX, NULL}, /* 0: never */
    /* As they were given, because a client compares them with its configuration. The binding and the policy take precedence. */
    {"filter", "filter", JSON_STRING, .max = ATTRIBUTE_FILTER_BYTES_MAX},
    {"min_backoff_ms", "min_backoff_ms", JSON_INTEGER, 0, PUBSUB_BACKOFF_MS_MAX, NULL},
    {"max_backoff_ms", "max_backoff_ms", JSON_INTEGER, 0, PUBSUB_BACKOFF_MS_MAX, NULL},
    {"expiration_nanos", "expiration_nanos", JSON_INTEGER, 0, 999999999, NULL},
    {"default_attempts", "default_attempts", .kind = JSON_BOOL},
    /* The secrets and headers of a former push endpoint, with its URL (protocols/pubsub/subscription_draft.c). */
    {.stored_name = "push_credentials"},
    {"push_credentials_withheld", "push_credentials_withheld", .kind = JSON_BOOL},
    {.stored_name = "creator"}, /* the id of a token that may delete the subscription */
    /* These have no effect. */
    {"iam_policy", "iam_policy", JSON_OBJECT, .check = check_iam_policy},
    {"labels", "labels", JSON_OBJECT, .check = check_labels},
    {"push_attributes", "push_attributes", JSON_OBJECT, .check = check_labels},
    {"oidc_token", "oidc_token", JSON_OBJECT, .check = check_oidc_token},
    {0},
};

static const struct protocol_field topic_fields[] = {
    {"iam_policy", "iam_policy", JSON_OBJECT, .check = check_iam_policy},
    {"labels", "labels", JSON_OBJECT, .check = check_labels},
    {"storage_regions", "storage_regions", JSON_ARRAY, .check = check_regions},
    {"enforce_in_transit", "enforce_in_transit", .kind = JSON_BOOL},
    {0},
};

const struct protocol_schema pubsub_schema = {.name = "pubsub", .fields = subscription_fields};
const struct protocol_schema pubsub_topic_schema = {.name = "pubsub", .fields = topic_fields};

static struct backoff doubling(uint32_t zeros, int64_t min_ms, int64_t max_ms) {
    struct backoff b = policy_default().backoff;
    b.kind = BACKOFF_LIST;
    b.list_count = zeros;
    for (int64_t ms = min_ms; ms<max_ms; ms = ms> 0 ? 2 * ms : 1000)
        b.list_seconds[b.list_count++] = (uint32_t)((ms + 999) / 1000);
    b.list_seconds[b.list_count++] = (uint32_t)((max_ms + 999) / 1000);
    return b;
}

/* Without a delay, a short outage would use up all attempts. */
struct backoff pubsub_default_backoff(void) {
    return doubling(IMMEDIATE_RETRIES, 1000, PUBSUB_BACKOFF_MS_MAX);
}

struct backoff pubsub_backoff(int64_t min_ms, int64_t max_ms) {
    return doubling(0, min_ms, max_ms);
}

void pubsub_settings_compile(struct span protocols, struct effective_policy *p) {
    struct json *all = json_parse_stored(protocols);
    const struct json *own = json_get(all, pubsub_schema.name);
    const struct json *expiration = json_get(own, "expiration_seconds");
    p->pubsub.is_exactly_once = json_get(own, "exactly_once") != NULL;
    p->pubsub.is_detached = json_get(own, "detached") != NULL;
    p->pubsub.retains_acked = json_get(own, "retain_acked") != NULL;
    p->is_cloud_queue |= own != NULL;
    p->retries_are_deliveries =
        own != NULL && p->dead_topic.is_own && p->base.max_retries < LIMIT_POLICY_RETRIES;
    if (json_is(expiration, JSON_INTEGER))
        effective_policy_expire_if_empty(p, json_integer(expiration) * 1000, POLICY_FROM_PUBSUB);
    json_free(all);
}

struct span pubsub_settings_mask(struct span protocols, struct buf *storage) {
    struct json *all = json_parse_stored(protocols);
    const struct json *token = json_get(json_get(all, pubsub_schema.name), "oidc_token");
    if (member_text(token, "audience").n > 0) {
        struct json *patch = json_parse_stored(
            span_str("{\"pubsub\":{\"oidc_token\":{\"audience\":\"" PUSH_MASK "\"}}}"));
        json_merge(all, patch, storage);
        json_free(patch);
        protocols = buf_span(storage);
    }
    json_free(all);
    return protocols;
}

const char *pubsub_field_of(const char *field, const struct policy *p) {
    const struct backoff immediate = pubsub_default_backoff();
    const struct {
        const char *field, *source;
    } table[] = {
        {"lease_seconds", "ack_deadline_seconds"},
        {"ttl_seconds", "message_retention_duration"},
        {"max_retries",
         p->max_retries == LIMIT_POLICY_RETRIES ? "CreateSubscription" : "dead_letter_policy"},
        {"dead_letter_topic", "dead_letter_policy"},
        {"backoff", backoff_equal(&p->backoff, &immediate) ? "CreateSubscription" : "retry_policy"},
        {"order", "enable_message_ordering"},
        {"rewind", "enable_message_ordering"},
        {"push", "push_config"},
    };
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        if (strcmp(field, table[i].field) == 0)
            return table[i].source;
    }
    return NULL;
}
