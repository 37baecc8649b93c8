#include "model/policy/objectives.h"

/* Notes in `o` if the member is `off`. */
static bool is_set(const struct fields *f, const char *name, enum objective objective,
                   struct objectives *o) {
    const struct json *v = field_get(f, name);
    const bool is_off = json_is(v, JSON_STRING) && span_equal_str(json_string(v), "off");
    if (is_off)
        o->declined |= (uint8_t)objective;
    return v != NULL && !is_off;
}

static struct objectives read_members(const struct json *value, struct field_errors *errors) {
    static const char *const names[] = {"finish_seconds", "success_seconds", "dead_share",
                                        "dead_per_hour", NULL};
    const struct fields f = {
        .object = value, .prefix = "objectives.", .errors = errors, .is_lenient = true};
    fields_known(&f, names);
    struct objectives o = {0};
    if (is_set(&f, "finish_seconds", OBJECTIVE_FINISH, &o))
        o.finish_ms = 1000 * field_int(&f, "finish_seconds", 1, FINISH_SECONDS_MAX, 0);
    if (is_set(&f, "success_seconds", OBJECTIVE_SUCCESS, &o))
        o.success_ms = 1000 * field_int(&f, "success_seconds", 1, FINISH_SECONDS_MAX, 0);
    o.has_dead_share = is_set(&f, "dead_share", OBJECTIVE_DEAD_SHARE, &o);
    if (o.has_dead_share)
        o.dead_share = field_number(&f, "dead_share", 0, 1, 0);
    o.has_dead_per_hour = is_set(&f, "dead_per_hour", OBJECTIVE_DEAD_PER_HOUR, &o);
    if (o.has_dead_per_hour)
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

struct objectives objectives_inherit(const struct json *own, const struct objectives *defaults) {
    struct objectives o = objectives_read(own);
    if (own != NULL && defaults->is_legacy_default)
        return o;
    unsigned inherited = objectives_set(defaults) & ~objectives_set(&o) & ~(unsigned)o.declined;
    /* Only one limit on deaths applies to a queue, and a default must not displace the queue's own. */
    if (o.has_dead_per_hour)
        inherited &= ~(unsigned)OBJECTIVE_DEAD_SHARE;
    if (o.has_dead_share && o.dead_share == 0)
        inherited &= ~(unsigned)OBJECTIVE_DEAD_PER_HOUR;
    if (inherited & OBJECTIVE_FINISH)
        o.finish_ms = defaults->finish_ms;
    if (inherited & OBJECTIVE_SUCCESS)
        o.success_ms = defaults->success_ms;
    if (inherited & OBJECTIVE_DEAD_SHARE) {
        o.has_dead_share = true;
        o.dead_share = defaults->dead_share;
    }
    if (inherited & OBJECTIVE_DEAD_PER_HOUR) {
        o.has_dead_per_hour = true;
        o.dead_per_hour = defaults->dead_per_hour;
    }
    o.inherited = (uint8_t)inherited;
    o.is_legacy_default = defaults->is_legacy_default;
    return o;
}
