#include "model/policy/archive_policy.h"

#include "base/limits.h"

static struct archive_policy read_members(const struct json *value, struct field_errors *errors) {
    static const char *const names[] = {"first_id", "expires_at_ms", "incomplete", NULL};
    const struct fields f = {.object = value, .prefix = "archive.", .errors = errors};
    fields_known(&f, names);
    return (struct archive_policy){
        .is_set = true,
        .is_incomplete = field_bool(&f, "incomplete", false),
        .first_id = (uint64_t)field_int(&f, "first_id", 1, (int64_t)LIMIT_ID, 0),
        .expires_at = field_int(&f, "expires_at_ms", 1, (int64_t)LIMIT_ID, 0),
    };
}

void archive_policy_check(const struct json *value, struct field_errors *errors) {
    if (json_is(value, JSON_OBJECT))
        (void)read_members(value, errors);
    else
        field_error_add(errors, "", "archive", "wrong_type", "must be an object");
}

struct archive_policy archive_policy_read(const struct json *value) {
    if (value == NULL)
        return (struct archive_policy){0};
    struct field_errors errors = {0};
    return read_members(value, &errors);
}

void archive_policy_write(const struct archive_policy *a, struct buf *out) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '{');
    json_name(&w, "archive");
    json_begin(&w, '{');
    if (a->first_id != 0) {
        json_name(&w, "first_id");
        json_put_u64(&w, a->first_id);
    }
    if (a->expires_at != 0) {
        json_name(&w, "expires_at_ms");
        json_put_i64(&w, a->expires_at);
    }
    if (a->is_incomplete) {
        json_name(&w, "incomplete");
        json_put_bool(&w, true);
    }
    json_end(&w, '}');
    json_end(&w, '}');
}
