#include "wire/atom/description.h"

#include "base/encoding.h"
#include "model/xsd.h"
#include "wire/atom/rule.h"

#include <assert.h>

enum type {
    TYPE_FLAG,
    TYPE_NUMBER,
    TYPE_DURATION,
    TYPE_LIFETIME, /* a duration that is stored as 0 for "never" */
    TYPE_TEXT,
    TYPE_STATUS,
    TYPE_TARGET,
    /* The rest are not settings. */
    TYPE_CONSTANT,
    TYPE_COUNT,
    TYPE_TIME,
    TYPE_TOTAL,
    TYPE_DETAILS,
    TYPE_FIRST_RULE,
};

enum { Q = 1 << ATOM_QUEUE, T = 1 << ATOM_TOPIC, S = 1 << ATOM_SUBSCRIPTION };

struct element {
    const char *name;
    unsigned kinds;
    enum type type;
    size_t offset;
    const char *constant;
};

#define SETTING(type, member) (type), offsetof(struct servicebus_settings, member), NULL
#define RUNTIME(type, member) (type), offsetof(struct atom_runtime, member), NULL
#define CONSTANT(text) TYPE_CONSTANT, 0, (text)

/* In the service's order, on which readers built on .NET data contracts depend. */
static const struct element elements[] = {
    {"LockDuration", Q | S, SETTING(TYPE_DURATION, lock_ms)},
    {"DefaultMessageTimeToLive", T, SETTING(TYPE_LIFETIME, ttl_ms)},
    {"MaxSizeInMegabytes", Q | T, SETTING(TYPE_NUMBER, max_size_mib)},
    {"RequiresDuplicateDetection", Q | T, SETTING(TYPE_FLAG, requires_duplicate_detection)},
    {"RequiresSession", Q | S, SETTING(TYPE_FLAG, requires_session)},
    {"DefaultMessageTimeToLive", Q | S, SETTING(TYPE_LIFETIME, ttl_ms)},
    {"DeadLetteringOnMessageExpiration", Q | S, SETTING(TYPE_FLAG, dead_letters_expired)},
    {"DeadLetteringOnFilterEvaluationExceptions", S,
     SETTING(TYPE_FLAG, dead_letters_filter_errors)},
    {"DefaultRuleDescription", S, TYPE_FIRST_RULE, 0, NULL},
    {"MessageCount", S, TYPE_TOTAL, 0, NULL},
    {"DuplicateDetectionHistoryTimeWindow", Q | T, SETTING(TYPE_DURATION, duplicate_window_ms)},
    {"MaxDeliveryCount", Q | S, SETTING(TYPE_NUMBER, max_delivery_count)},
    {"EnableBatchedOperations", Q | T | S, SETTING(TYPE_FLAG, batched_operations)},
    {"SizeInBytes", Q | T, RUNTIME(TYPE_COUNT, bytes)},
    {"MessageCount", Q, TYPE_TOTAL, 0, NULL},
    {"FilteringMessagesBeforePublishing", T, CONSTANT("false")},
    {"IsAnonymousAccessible", Q | T, CONSTANT("false")},
    {"AuthorizationRules", Q | T, CONSTANT("")},
    {"Status", Q | T | S, SETTING(TYPE_STATUS, status)},
    {"ForwardTo", Q | S, SETTING(TYPE_TARGET, forward_to)},
    {"CreatedAt", Q | T | S, RUNTIME(TYPE_TIME, created_at)},
    {"UpdatedAt", Q | T | S, RUNTIME(TYPE_TIME, created_at)},
    {"AccessedAt", Q | T | S, RUNTIME(TYPE_TIME, accessed_at)},
    {"CountDetails", S, TYPE_DETAILS, 0, NULL},
    {"UserMetadata", Q | T | S, SETTING(TYPE_TEXT, user_metadata)},
    {"SupportOrdering", Q | T, SETTING(TYPE_FLAG, supports_ordering)},
    {"CountDetails", Q | T, TYPE_DETAILS, 0, NULL},
    {"SubscriptionCount", T, RUNTIME(TYPE_COUNT, subscriptions)},
    {"ForwardDeadLetteredMessagesTo", S, SETTING(TYPE_TARGET, forward_dead_letters_to)},
    {"AutoDeleteOnIdle", Q | T | S, SETTING(TYPE_LIFETIME, auto_delete_idle_ms)},
    {"EnablePartitioning", Q | T, SETTING(TYPE_FLAG, partitioning)},
    {"EntityAvailabilityStatus", Q | T | S, CONSTANT("Available")},
    {"ForwardDeadLetteredMessagesTo", Q, SETTING(TYPE_TARGET, forward_dead_letters_to)},
    {"EnableSubscriptionPartitioning", T, CONSTANT("false")},
    {"EnableExpress", Q | T, SETTING(TYPE_FLAG, express)},
    {"MaxMessageSizeInKilobytes", Q | T, SETTING(TYPE_NUMBER, max_message_kib)},
    {0},
};

static bool is_setting(const struct element *e, enum atom_kind kind) {
    return (e->kinds & (1U << kind)) && e->type < TYPE_CONSTANT;
}

static const void *member_of(const void *object, const struct element *e) {
    return (const char *)object + e->offset;
}

const char *atom_description_name(enum atom_kind kind) {
    static const char *const names[] = {"QueueDescription", "TopicDescription",
                                        "SubscriptionDescription", "RuleDescription"};
    return names[kind];
}

const struct xml *atom_description_find(const struct xml *entry, enum atom_kind kind) {
    return xml_child(xml_child(entry, "content"), atom_description_name(kind));
}

/* -- reading --------------------------------------------------------------------------------- */

const char *atom_setting_find(enum atom_kind kind, struct span name) {
    const struct element *e = elements;
    while (e->name != NULL && !(is_setting(e, kind) && names_match(span_str(e->name), name)))
        e++;
    return e->name;
}

/* A target is a name or a URL. */
static struct span target_name(struct span s) {
    const uint8_t *scheme = s.n > 0 ? memmem(s.p, s.n, "://", 3) : NULL;
    size_t at = scheme != NULL ? (size_t)(scheme - s.p) + 3 : 0;
    while (scheme != NULL && at < s.n && s.p[at] != '/')
        at++;
    at += at < s.n && s.p[at] == '/';
    return at < s.n ? span_of(s.p + at, s.n - at - (s.p[s.n - 1] == '/')) : (struct span){0};
}

const char *atom_setting_set(struct servicebus_settings *s, const char *name, struct span text) {
    const struct element *e = elements;
    while (strcmp(e->name, name) != 0)
        e++;
    assert(e->type < TYPE_CONSTANT);
    void *member = (char *)s + e->offset;
    if (e->type != TYPE_TEXT)
        text = encoding_trim(text);
    if (e->type == TYPE_FLAG)
        return xsd_bool_parse(text, member) ? NULL : "true or false";
    if (e->type == TYPE_NUMBER)
        return xsd_integer_parse(text, member) ? NULL : "a whole number";
    if (e->type == TYPE_DURATION || e->type == TYPE_LIFETIME) {
        int64_t ms;
        if (!xsd_duration_parse(text, &ms) || ms <= 0)
            return "a positive ISO 8601 duration, such as PT30S or PT1H";
        *(int64_t *)member = e->type == TYPE_LIFETIME && ms == XSD_NEVER_MS ? 0 : ms;
        return NULL;
    }
    *(struct span *)member = e->type == TYPE_TARGET ? target_name(text) : text;
    return NULL;
}

bool atom_description_read(const struct xml *description, enum atom_kind kind,
                           struct servicebus_settings *ret, struct xml_error *error) {
    struct servicebus_settings s = servicebus_settings_default();
    for (const struct xml *x = description->children; x != NULL; x = x->next) {
        if (strcmp(x->name, "AuthorizationRules") == 0 && x->children != NULL)
            return xml_fail(error, "AuthorizationRules are not supported: shared access keys are "
                                   "set with the server's --servicebus-key.");
        const char *name = x->text.n > 0 ? atom_setting_find(kind, span_str(x->name)) : NULL;
        const char *expected = name != NULL ? atom_setting_set(&s, name, x->text) : NULL;
        if (expected != NULL)
            return xml_fail(error, "%s must be %s.", name, expected);
    }
    *ret = s;
    return true;
}

/* -- writing --------------------------------------------------------------------------------- */

static void add_value(struct buf *out, const struct element *e,
                      const struct servicebus_settings *s) {
    const void *member = member_of(s, e);
    if (e->type == TYPE_FLAG) {
        buf_add_str(out, *(const bool *)member ? "true" : "false");
    } else if (e->type == TYPE_NUMBER) {
        buf_add_i64(out, *(const int64_t *)member);
    } else if (e->type == TYPE_DURATION || e->type == TYPE_LIFETIME) {
        int64_t ms = (*(const int64_t *)member + 999) / 1000 * 1000; /* as it is stored */
        xsd_duration_add(out, e->type == TYPE_LIFETIME && ms == 0 ? XSD_NEVER_MS : ms);
    } else {
        struct span text = *(const struct span *)member;
        xml_add_text(out, e->type == TYPE_STATUS && text.n == 0 ? span_str("Active") : text);
    }
}

const char *atom_settings_compare(enum atom_kind kind, const struct servicebus_settings *a,
                                  const struct servicebus_settings *b) {
    struct buf x, y;
    buf_init(&x, SIZE_MAX);
    buf_init(&y, SIZE_MAX);
    const struct element *e = elements;
    for (; e->name != NULL; e++) {
        if (!is_setting(e, kind))
            continue;
        buf_clear(&x);
        buf_clear(&y);
        add_value(&x, e, a);
        add_value(&y, e, b);
        if (!(e->type == TYPE_TARGET ? names_match : span_equal)(buf_span(&x), buf_span(&y)))
            break;
    }
    buf_release(&x);
    buf_release(&y);
    return e->name;
}

static void add_setting(struct buf *out, const struct element *e,
                        const struct servicebus_settings *s, const struct atom_runtime *runtime) {
    if ((e->type == TYPE_TEXT || e->type == TYPE_TARGET) &&
        ((const struct span *)member_of(s, e))->n == 0)
        return;
    buf_printf(out, "<%s>", e->name);
    if (e->type == TYPE_TARGET && runtime != NULL) {
        buf_add_str(out, "sb://");
        xml_add_text(out, runtime->host);
        buf_add_byte(out, '/');
    }
    add_value(out, e, s);
    buf_printf(out, "</%s>", e->name);
}

void atom_time_add(struct buf *out, const char *name, int64_t ms) {
    buf_printf(out, "<%s>", name);
    if (ms > 0)
        xsd_time_add(out, ms);
    else
        buf_add_str(out, "0001-01-01T00:00:00Z");
    buf_printf(out, "</%s>", name);
}

/* The JavaScript SDK looks for this prefix. */
static void add_details(struct buf *out, const struct atom_runtime *r) {
    buf_add_str(
        out,
        "<CountDetails xmlns:d2p1=\"http://schemas.microsoft.com/netservices/2011/06/servicebus\">");
    xml_add_number(out, "d2p1:ActiveMessageCount", r->active);
    xml_add_number(out, "d2p1:DeadLetterMessageCount", r->dead);
    xml_add_number(out, "d2p1:ScheduledMessageCount", r->scheduled);
    xml_add_number(out, "d2p1:TransferMessageCount", 0);
    xml_add_number(out, "d2p1:TransferDeadLetterMessageCount", 0);
    buf_add_str(out, "</CountDetails>");
}

static void add_runtime(struct buf *out, const struct element *e, const struct atom_runtime *r) {
    if (e->type == TYPE_CONSTANT)
        xml_add_element(out, e->name, span_str(e->constant));
    else if (e->type == TYPE_COUNT)
        xml_add_number(out, e->name, *(const uint64_t *)member_of(r, e));
    else if (e->type == TYPE_TIME)
        atom_time_add(out, e->name, *(const int64_t *)member_of(r, e));
    else if (e->type == TYPE_TOTAL)
        xml_add_number(out, e->name, r->active + r->scheduled + r->dead);
    else if (e->type == TYPE_DETAILS)
        add_details(out, r);
}

void atom_description_add(struct buf *out, enum atom_kind kind, const struct servicebus_settings *s,
                          const struct atom_runtime *runtime,
                          const struct routing_rule *first_rule) {
    buf_printf(out, "<%s " ATOM_DESCRIPTION_NAMESPACES ">", atom_description_name(kind));
    for (const struct element *e = elements; e->name != NULL; e++) {
        if (!(e->kinds & (1U << kind)))
            continue;
        if (is_setting(e, kind))
            add_setting(out, e, s, runtime);
        else if (e->type == TYPE_FIRST_RULE && first_rule != NULL)
            atom_rule_add(out, e->name, first_rule);
        else if (runtime != NULL)
            add_runtime(out, e, runtime);
    }
    buf_printf(out, "</%s>", atom_description_name(kind));
}
