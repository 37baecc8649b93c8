#include "model/policy/objectives.h"

#include "model/policy/fields.h"

#include <assert.h>

enum { OBJECTIVES_MAX = 8 }; /* each has a bit in a byte */

bool objective_is_off(const struct json *value) {
    return json_is(value, JSON_STRING) && span_equal_str(json_string(value), "off");
}

void objectives_check(const struct json *value, struct field_errors *errors) {
    if (!json_is(value, JSON_OBJECT)) {
        field_error_add(
            errors, "", "objectives", "wrong_type",
            "must be an object with finish_seconds, success_seconds, triage_seconds, dead_share or dead_per_hour");
        return;
    }
    const struct fields in = {
        .object = value, .prefix = "objectives.", .errors = errors, .is_lenient = true};
    const char *names[OBJECTIVES_MAX + 1] = {0};
    for (size_t i = 0; objective_fields[i].name != NULL; i++) {
        assert(i < OBJECTIVES_MAX);
        names[i] = objective_fields[i].name;
    }
    fields_known(&in, names);
    for (const struct policy_field *f = objective_fields; f->name != NULL; f++) {
        if (objective_is_off(field_get(&in, f->name)))
            continue;
        if (f->type == POLICY_INTEGER)
            (void)field_int(&in, f->name, (int64_t)f->min, (int64_t)f->max, 0);
        else
            (void)field_number(&in, f->name, f->min, f->max, 0);
    }
}
