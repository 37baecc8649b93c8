#include "model/policy/fields.h"

#include "model/content/mask.h"
#include "model/dialect/mapping.h"
#include "model/message.h"
#include "model/policy/alert.h"
#include "model/policy/archive_policy.h"
#include "model/policy/defaults.h"
#include "model/policy/effective_policy.h"
#include "model/policy/group_by.h"
#include "model/policy/objectives.h"
#include "model/policy/push_policy.h"
#include "model/policy/queue_role.h"
#include "model/policy/rules.h"
#include "model/schedule/definition.h"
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
    .storage = POLICY_AS_INTEGER, offsetof(struct policy_values, policy.member),                   \
    sizeof(((struct policy *)0)->member)
#define SPAN(member) .storage = POLICY_AS_SPAN, offsetof(struct policy_values, texts.member), 0
#define EXTENSION .storage = POLICY_AS_EXTENSION, 0, 0
#define CHOICES(...)                                                                               \
    .choices = (const char *const[]) {                                                             \
        __VA_ARGS__, NULL                                                                          \
    }
#define EFFECTIVE(member)                                                                          \
    .effective = {offsetof(struct effective_policy, member),                                       \
                  sizeof(((struct effective_policy *)0)->member)}
#define HELP(subject, text) .section = SECTION_##subject, .help = (text)
#define INHERITED .is_inherited = true

// clang-format off
const struct policy_field backoff_fields[] = {
    {"kind", POLICY_CHOICE, INTEGER(backoff.kind), CHOICES("exponential", "fixed", "list"), INHERITED, .bit = MEMBER_BACKOFF_KIND,
     HELP(RETRIES, "wait between attempts: exponential, fixed or list")},
    {"list_seconds", POLICY_WAITS, INTEGER(backoff.list_count), 0, BACKOFF_SECONDS_MAX,
     .backoff_kinds = 1U << BACKOFF_LIST, INHERITED, .bit = MEMBER_BACKOFF_LIST,
     HELP(RETRIES, "the waits of the kind list")},
    {"base_seconds", POLICY_INTEGER, INTEGER(backoff.base_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 1, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL | 1U << BACKOFF_FIXED, INHERITED, .bit = MEMBER_BACKOFF_BASE,
     HELP(RETRIES, "the fixed wait, or the base of the exponential one")},
    {"factor", POLICY_NUMBER, INTEGER(backoff.factor_milli), 1, 100, .fallback = 2, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL, INHERITED, .bit = MEMBER_BACKOFF_FACTOR,
     HELP(RETRIES, "growth of the exponential wait with each attempt")},
    {"cap_seconds", POLICY_INTEGER, INTEGER(backoff.cap_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 3600, .scale = 1000,
     .backoff_kinds = 1U << BACKOFF_EXPONENTIAL, INHERITED, .bit = MEMBER_BACKOFF_CAP,
     HELP(RETRIES, "longest exponential wait")},
    {"jitter", POLICY_CHOICE, INTEGER(backoff.jitter), CHOICES("none", "full", "equal"), INHERITED, .bit = MEMBER_BACKOFF_JITTER,
     HELP(RETRIES, "random shortening of each wait: none, full or equal")},
    {0},
};

static const struct policy_field retention_fields[] = {
    {"succeeded_seconds", POLICY_INTEGER, INTEGER(keep_succeeded_ms), 0, BACKOFF_SECONDS_MAX, .fallback = 3600, .scale = 1000,
     HELP(RETENTION, "time for which succeeded messages stay readable")},
    {"succeeded_max", POLICY_INTEGER, INTEGER(keep_succeeded_max), 0, 10 * MILLION, .fallback = MILLION,
     HELP(RETENTION, "how many of them stay readable")},
    {"dead_seconds", POLICY_INTEGER, INTEGER(keep_dead_ms), 1, TEN_YEARS_SECONDS, .scale = 1000, .is_nullable = true,
     HELP(RETENTION, "time after which dead letters are discarded")},
    {0},
};

static const struct policy_field breaker_fields[] = {
    {"share", POLICY_SHARE, INTEGER(breaker.share_ppm), 0.001, 1, .fallback = 0.5, .scale = MILLION},
    {"min_outcomes", POLICY_INTEGER, INTEGER(breaker.outcomes_min), 1, 100000, .fallback = 20},
    {"window_seconds", POLICY_INTEGER, INTEGER(breaker.window_ms), 1, 3600, .fallback = 60, .scale = 1000},
    {"open_seconds", POLICY_INTEGER, INTEGER(breaker.open_ms), 1, 86400, .fallback = 30, .scale = 1000},
    {"probes", POLICY_INTEGER, INTEGER(breaker.probes), 1, 1000, .fallback = 1},
    {"error", POLICY_TEXT, SPAN(breaker_error), 0, LIMIT_ERROR_CLASS, .is_nullable = true},
    {0},
};

static const struct policy_field dead_target_fields[] = {
    {"queue", POLICY_TEXT, SPAN(target), 1, LIMIT_QUEUE_NAME},
    {"reasons", POLICY_REASONS, INTEGER(target_reasons), .fallback = REASONS_ALL, .is_nullable = true,
     .expected = "an array of reasons"},
    {0},
};

const struct policy_field objective_fields[] = {
    {"finish_seconds", POLICY_INTEGER, EXTENSION, 1, FINISH_SECONDS_MAX, .scale = 1000,
     EFFECTIVE(objectives.finish_ms), INHERITED, .bit = OBJECTIVE_FINISH,
     HELP(OBJECTIVES, "time within which a message should finish, or off")},
    {"success_seconds", POLICY_INTEGER, EXTENSION, 1, FINISH_SECONDS_MAX, .scale = 1000,
     EFFECTIVE(objectives.success_ms), INHERITED, .bit = OBJECTIVE_SUCCESS,
     HELP(OBJECTIVES, "longest time without a success, or off")},
    {"dead_share", POLICY_SHARE, EXTENSION, 0, 1,
     EFFECTIVE(objectives.dead_share), INHERITED, .bit = OBJECTIVE_DEAD_SHARE,
     HELP(OBJECTIVES, "share of messages that may die, or off")},
    {"dead_per_hour", POLICY_NUMBER, EXTENSION, 0, DEAD_PER_HOUR_MAX,
     EFFECTIVE(objectives.dead_per_hour), INHERITED, .bit = OBJECTIVE_DEAD_PER_HOUR,
     HELP(OBJECTIVES, "deaths allowed per hour where no share applies, or off")},
    {"triage_seconds", POLICY_INTEGER, EXTENSION, 1, FINISH_SECONDS_MAX, .scale = 1000,
     EFFECTIVE(objectives.triage_ms), INHERITED, .bit = OBJECTIVE_TRIAGE,
     HELP(OBJECTIVES, "time for which a dead letter may be unattended, or off")},
    {0},
};

/* INTEGER and SPAN have a fixed place in the queue record, so a new setting is an EXTENSION. The row of `outage_seconds` is a pattern for
 * an inherited one, and ARCHITECTURE.md names the other files that it needs. */
const struct policy_field policy_fields[] = {
    {"max_retries", POLICY_INTEGER, INTEGER(max_retries), 1, LIMIT_POLICY_RETRIES, .fallback = 3, INHERITED, .bit = MEMBER_MAX_RETRIES,
     HELP(RETRIES, "attempts after which a failing message is dead")},
    {"backoff", POLICY_OBJECT, .members = backoff_fields},
    {"lease_seconds", POLICY_INTEGER, INTEGER(lease_ms), 1, LIMIT_LEASE_SECONDS, .fallback = 300, .scale = 1000,
     INHERITED, .bit = MEMBER_LEASE,
     HELP(TIME_LIMITS, "time after which a silent worker loses its message")},
    {"delay_seconds", POLICY_INTEGER, INTEGER(delay_ms), 0, LIMIT_DELAY_SECONDS, .scale = 1000,
     HELP(TIME_LIMITS, "delay of new messages")},
    {"ttl_seconds", POLICY_INTEGER, INTEGER(ttl_ms), 1, LIMIT_DELAY_SECONDS, .scale = 1000, .is_nullable = true,
     HELP(TIME_LIMITS, "time after which an unfinished message expires")},
    {"max_messages", POLICY_INTEGER, INTEGER(messages_max), 1, LIMIT_ID, .is_nullable = true,
     HELP(RETENTION, "limit on unfinished messages")},
    {"max_bytes", POLICY_INTEGER, INTEGER(bytes_max), 1, LIMIT_ID, .is_nullable = true,
     HELP(RETENTION, "limit on their size")},
    {"idempotency_window_seconds", POLICY_INTEGER, INTEGER(idempotency_window_ms), 1, 7 * 86400, .fallback = 3600, .scale = 1000,
     HELP(RETENTION, "time for which an idempotency key is remembered")},
    {"redrive_limit", POLICY_INTEGER, INTEGER(redrive_limit), 0, LIMIT_REDRIVES, .fallback = 3,
     HELP(DEAD_LETTERS, "redrives per message, unless forced")},
    {"retention", POLICY_OBJECT, .members = retention_fields},
    {"max_processing", POLICY_INTEGER, INTEGER(processing_max), 1, LIMIT_ID, .is_nullable = true,
     HELP(DELIVERY, "limit on messages in flight")},
    {"max_rate", POLICY_NUMBER, INTEGER(rate_milli), 0.001, MILLION, .scale = 1000, .is_nullable = true,
     HELP(DELIVERY, "limit on deliveries per second")},
    {"max_deliveries", POLICY_INTEGER, INTEGER(deliveries_max), 1, MILLION, .is_nullable = true,
     HELP(RETRIES, "limit on all runs of a message, whatever their outcome")},
    {"retry_budget", POLICY_SHARE, INTEGER(retry_budget_ppm), 0.001, 1, .scale = MILLION, .is_nullable = true,
     HELP(RETRIES, "share of the deliveries that may be retries")},
    {"overflow", POLICY_CHOICE, INTEGER(overflow), CHOICES("reject", "dead"),
     HELP(RETENTION, "in a full queue, reject a new message or make it dead")},
    {"order", POLICY_CHOICE, INTEGER(order), CHOICES("none", "block", "park", "batch"),
     HELP(DELIVERY, "order within a key: none, block, park or batch")},
    {"fair", POLICY_BOOL, INTEGER(is_fair),
     HELP(DELIVERY, "keep a key with a large backlog from starving others")},
    {"breaker", POLICY_OBJECT, INTEGER(breaker.is_on), .is_nullable = true, .members = breaker_fields,
     HELP(PROTECTION, "circuit breaker; {} turns it on")},
    {"owner", POLICY_TEXT, SPAN(owner), 0, LIMIT_OWNER, .is_nullable = true,
     HELP(OBJECTIVES, "the responsible person or team")},
    {"rules", POLICY_ARRAY, SPAN(rules), 0, RULES_MAX, .is_nullable = true, .check = rules_check, .expected = "an array of rules",
     HELP(RETRIES, "retry rules by error")},
    {"dead_target", POLICY_OBJECT, SPAN(target), .is_nullable = true, .members = dead_target_fields,
     HELP(DEAD_LETTERS, "queue to which dead letters move")},
    {"allow_from", POLICY_ARRAY, SPAN(allow_from), 0, ALLOW_FROM_MAX, .is_nullable = true, .check = allow_from_check,
     .expected = "an array of names of queues",
     HELP(DEAD_LETTERS, "queues that may name this one as their dead_target")},
    {"alerts", POLICY_ARRAY, SPAN(alerts), 0, ALERTS_MAX, .is_nullable = true, .check = alerts_check, .expected = "an array of alerts",
     HELP(OBJECTIVES, "the queue's own receivers; [] exempts it from the server's")},
    /* policy_extensions_inherit_mask needs the mask to be the first extension. */
    {"mask", POLICY_ARRAY, EXTENSION, 0, MASK_PATHS_MAX, .check = mask_check, .expected = "an array of paths",
     HELP(DEAD_LETTERS, "payload fields and headers to hide from people")},
    {"group_by", POLICY_TEXT, EXTENSION, 0, GROUP_BY_BYTES_MAX, .check = group_by_check, .expected = "`header.NAME` or `payload.PATH`",
     HELP(DEAD_LETTERS, "header or payload field by which causes are grouped")},
    {"application_frames", POLICY_ARRAY, EXTENSION, 0, FRAME_RULES_MAX, .check = frame_rules_check, .expected = "an array of texts",
     HELP(DEAD_LETTERS, "stack frames that belong to the application")},
    {"expire_moved", POLICY_BOOL, EXTENSION,
     HELP(RETENTION, "apply dead_seconds to letters that moved to a dead-letter queue too")},
    {"error_queue", POLICY_BOOL, EXTENSION,
     HELP(DEAD_LETTERS, "messages published here become dead letters of their origin")},
    {"error_mapping", POLICY_OBJECT, EXTENSION, .check = error_mapping_check,
     HELP(DEAD_LETTERS, "the fields of such a message that hold its origin and error")},
    {"role", POLICY_CHOICE, EXTENSION, .choices = QUEUE_ROLE_NAMES + QUEUE_ROLE_WORK,
     HELP(OBJECTIVES, "work, delay or dead_letters")},
    {"retry_rejected", POLICY_BOOL, EXTENSION, EFFECTIVE(retries_rejected), INHERITED, .built_in = "none",
     HELP(RETRIES, "retry a rejected message; false makes a requeue no attempt")},
    {"push", POLICY_OBJECT, EXTENSION, .check = push_policy_check, .expected = "an object with `url`",
     HELP(DELIVERY, "deliver to a webhook")},
    {"dead_letter_topic", POLICY_TEXT, EXTENSION, 1, LIMIT_QUEUE_NAME, .expected = "a topic name",
     HELP(DEAD_LETTERS, "topic to which dead letters are published")},
    {"rewind", POLICY_BOOL, EXTENSION,
     HELP(DELIVERY, "with order batch, a failure repeats the later messages of its key")},
    {"archive", POLICY_OBJECT, EXTENSION, .check = archive_policy_check,
     HELP(RETENTION, "keep a topic's messages for seeks, and deliver none")},
    {"forward_to", POLICY_TEXT, EXTENSION, 1, LIMIT_QUEUE_NAME, .expected = "a queue or topic name",
     HELP(DELIVERY, "queue or topic to which every message is forwarded")},
    {"keep_sent_seconds", POLICY_INTEGER, EXTENSION, 0, TEN_YEARS_SECONDS, .fallback = KEEP_SENT_SECONDS_DEFAULT, .scale = 1000,
     EFFECTIVE(keep_sent_ms),
     HELP(RETENTION, "time for which a letter that was sent to a broker is kept")},
    {"max_attempt_seconds", POLICY_INTEGER, EXTENSION, 1, 7 * 86400, .scale = 1000, EFFECTIVE(attempt_max_ms), INHERITED,
     HELP(TIME_LIMITS, "time limit of one attempt")},
    {"protect", POLICY_BOOL, EXTENSION, EFFECTIVE(protects), INHERITED,
     HELP(PROTECTION, "hold retries during an outage, instead of using up attempts")},
    {"outage_share", POLICY_SHARE, EXTENSION, 0.001, 1, .fallback = OUTAGE_SHARE_PPM_DEFAULT / 1e6, .scale = MILLION,
     EFFECTIVE(outage_share_ppm), INHERITED,
     HELP(PROTECTION, "share of failing messages that is an outage")},
    {"outage_seconds", POLICY_INTEGER, EXTENSION, 1, OUTAGE_SECONDS_MAX, .fallback = OUTAGE_SECONDS_DEFAULT, .scale = 1000,
     EFFECTIVE(outage_ms), INHERITED,
     HELP(PROTECTION, "longest time for which protect holds a message")},
    {"objectives", POLICY_OBJECT, EXTENSION, .members = objective_fields, .check = objectives_check},
    {"schedules", POLICY_ARRAY, EXTENSION, 0, SCHEDULES_MAX, .check = schedules_check, .expected = "an array of schedules",
     HELP(DELIVERY, "jobs that are enqueued at set times")},
    {0},
};
// clang-format on

/* -- rows ------------------------------------------------------------------------------------ */

bool policy_row_next(struct policy_row *row) {
    const struct policy_field *f = row->field;
    if (f == NULL) {
        row->field = policy_fields;
        return true;
    }
    if (f->effective.size > 0)
        row->resolved++;
    if (f->members != NULL) {
        row->parent = f;
        row->field = f->members;
    } else if (f[1].name == NULL && row->parent != NULL) {
        row->field = row->parent + 1;
        row->parent = NULL;
    } else {
        row->field++;
    }
    return row->field->name != NULL;
}

const char *policy_row_path(const struct policy_row *row, char ret[static POLICY_PATH_BYTES]) {
    if (row->parent != NULL)
        snprintf(ret, POLICY_PATH_BYTES, "%s.%s", row->parent->name, row->field->name);
    else
        snprintf(ret, POLICY_PATH_BYTES, "%s", row->field->name);
    return ret;
}

const struct json *policy_row_value(const struct policy_row *row, const struct json *document) {
    return json_get(row->parent != NULL ? json_get(document, row->parent->name) : document,
                    row->field->name);
}

/* -- values ---------------------------------------------------------------------------------- */

int64_t policy_integer_get(const void *p, size_t size) {
    return size == 1   ? *(const uint8_t *)p
           : size == 4 ? (int64_t) * (const uint32_t *)p
                       : *(const int64_t *)p;
}

void policy_integer_set(void *p, size_t size, int64_t value) {
    if (size == 1)
        *(uint8_t *)p = (uint8_t)value;
    else if (size == 4)
        *(uint32_t *)p = (uint32_t)value;
    else
        *(int64_t *)p = value;
}

int64_t policy_field_get(const struct policy_field *f, const struct policy_values *v) {
    return policy_integer_get((const char *)v + f->offset, f->size);
}

void policy_field_set(const struct policy_field *f, struct policy_values *v, int64_t value) {
    policy_integer_set((char *)v + f->offset, f->size, value);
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
