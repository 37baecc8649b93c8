#include "sources/skip_request.h"

#include "engine/sources.h"

#define NAME_BYTES_MAX 255

static void require(const struct fields *f, const char *field) {
    if (field_get(f, field) == NULL)
        field_error_add(f->errors, "", field, "required", "is required");
}

static const char *read_name(const struct fields *f, const char *field) {
    require(f, field);
    struct span name = field_string(f, field, NAME_BYTES_MAX);
    if (name.p != NULL && (name.n == 0 || memchr(name.p, '\0', name.n) != NULL))
        field_error_add(f->errors, "", field, "out_of_range", "must not be empty or contain NUL");
    return (const char *)name.p;
}

static struct span read_text(const struct fields *f, const char *field, const char *fallback) {
    return field_get(f, field) ? field_string(f, field, SIZE_MAX) : span_str(fallback);
}

static bool is_offset_list(const struct json *v) {
    if (!json_is(v, JSON_ARRAY) || json_count(v) == 0 || json_count(v) > SKIP_RECORDS_MAX)
        return false;
    for (size_t i = 0; i < json_count(v); i++)
        if (!json_is(json_at(v, i), JSON_INTEGER) || json_integer(json_at(v, i)) < 0)
            return false;
    return true;
}

struct skip_request skip_request_read(const struct json *body, struct field_errors *errors) {
    static const char *const names[] = {"group",   "topic",       "partition", "count",  "offsets",
                                        "dry_run", "error_class", "error",     "detail", NULL};
    struct skip_request r = {0};
    if (!json_is(body, JSON_OBJECT)) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
        return r;
    }
    const struct fields f = {.object = body, .prefix = "", .errors = errors};
    fields_known(&f, names);
    r.group = read_name(&f, "group");
    r.topic = read_name(&f, "topic");
    require(&f, "partition");
    r.partition = field_int(&f, "partition", 0, INT32_MAX, 0);
    r.count = field_int(&f, "count", 1, SKIP_RECORDS_MAX, 1);
    r.is_dry_run = field_bool(&f, "dry_run", false);
    r.error_class = read_text(&f, "error_class", OPERATOR_SKIP_CLASS);
    r.error = read_text(&f, "error", "skipped by an operator");
    r.detail = read_text(&f, "detail", "");
    r.offsets = field_get(&f, "offsets");
    if (is_offset_list(r.offsets))
        r.count = (int64_t)json_count(r.offsets);
    else if (r.offsets != NULL)
        field_error_add(errors, "", "offsets", "wrong_type",
                        "must be an array of 1 to %d non-negative integers", SKIP_RECORDS_MAX);
    else if (!r.is_dry_run)
        require(&f, "offsets");
    return r;
}
