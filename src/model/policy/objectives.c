#include "model/policy/objectives.h"

static struct objectives read_members(const struct json *value, struct field_errors *errors) {
    static const char *const names[] = {"finish_seconds", "success_seconds", "dead_share",
                                        "dead_per_hour", NULL};
    const struct fields f = {
        .object = value, .prefix = "objectives.", .errors = errors, .is_lenient = true};
    fields_known(&f, names);
    struct objectives o = {.has_dead_share = field_get(&f, "dead_share") != NULL,
                           .has_dead_per_hour = field_get(&f, "dead_per_hour") != NULL};
    o.finish_ms = 1000 * field_int(&f, "finish_seconds", 1, FINISH_SECONDS_MAX, 0);
    o.success_ms = 1000 * field_int(&f, "success_seconds", 1, FINISH_SECONDS_MAX, 0);
    o.dead_share = field_number(&f, "dead_share", 0, 1, 0);
    o.dead_per_hour = field_number(&f, "dead_per_hour", 0, DEAD_PER_HOUR_MAX, 0);
    return o;
}

void objectives_check(const struct json *value, struct field_errors *errors) {
    if (json_is(value, JSON_OBJECT))
        (void)read_members(value, errors);
    else
        field_error_add(
            errors, "", "objectives", "wrong_type",
            "must be an object with finish_seconds, success_seconds, dead_share or dead_per_hour");
}

struct objectives objectives_read(const struct json *value) {
    if (value == NULL)
        return (struct objectives){0};
    struct field_errors ignored = {0};
    return read_members(value, &ignored);
}
