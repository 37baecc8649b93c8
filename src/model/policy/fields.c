#include "model/policy/fields.h"

#include "model/fingerprint/group_by.h"
#include "model/mask.h"
#include "model/message.h"
#include "model/policy/alert.h"
#include "model/policy/archive_policy.h"
#include "model/policy/push_policy.h"
#include "model/policy/queue_role.h"
#include "model/policy/rules.h"
#include "model/stacktrace/frame_rules.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>

static_assert(REASONS_ALL == (1U << REASON_COUNT) - 2, "each reason has its bit");

#define MILLION 1000000
#define TEN_YEARS_SECONDS 315360000
#define ALLOW_FROM_MAX 1000

const char *const QUEUE_ROLE_NAMES[] = {"unknown", "work", "delay", "dead_letters", NULL};

static void allow_from_check(const struct json *names, struct field_errors *errors) {
    if (json_count(names) > ALLOW_FROM_MAX) {
        field_error_add(errors, "", "allow_from", "out_of_range", "must contain at most %d names",
                        ALLOW_FROM_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(names); i++) {
        const struct json *v = json_at(names, i);
        bool is_string = json_is(v, JSON_STRING);
        if (is_string && json_string(v).n > 0 && json_string(v).n <= LIMIT_QUEUE_NAME)
            continue;
        char name[48];
        snprintf(name, sizeof name, "allow_from[%zu]", i);
        field_error_add(errors, "", name, is_string ? "out_of_range" : "wrong_type",
                        "must be the name of a queue");
    }
}

/* -- the table: name, type, stored form, min, max, and the rest by name ---------------------- */

#define INTEGER(member)                                                                            \
    POLICY_AS_INTEGER, offsetof(struct policy_values, policy.member),                              \
        sizeof(((struct policy *)0)->member)
#define SPAN(member) POLICY_AS_SPAN, offsetof(struct policy_values, texts.member), 0
#define EXTENSION POLICY_AS_EXTENSION, 0, 0
#define CHOICES(...)                                                                               \
    .choices = (const char *const[]) {                                                             \
        __VA_ARGS__, NULL                                                                          \
    }

// clang-format off
const struct policy_field backoff_fields[] = {
    {"kind", POLICY_CHOICE, INTEGER(backoff.kind), CHOICES("exponential", "fixed", "list"),
     .help = "With `exponential`, failure n waits min(base x factor^n, cap) seconds; with `fixed`, `base_seconds`; "
             "with `list`, entry n"},
    {"list_seconds", POLICY_WAITS, INTEGER(backoff.list_count), 0, BACKOFF_SECONDS_MAX,
     .backoff_kinds = 1U << BACKOFF_LIST, .help = "Required with `list`. The last entry repeats"},
    {"base_seconds", POLICY_INTEGER, INTEGER(backoff.base_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 1, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL | 1U << BACKOFF_FIXED, .help = "For `exponential` and `fixed`"},
    {"factor", POLICY_NUMBER, INTEGER(backoff.factor_milli), 1, 100, .fallback = 2, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL, .help = "For `exponential`. May be fractional"},
    {"cap_seconds", POLICY_INTEGER, INTEGER(backoff.cap_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 3600, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL, .help = "For `exponential`"},
    {"jitter", POLICY_CHOICE, INTEGER(backoff.jitter), CHOICES("none", "full", "equal"),
     .help = "`full` picks from 0..wait, `equal` from wait/2..wait"},
    {0},
};

static const struct policy_field retention_fields[] = {
    {"succeeded_seconds", POLICY_INTEGER, INTEGER(keep_succeeded_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 3600,
     .scale = 1000, .help = "How long succeeded messages remain readable"},
    {"succeeded_max", POLICY_INTEGER, INTEGER(keep_succeeded_max), 0, 10 * MILLION, .fallback = MILLION,
     .help = "How many remain readable. The oldest are removed first, unless still needed for deduplication"},
    {"dead_seconds", POLICY_INTEGER, INTEGER(keep_dead_ms), 1, TEN_YEARS_SECONDS, .scale = 1000, .is_nullable = true,
     .help = "Time from dead-lettering until the message is discarded and counted in `expired_total`. Changes also "
             "apply to existing dead letters"},
    {0},
};

static const struct policy_field breaker_fields[] = {
    {"share", POLICY_SHARE, INTEGER(breaker.share_ppm), 0.001, 1, .fallback = 0.5, .scale = MILLION,
     .help = "Share of failed outcomes at which it opens"},
    {"min_outcomes", POLICY_INTEGER, INTEGER(breaker.outcomes_min), 1, 100000, .fallback = 20,
     .help = "Outcomes that the window must contain before it opens"},
    {"window_seconds", POLICY_INTEGER, INTEGER(breaker.window_ms), 1, 3600, .fallback = 60, .scale = 1000,
     .help = "The period whose outcomes count"},
    {"open_seconds", POLICY_INTEGER, INTEGER(breaker.open_ms), 1, 86400, .fallback = 30, .scale = 1000,
     .help = "How long it stays open before it probes"},
    {"probes", POLICY_INTEGER, INTEGER(breaker.probes), 1, 1000, .fallback = 1,
     .help = "Messages that must succeed before it closes"},
    {"error", POLICY_TEXT, SPAN(breaker_error), 0, LIMIT_ERROR_CLASS, .is_nullable = true,
     .help = "Pattern of the error classes that count; null means all"},
    {0},
};

static const struct policy_field dead_target_fields[] = {
    {"queue", POLICY_TEXT, SPAN(target), 1, LIMIT_QUEUE_NAME, .help = "Required. The name of the DLQ"},
    {"reasons", POLICY_REASONS, INTEGER(target_reasons), .fallback = REASONS_ALL, .is_nullable = true,
     .expected = "an array of reasons", .help = "The reasons of the dead letters that move there; null means all"},
    {0},
};

/* A field with INTEGER or SPAN also needs a place in the queue record; an EXTENSION needs only its row. */
const struct policy_field policy_fields[] = {
    {"max_retries", POLICY_INTEGER, INTEGER(max_retries), 1, LIMIT_POLICY_RETRIES, .fallback = 3,
     .help = "Attempt limit for new messages that do not set their own. It is stored with each message, so a change "
             "affects neither waiting nor redriven messages. At 250, a higher `max_deliveries` takes precedence"},
    {"backoff", POLICY_OBJECT, .members = backoff_fields, .help = "The wait after a failure"},
    {"lease_seconds", POLICY_INTEGER, INTEGER(lease_ms), 1, LIMIT_LEASE_SECONDS, .fallback = 300, .scale = 1000,
     .help = "Default lease"},
    {"delay_seconds", POLICY_INTEGER, INTEGER(delay_ms), 0, LIMIT_DELAY_SECONDS, .scale = 1000,
     .help = "Default delay for new messages"},
    {"ttl_seconds", POLICY_INTEGER, INTEGER(ttl_ms), 1, LIMIT_DELAY_SECONDS, .scale = 1000, .is_nullable = true,
     .help = "Default time to live for new messages"},
    {"max_messages", POLICY_INTEGER, INTEGER(messages_max), 1, LIMIT_ID, .is_nullable = true,
     .help = "Capacity for pending, processing and parked messages combined"},
    {"max_bytes", POLICY_INTEGER, INTEGER(bytes_max), 1, LIMIT_ID, .is_nullable = true,
     .help = "The same capacity in bytes"},
    {"idempotency_window_seconds", POLICY_INTEGER, INTEGER(idempotency_window_ms), 1, 7 * 86400, .fallback = 3600,
     .scale = 1000, .help = "Deduplication window"},
    {"redrive_limit", POLICY_INTEGER, INTEGER(redrive_limit), 0, LIMIT_REDRIVES, .fallback = 3,
     .help = "Replays and redrives allowed per message without `force`"},
    {"retention", POLICY_OBJECT, .members = retention_fields, .help = "How long finished messages are kept"},
    {"max_processing", POLICY_INTEGER, INTEGER(processing_max), 1, LIMIT_ID, .is_nullable = true,
     .help = "[Concurrency limit](../../guides/rate-limits.md) across all workers and protocols"},
    {"max_rate", POLICY_NUMBER, INTEGER(rate_milli), 0.001, MILLION, .scale = 1000, .is_nullable = true,
     .help = "[Rate limit](../../guides/rate-limits.md) in deliveries per second, across all "
             "workers and protocols"},
    {"max_deliveries", POLICY_INTEGER, INTEGER(deliveries_max), 1, MILLION, .is_nullable = true,
     .help = "Deliveries since the last replay or redrive before the message is dead-lettered as `delivery_limit`"},
    {"retry_budget", POLICY_SHARE, INTEGER(retry_budget_ppm), 0.001, 1, .scale = MILLION, .is_nullable = true,
     .help = "Share of the last minute's claims that may be retries before new messages take precedence"},
    {"overflow", POLICY_CHOICE, INTEGER(overflow), CHOICES("reject", "dead"),
     .help = "At capacity, `reject` returns 429 with `Retry-After`, or 413 if the request could never fit. `dead` "
             "accepts the message as a dead letter with reason `max_length`"},
    {"order", POLICY_CHOICE, INTEGER(order), CHOICES("none", "block", "park", "batch"),
     .help = "[Ordering](../../guides/ordering.md) of messages with the same key. Changing it on a non-empty queue "
             "returns 409"},
    {"fair", POLICY_BOOL, INTEGER(is_fair), .help = "[Fair scheduling](../../guides/ordering.md#fairness) between keys"},
    {"breaker", POLICY_OBJECT, INTEGER(breaker.is_on), .is_nullable = true, .members = breaker_fields,
     .help = "[Circuit breaker](../../guides/circuit-breaker.md)"},
    {"owner", POLICY_TEXT, SPAN(owner), 0, LIMIT_OWNER, .is_nullable = true, .help = "Responsible person or team"},
    {"rules", POLICY_ARRAY, SPAN(rules), 0, RULES_MAX, .is_nullable = true, .check = rules_check,
     .expected = "an array of rules",
     .help = "Error classification. A rule has `error` or `error_regex`, `message` or `message_regex`, `action`, "
             "`backoff`, `max_retries`, `delay_seconds` and `comment`"},
    {"dead_target", POLICY_OBJECT, SPAN(target), .is_nullable = true, .members = dead_target_fields,
     .help = "Dead-letter queue (DLQ). Returns 409 if targets would form a cycle or the target does not allow this "
             "queue"},
    {"allow_from", POLICY_ARRAY, SPAN(allow_from), 0, ALLOW_FROM_MAX, .is_nullable = true, .check = allow_from_check,
     .expected = "an array of names of queues", .help = "Queues that may use this one as their target; null means all"},
    {"alerts", POLICY_ARRAY, SPAN(alerts), 0, ALERTS_MAX, .is_nullable = true, .check = alerts_check,
     .expected = "an array of alerts",
     .help = "[Webhook alerts](../../guides/alerts.md): `kind`, `format`, `url`, `secret`, `repeat_seconds` and fields specific "
             "to the kind"},
    /* policy_extensions_inherit_mask needs the mask to be the first extension. */
    {"mask", POLICY_ARRAY, EXTENSION, 0, MASK_PATHS_MAX, .check = mask_check, .expected = "an array of paths",
     .help = "Payload fields and headers to [hide from people](../../operations/masking.md)"},
    {"group_by", POLICY_TEXT, EXTENSION, 0, GROUP_BY_BYTES_MAX, .check = group_by_check,
     .expected = "`header.NAME` or `payload.PATH`",
     .help = "[Groups causes by that value](../../guides/causes.md#workers-that-cannot-report-an-error)"},
    {"application_frames", POLICY_ARRAY, EXTENSION, 0, FRAME_RULES_MAX, .check = frame_rules_check, .expected = "an array of texts",
     .help = "Corrects which [frames of a stack trace](../../guides/stack-traces.md#application-frames) are the application's"},
    {"expire_moved", POLICY_BOOL, EXTENSION,
     .help = "Applies `retention.dead_seconds` to dead letters that moved to a DLQ"},
    {"error_queue", POLICY_BOOL, EXTENSION,
     .help = "A message that a framework publishes here with its error becomes a [dead letter of its origin](../../guides/error-queues.md)"},
    {"role", POLICY_CHOICE, EXTENSION, .choices = QUEUE_ROLE_NAMES + QUEUE_ROLE_WORK,
     .help = "Declares the queue's [role](../../reference/dead-letters.md#queue-roles), which is otherwise inferred"},
    {"retry_rejected", POLICY_BOOL, EXTENSION,
     .help = "Applies retries, rules and the circuit breaker to [rejected messages](../../guides/retries.md#rejected-messages)"},
    {"push", POLICY_OBJECT, EXTENSION, .check = push_policy_check, .expected = "an object with `url`",
     .help = "[Delivers messages to a webhook](../../guides/webhooks.md#policy); claims then return 409"},
    {"dead_letter_topic", POLICY_TEXT, EXTENSION, 1, LIMIT_QUEUE_NAME, .expected = "a topic name",
     .help = "Its subscribers receive the messages that failed for the last time; without one, the letter stays. Takes"
             " precedence over `dead_target`, except for `expired` and `max_length`"},
    {"rewind", POLICY_BOOL, EXTENSION,
     .help = "With `order: batch`, a success waits for the earlier messages of its key, and a failure brings back all "
             "later ones at no cost"},
    {"archive", POLICY_OBJECT, EXTENSION, .check = archive_policy_check,
     .help = "Makes the queue an [archive](../../guides/seek.md#archives). A snapshot has `first_id`, `expires_at_ms` and, "
             "while it is being created, `incomplete`"},
    {"forward_to", POLICY_TEXT, EXTENSION, 1, LIMIT_QUEUE_NAME, .expected = "a queue or topic name",
     .help = "The server [forwards](../../guides/forwarding.md) every message there"},
    {"keep_sent_seconds", POLICY_INTEGER, EXTENSION, 0, TEN_YEARS_SECONDS,
     .help = "How long a letter that was [sent to a broker](../../sources/overview.md) and did not return stays readable and can "
             "be recalled. A change also applies to existing copies. If it is not set, 7 days"},
    {"max_attempt_seconds", POLICY_INTEGER, EXTENSION, 1, 7 * 86400,
     .help = "[Time limit](../../guides/retries.md#time-limit) of an attempt, however often its lease is extended"},
    {"protect", POLICY_BOOL, EXTENSION,
     .help = "[Protects](../../guides/protect.md) healthy messages from outages, bad workers and bad keys. If it is not set, the "
             "server setting `protect` applies"},
    {0},
};
// clang-format on

/* -- values ---------------------------------------------------------------------------------- */

int64_t policy_field_get(const struct policy_field *f, const struct policy_values *v) {
    const void *p = (const char *)v + f->offset;
    return f->size == 1   ? *(const uint8_t *)p
           : f->size == 4 ? (int64_t) * (const uint32_t *)p
                          : *(const int64_t *)p;
}

void policy_field_set(const struct policy_field *f, struct policy_values *v, int64_t value) {
    void *p = (char *)v + f->offset;
    if (f->size == 1)
        *(uint8_t *)p = (uint8_t)value;
    else if (f->size == 4)
        *(uint32_t *)p = (uint32_t)value;
    else
        *(int64_t *)p = value;
}

int64_t policy_field_scale(const struct policy_field *f, double value) {
    return f->scale ? (int64_t)(value * f->scale + 0.5) : (int64_t)value;
}

void policy_fields_reset(const struct policy_field *fields, struct policy_values *v) {
    for (const struct policy_field *f = fields; f->name; f++) {
        if (f->storage == POLICY_AS_INTEGER)
            policy_field_set(f, v, policy_field_scale(f, f->fallback));
        else if (f->members)
            policy_fields_reset(f->members, v);
    }
}

struct policy policy_default(void) {
    struct policy_values v = {0};
    policy_fields_reset(policy_fields, &v);
    return v.policy;
}

struct breaker_policy breaker_policy_default(void) {
    struct policy_values v = {.policy.breaker.is_on = true};
    policy_fields_reset(breaker_fields, &v);
    return v.policy.breaker;
}

static bool are_equal(const struct policy_field *fields, const struct policy_values *a,
                      const struct policy_values *b) {
    const struct backoff *x = &a->policy.backoff, *y = &b->policy.backoff;
    for (const struct policy_field *f = fields; f->name; f++) {
        if (f->backoff_kinds != 0 && !(f->backoff_kinds & 1U << x->kind))
            continue;
        if (f->storage == POLICY_AS_INTEGER && policy_field_get(f, a) != policy_field_get(f, b))
            return false;
        if (f->type == POLICY_WAITS &&
            memcmp(x->list_seconds, y->list_seconds, x->list_count * sizeof *x->list_seconds) != 0)
            return false;
        if (f->members && !are_equal(f->members, a, b))
            return false;
    }
    return true;
}

bool backoff_equal(const struct backoff *a, const struct backoff *b) {
    return are_equal(backoff_fields, &(struct policy_values){.policy.backoff = *a},
                     &(struct policy_values){.policy.backoff = *b});
}

bool policy_equal(const struct policy *a, const struct policy *b) {
    return are_equal(policy_fields, &(struct policy_values){.policy = *a},
                     &(struct policy_values){.policy = *b});
}
