#include "model/policy/value_advice.h"

#include "base/json_edit.h"
#include "base/value_example.h"
#include "model/policy/fields.h"
#include "model/policy/units.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* "list_seconds" for "backoff.list_seconds[1]". */
static struct span member_name(const char *field) {
    const char *dot = strrchr(field, '.'), *name = dot != NULL ? dot + 1 : field;
    return span_of(name, strcspn(name, "["));
}

static bool find_kind(struct span name, enum value_kind *ret_kind) {
    if (member_is_seconds(name) || span_equal_str(name, "seconds"))
        *ret_kind = VALUE_SECONDS;
    else if (member_is_share(name))
        *ret_kind = VALUE_SHARE;
    else if (member_is_bytes(name))
        *ret_kind = VALUE_BYTES;
    else if (span_equal_str(name, "max_rate"))
        *ret_kind = VALUE_PER_SECOND;
    else if (span_equal_str(name, "dead_per_hour"))
        *ret_kind = VALUE_PER_HOUR;
    else
        return false;
    return true;
}

/* Reads "... from MIN to MAX". */
static bool find_range(const char *message, double *ret_min, double *ret_max) {
    const char *from = strstr(message, " from ");
    if (from == NULL)
        return false;
    char *to;
    const double min = strtod(from + strlen(" from "), &to);
    if (!span_starts_with(span_str(to), " to "))
        return false;
    *ret_min = min;
    *ret_max = strtod(to + strlen(" to "), NULL);
    return true;
}

/* What to offer if the intent of a typed value is not plain. */
struct fallback {
    char example[32];     /* as if it was typed; empty for any typical value */
    const char *no_limit; /* the value that lifts the limit, or NULL */
};

/* A person may copy the example, so it is the built-in value, or long where a short time would remove messages. */
static struct fallback fallback_of(const char *field, enum value_kind kind,
                                   enum value_spelling spelling) {
    struct policy_row row = {0};
    char path[POLICY_PATH_BYTES];
    while (policy_row_next(&row) && strcmp(policy_row_path(&row, path), field) != 0)
        continue;
    const bool is_objective = row.parent != NULL && row.parent->members == objective_fields;
    const bool may_remove =
        row.field->is_nullable || span_starts_with(span_str(field), "protocols.");
    struct fallback f = {.no_limit = row.field->is_nullable ? "null" : NULL};
    if (is_objective)
        f.no_limit = spelling == SPELLING_UNITS ? "off" : "\"off\"";
    if (row.field->fallback != 0)
        snprintf(f.example, sizeof f.example, "%.10g", row.field->fallback);
    else if (kind == VALUE_SECONDS && (may_remove || row.field->name != NULL))
        snprintf(f.example, sizeof f.example, "%s", may_remove ? "30d" : "1h");
    return f;
}

struct value_advice value_advice(const char *field, const char *message, struct span typed,
                                 enum value_spelling spelling) {
    static const char *const nouns[] = {[VALUE_SECONDS] = "duration",
                                        [VALUE_SHARE] = "percentage",
                                        [VALUE_BYTES] = "size",
                                        [VALUE_PER_SECOND] = "number per second",
                                        [VALUE_PER_HOUR] = "number per hour"};
    struct value_advice advice = {0};
    const struct span name = member_name(field);
    enum value_kind kind;
    double min, max;
    if (spelling == SPELLING_NONE || !span_starts_with(span_str(message), "must be ") ||
        !find_kind(name, &kind))
        return advice;
    if (span_equal_str(name, "list_seconds") &&
        (name.p[name.n] != '[' || span_starts_with(typed, "["))) {
        snprintf(advice.text, sizeof advice.text, "; write a list such as %s",
                 spelling == SPELLING_UNITS ? "[30s,5m]" : "[30,300]");
    } else if (find_range(message, &min, &max)) {
        struct value_example example = value_example(kind, typed, min, max);
        char first[32] = "";
        if (example.is_typical) {
            const struct fallback f = fallback_of(field, kind, spelling);
            example = value_example(kind, span_str(f.example), min, max);
            if (f.no_limit != NULL)
                snprintf(first, sizeof first, "%s for no limit, or ", f.no_limit);
        }
        if (spelling == SPELLING_UNITS)
            snprintf(advice.text, sizeof advice.text, "; write %sa %s such as %s", first,
                     nouns[kind], example.text);
        else
            snprintf(advice.text, sizeof advice.text, "; write %sa number such as %.15g", first,
                     example.number);
    }
    return advice;
}

/* A field has "rules[3].name" where a path has "rules.3.name". */
static const struct json *value_at(const struct json *document, const char *field) {
    struct buf path = {.max = SIZE_MAX};
    for (const char *c = field + (field[0] == '['); *c != '\0'; c++) {
        if (*c != ']')
            buf_add_byte(&path, *c == '[' ? '.' : (uint8_t)*c);
    }
    const struct json *value = json_path_get(document, buf_span(&path));
    buf_release(&path);
    return value;
}

struct value_advice value_advice_in(const struct json *document, const char *field,
                                    const char *message, enum value_spelling spelling) {
    const struct json *value = value_at(document, field);
    struct buf typed = {.max = SIZE_MAX};
    if (value != NULL)
        json_dump(value, &typed);
    const struct value_advice advice = value_advice(field, message, buf_span(&typed), spelling);
    buf_release(&typed);
    return advice;
}
