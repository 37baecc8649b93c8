#include "model/rabbitmq/delayed_retry.h"

#include "base/limits.h"

#include <sys/param.h>

#define DELAY_MS_MAX (INT64_C(1000) * LIMIT_DELAY_SECONDS)
#define RETURNED (1U << REQUEUE_RETURNED)
#define FAILED (1U << REQUEUE_FAILED)
#define LOST (1U << REQUEUE_LOST)

enum setting { TYPE, MIN_MS, MAX_MS, MULTIPLIER, SETTINGS };

/* The policy keys lack the first two characters. */
static const char *const names[SETTINGS] = {[TYPE] = "x-delayed-retry-type",
                                            [MIN_MS] = "x-delayed-retry-min",
                                            [MAX_MS] = "x-delayed-retry-max",
                                            [MULTIPLIER] = "x-delayed-retry-multiplier"};

bool delayed_retry_has_type(const struct json *arguments, const struct json *definition) {
    return json_get(arguments, names[TYPE]) != NULL ||
           json_get(definition, names[TYPE] + 2) != NULL;
}

/* RabbitMQ takes the policy's type and the shorter delays. Otherwise the argument wins. */
static const struct json *value_of(const struct json *arguments, const struct json *definition,
                                   enum setting s) {
    const struct json *own = json_get(arguments, names[s]),
                      *policy = json_get(definition, names[s] + 2);
    if (own == NULL || policy == NULL)
        return own != NULL ? own : policy;
    if (s == TYPE)
        return policy;
    const bool is_shorter = s != MULTIPLIER && json_is(own, JSON_INTEGER) &&
                            json_is(policy, JSON_INTEGER) &&
                            json_integer(policy) < json_integer(own);
    return is_shorter && delayed_retry_has_type(arguments, definition) ? policy : own;
}

bool delayed_retry_is_from_policy(const struct json *arguments, const struct json *definition) {
    return value_of(arguments, definition, MIN_MS) != json_get(arguments, names[MIN_MS]);
}

/* 0 unless it is a positive integer. */
static int64_t number_of(const struct json *v) {
    return json_is(v, JSON_INTEGER) ? MAX(json_integer(v), 0) : 0;
}

static unsigned kinds_of(const struct json *type) {
    if (!json_is(type, JSON_STRING))
        return RETURNED | FAILED;
    const struct span name = json_string(type);
    return span_equal_str(name, "all")        ? RETURNED | FAILED | LOST
           : span_equal_str(name, "failed")   ? FAILED | LOST
           : span_equal_str(name, "returned") ? RETURNED
                                              : 0;
}

struct requeue_delay delayed_retry_read(const struct json *arguments,
                                        const struct json *definition) {
    const struct json *type = value_of(arguments, definition, TYPE);
    struct requeue_delay d = {
        .kinds = kinds_of(type),
        .min_ms = MIN(number_of(value_of(arguments, definition, MIN_MS)), DELAY_MS_MAX),
        .max_ms = MIN(number_of(value_of(arguments, definition, MAX_MS)), DELAY_MS_MAX),
        .multiplier = number_of(value_of(arguments, definition, MULTIPLIER))};
    if (d.kinds == 0 || d.min_ms == 0)
        return (struct requeue_delay){0};
    d.grows_on_failures = type != NULL && d.multiplier == 0;
    if (d.max_ms == 0)
        d.max_ms = d.grows_on_failures ? d.min_ms : DELAY_MS_MAX;
    return d;
}

static enum setting setting_of(struct span key) {
    enum setting s = 0;
    while (s < SETTINGS && !span_equal_str(key, names[s] + 2))
        s++;
    return s;
}

bool delayed_retry_has_key(struct span key) {
    return setting_of(key) < SETTINGS;
}

bool delayed_retry_ignores(const struct json *arguments, const struct json *definition,
                           struct span name) {
    const struct span key = span_starts_with(name, "x-") ? span_of(name.p + 2, name.n - 2) : name;
    if (!span_starts_with(key, "delayed-retry-") ||
        kinds_of(value_of(arguments, definition, TYPE)) == 0)
        return false;
    const enum setting s = setting_of(key);
    return s == SETTINGS || delayed_retry_read(arguments, definition).kinds == 0 ||
           (s == MULTIPLIER && number_of(value_of(arguments, definition, s)) == 0);
}
