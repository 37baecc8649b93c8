#include "model/policy/servicebus_settings.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "model/policy/defaults.h"
#include "model/topic.h"

#include <string.h>

#define NAME "servicebus"
#define POLICY_DELIVERIES_MAX 1000000
#define SECONDS_MAX INT64_C(922337203686) /* the largest duration of the protocol */
#define MESSAGE_KIB_MAX 102400
#define TEXT_MAX 1024

static bool is_status(struct span s) {
    return span_equal_str(s, "Active") || span_equal_str(s, "Disabled") ||
           span_equal_str(s, "SendDisabled") || span_equal_str(s, "ReceiveDisabled");
}

static const char *check_status(const struct json *v) {
    return is_status(json_string(v)) ? NULL
                                     : "must be Active, Disabled, SendDisabled or ReceiveDisabled";
}

#define FLAG(text)                                                                                 \
    { .name = (text), .stored_name = (text), .kind = JSON_BOOL }
#define NUMBER(text, low, high)                                                                    \
    { .name = (text), .stored_name = (text), .kind = JSON_INTEGER, .min = (low), .max = (high) }
#define TEXT(text, checker)                                                                        \
    {                                                                                              \
        .name = (text), .stored_name = (text), .kind = JSON_STRING, .max = TEXT_MAX,               \
        .check = (checker)                                                                         \
    }

static const struct protocol_field fields[] = {
    FLAG("requires_session"),
    FLAG("duplicate_detection"),
    FLAG("dead_letter_expired"),
    NUMBER("max_message_kib", 1, MESSAGE_KIB_MAX),
    /* Values beyond the range of the policy, which then has its own maximum, or no TTL. */
    NUMBER("max_delivery_count", POLICY_DELIVERIES_MAX + 1, INT32_MAX),
    NUMBER("ttl_seconds", LIMIT_DELAY_SECONDS + 1, SECONDS_MAX),
    NUMBER("max_size_mib", 1, INT32_MAX),
    NUMBER("auto_delete_idle_seconds", 300, SECONDS_MAX),
    FLAG("no_batched_operations"),
    FLAG("no_ordering"),
    FLAG("partitioning"),
    FLAG("express"),
    FLAG("ignore_filter_errors"),
    TEXT("status", check_status),
    TEXT("user_metadata", NULL),
    {0},
};

const struct protocol_schema servicebus_schema = {.name = NAME, .fields = fields};

static const struct protocol_field topic_fields[] = {
    FLAG("duplicate_detection"),
    NUMBER("max_message_kib", 1, MESSAGE_KIB_MAX),
    NUMBER("ttl_seconds", 1, SECONDS_MAX),
    NUMBER("max_size_mib", 1, INT32_MAX),
    NUMBER("auto_delete_idle_seconds", 300, SECONDS_MAX),
    FLAG("no_batched_operations"),
    FLAG("no_ordering"),
    FLAG("partitioning"),
    FLAG("express"),
    TEXT("status", check_status),
    TEXT("user_metadata", NULL),
    {0},
};

const struct protocol_schema servicebus_topic_schema = {.name = NAME, .fields = topic_fields};

struct servicebus_settings servicebus_settings_default(void) {
    return (struct servicebus_settings){.lock_ms = 60000,
                                        .max_delivery_count = 10,
                                        .duplicate_window_ms = 600000,
                                        .max_message_kib = 256,
                                        .max_size_mib = 1024,
                                        .batched_operations = true,
                                        .supports_ordering = true,
                                        .dead_letters_filter_errors = true};
}

static bool is_within(int64_t n, int64_t min, int64_t max) {
    return n >= min && n <= max;
}

static bool is_text(struct span s) {
    return s.n <= TEXT_MAX && span_is_utf8(s);
}

const char *servicebus_settings_check(const struct servicebus_settings *s) {
    if (!is_within(s->lock_ms, 1000, LIMIT_LEASE_SECONDS * INT64_C(1000)))
        return "LockDuration must be between 1 second and 12 hours";
    if (!is_within(s->max_delivery_count, 1, INT32_MAX))
        return "MaxDeliveryCount must be between 1 and 2147483647";
    if (!is_within(s->ttl_ms, 0, SECONDS_MAX * 1000))
        return "DefaultMessageTimeToLive is out of range";
    if (!is_within(s->duplicate_window_ms, 1000, 7 * INT64_C(86400000)))
        return "DuplicateDetectionHistoryTimeWindow must be between 1 second and 7 days";
    if (!is_within(s->max_message_kib, 1, MESSAGE_KIB_MAX))
        return "MaxMessageSizeInKilobytes must be between 1 and 102400";
    if (!is_within(s->max_size_mib, 1, INT32_MAX))
        return "MaxSizeInMegabytes must be between 1 and 2147483647";
    if (s->auto_delete_idle_ms && !is_within(s->auto_delete_idle_ms, 300000, SECONDS_MAX * 1000))
        return "AutoDeleteOnIdle must be at least 5 minutes";
    if (s->status.n > 0 && !is_status(s->status))
        return "Status must be Active, Disabled, SendDisabled or ReceiveDisabled";
    if (!is_text(s->user_metadata) || !is_text(s->forward_to) ||
        !is_text(s->forward_dead_letters_to))
        return "UserMetadata and forwarding targets must be at most 1024 bytes of UTF-8";
    return NULL;
}

/* -- reading --------------------------------------------------------------------------------- */

static int64_t delivery_count_of(const struct policy *p, const struct json *own) {
    if (p->max_retries < LIMIT_POLICY_RETRIES && p->max_retries < p->deliveries_max)
        return p->max_retries;
    if (p->deliveries_max == POLICY_DELIVERIES_MAX)
        return member_integer(own, "max_delivery_count", POLICY_DELIVERIES_MAX);
    return p->deliveries_max ? p->deliveries_max : p->max_retries;
}

static void read_member(const struct policy *p, const struct json *own,
                        struct servicebus_settings *ret) {
    const struct servicebus_settings defaults = servicebus_settings_default();
    *ret = (struct servicebus_settings){
        .lock_ms = p->lease_ms,
        .max_delivery_count = delivery_count_of(p, own),
        .ttl_ms = p->ttl_ms ? p->ttl_ms : 1000 * member_integer(own, "ttl_seconds", 0),
        .duplicate_window_ms = p->idempotency_window_ms,
        .max_message_kib = member_integer(own, "max_message_kib", defaults.max_message_kib),
        .requires_session = member_is_true(own, "requires_session") && p->order == ORDER_BATCH,
        .requires_duplicate_detection = member_is_true(own, "duplicate_detection"),
        .dead_letters_expired = own == NULL || member_is_true(own, "dead_letter_expired"),
        .max_size_mib = member_integer(own, "max_size_mib", defaults.max_size_mib),
        .auto_delete_idle_ms = 1000 * member_integer(own, "auto_delete_idle_seconds", 0),
        .batched_operations = !member_is_true(own, "no_batched_operations"),
        .supports_ordering = !member_is_true(own, "no_ordering"),
        .partitioning = member_is_true(own, "partitioning"),
        .express = member_is_true(own, "express"),
        .dead_letters_filter_errors = !member_is_true(own, "ignore_filter_errors"),
        .status = member_text(own, "status"),
        .user_metadata = member_text(own, "user_metadata"),
    };
}

struct json *servicebus_settings_read(const struct policy *p, struct span protocols,
                                      struct servicebus_settings *ret) {
    struct json *all = json_parse_stored(protocols);
    read_member(p, json_get(all, NAME), ret);
    return all;
}

struct json *servicebus_topic_read(struct span arguments, struct servicebus_settings *ret) {
    struct policy p = policy_default();
    p.idempotency_window_ms = topic_idempotency_window_ms(arguments);
    struct json *all = topic_protocols_parse(arguments);
    read_member(&p, json_get(all, NAME), ret);
    return all;
}

bool servicebus_asks_for_sessions(struct span protocols) {
    struct json *all = json_parse_stored(protocols);
    bool does = member_is_true(json_get(all, NAME), "requires_session");
    json_free(all);
    return does;
}

bool servicebus_refuses_sends(const struct servicebus_settings *s) {
    return span_equal_str(s->status, "Disabled") || span_equal_str(s->status, "SendDisabled");
}

static void compile(const struct servicebus_settings *s, struct effective_policy *p) {
    p->message_bytes_max = (uint32_t)s->max_message_kib * 1024;
    p->deduplicates_by_id = s->requires_duplicate_detection;
    p->is_partitioned = s->partitioning;
    p->requires_key = s->requires_session;
    p->refuses_sends = servicebus_refuses_sends(s);
    p->refuses_receives =
        span_equal_str(s->status, "Disabled") || span_equal_str(s->status, "ReceiveDisabled");
    p->ignores_rule_errors = !s->dead_letters_filter_errors;
    p->ttl_starts_when_due = true;
    if (p->base.ttl_ms && (p->ttl_max_ms < 0 || p->base.ttl_ms < p->ttl_max_ms)) {
        p->ttl_max_ms = p->base.ttl_ms;
        p->origins[COMPILED_TTL] = POLICY_FROM_QUEUE;
    }
    if (p->forward_to.n == 0)
        effective_policy_expire_if_empty(p, s->auto_delete_idle_ms, POLICY_FROM_QUEUE);
    p->discards_evicted = !s->dead_letters_expired;
    p->origins[COMPILED_DISCARDS] = p->discards_evicted ? POLICY_FROM_QUEUE : POLICY_FROM_DEFAULT;
}

void servicebus_settings_compile(struct span protocols, struct effective_policy *p) {
    if (protocols.n == 0 || memmem(protocols.p, protocols.n, NAME, strlen(NAME)) == NULL)
        return; /* other queues need no parsing */
    struct servicebus_settings s;
    struct json *all = servicebus_settings_read(&p->base, protocols, &s);
    if (json_get(all, NAME) != NULL)
        compile(&s, p);
    json_free(all);
}

/* -- writing --------------------------------------------------------------------------------- */

struct policy servicebus_policy_default(void) {
    struct policy p = policy_default();
    p.backoff = (struct backoff){.kind = BACKOFF_FIXED};
    policy_declare(&p, MEMBERS_ALL);
    return p;
}

static int64_t seconds_of(int64_t ms) {
    return (ms + 999) / 1000;
}

static void put_flag(struct json_writer *w, const char *name, bool is_set) {
    if (!is_set)
        return;
    json_name(w, name);
    json_put_bool(w, true);
}

static void put_number(struct json_writer *w, const char *name, int64_t n, bool is_set) {
    if (!is_set)
        return;
    json_name(w, name);
    json_put_i64(w, n);
}

static void put_text(struct json_writer *w, const char *name, struct span text) {
    if (text.n == 0)
        return;
    json_name(w, name);
    json_put_string(w, text);
}

static void write_member(const struct servicebus_settings *s, bool is_topic, struct buf *out) {
    const struct servicebus_settings defaults = servicebus_settings_default();
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    put_flag(&w, "requires_session", !is_topic && s->requires_session);
    put_flag(&w, "duplicate_detection", s->requires_duplicate_detection);
    put_flag(&w, "dead_letter_expired", !is_topic && s->dead_letters_expired);
    put_number(&w, "max_message_kib", s->max_message_kib,
               is_topic || s->max_message_kib != defaults.max_message_kib);
    put_number(&w, "max_delivery_count", s->max_delivery_count,
               !is_topic && s->max_delivery_count > POLICY_DELIVERIES_MAX);
    put_number(&w, "ttl_seconds", seconds_of(s->ttl_ms),
               seconds_of(s->ttl_ms) > (is_topic ? 0 : LIMIT_DELAY_SECONDS));
    put_number(&w, "max_size_mib", s->max_size_mib, s->max_size_mib != defaults.max_size_mib);
    put_number(&w, "auto_delete_idle_seconds", seconds_of(s->auto_delete_idle_ms),
               s->auto_delete_idle_ms > 0);
    put_flag(&w, "no_batched_operations", !s->batched_operations);
    put_flag(&w, "no_ordering", !s->supports_ordering);
    put_flag(&w, "partitioning", s->partitioning);
    put_flag(&w, "express", s->express);
    put_flag(&w, "ignore_filter_errors", !is_topic && !s->dead_letters_filter_errors);
    if (!span_equal_str(s->status, "Active"))
        put_text(&w, "status", s->status);
    put_text(&w, "user_metadata", s->user_metadata);
    json_end(&w, '}');
}

void servicebus_topic_write(const struct servicebus_settings *s, struct buf *arguments) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    write_member(s, true, &text);
    topic_protocols_set(arguments, NAME, buf_span(&text));
    buf_clear(&text);
    buf_add_i64(&text, seconds_of(s->duplicate_window_ms));
    json_set_member(arguments, TOPIC_WINDOW_ARGUMENT, buf_span(&text));
    buf_release(&text);
}

void servicebus_settings_write(const struct servicebus_settings *s, struct policy *p,
                               struct span protocols, struct buf *out) {
    p->lease_ms = 1000 * seconds_of(s->lock_ms);
    p->max_retries = LIMIT_POLICY_RETRIES; /* at this value, deliveries_max decides */
    policy_declare(p, MEMBER_LEASE | MEMBER_MAX_RETRIES);
    p->deliveries_max = s->max_delivery_count < POLICY_DELIVERIES_MAX
                            ? (uint32_t)s->max_delivery_count
                            : POLICY_DELIVERIES_MAX;
    p->ttl_ms = seconds_of(s->ttl_ms) > LIMIT_DELAY_SECONDS ? 0 : 1000 * seconds_of(s->ttl_ms);
    p->idempotency_window_ms = 1000 * seconds_of(s->duplicate_window_ms);
    if (s->requires_session)
        p->order = ORDER_BATCH;
    struct json *all = json_parse_stored(protocols);
    buf_add_byte(out, '{');
    json_add_members_except(all, NAME, out);
    json_add_name(span_str(NAME), out);
    write_member(s, false, out);
    buf_add_byte(out, '}');
    json_free(all);
}
