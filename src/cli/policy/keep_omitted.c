#include "cli/policy/keep_omitted.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "cli/policy/comparison.h"
#include "model/policy/fields.h"
#include "model/policy/policy.h"
#include "model/policy/push_policy.h"

static void add_member(const char *name, const struct json *value, struct buf *out) {
    json_add_name(span_str(name), out);
    json_dump_exact(value, out);
}

static bool applies_to(const struct policy_field *f, enum backoff_kind kind) {
    return f->backoff_kinds == 0 || (f->backoff_kinds & 1U << kind) != 0;
}

static enum backoff_kind kind_of(const struct json *backoff) {
    struct backoff b = policy_default().backoff;
    backoff_from_json(backoff, "", &(struct field_errors){0}, &b);
    return b.kind;
}

/* The stored kind stays unless the file names another, or has a member that does not apply to it. */
static bool keeps_kind(const struct json *given, const struct json *stored) {
    for (const struct policy_field *f = backoff_fields; f->name != NULL; f++)
        if (json_get(given, f->name) != NULL && !applies_to(f, kind_of(stored)))
            return false;
    return json_get(given, "kind") == NULL;
}

/* Keeps only the members that apply to the resulting kind. */
static void add_backoff(const struct json *given, const struct json *stored, struct buf *out) {
    const bool is_same_kind = keeps_kind(given, stored);
    const enum backoff_kind kind = kind_of(is_same_kind ? stored : given);
    buf_add_byte(out, '{');
    for (const struct policy_field *f = backoff_fields; f->name != NULL; f++) {
        const struct json *value = json_get(given, f->name);
        if (value == NULL && (strcmp(f->name, "kind") == 0 ? is_same_kind : applies_to(f, kind)))
            value = json_get(stored, f->name);
        if (value != NULL)
            add_member(f->name, value, out);
    }
    buf_add_byte(out, '}');
}

/* The members of these objects have no defaults, so `{}` declares that there are none. AMQP `arguments` must match as a whole. */
static bool is_replaced(struct span name, const struct json *given) {
    static const char *const optional[] = {"objectives", "error_mapping",   "queues",
                                           "headers",    "push_attributes", "labels",
                                           "tags",       "options",         NULL};
    return span_equal_str(name, "arguments") ||
           (json_count(given) == 0 && span_is_one_of(name, optional));
}

static void add_object(const struct json *given, const struct json *stored, struct buf *out);

/* Stored headers cannot move to another origin, so a table that the file gives replaces them. */
static void add_push(const struct json *given, const struct json *stored, struct buf *out) {
    const struct span url = member_text(given, "url");
    if (url.n == 0 || json_get(given, "headers") == NULL ||
        span_equal(push_url_origin(url), push_url_origin(member_text(stored, "url")))) {
        add_object(given, stored, out);
        return;
    }
    struct buf text = {.max = SIZE_MAX};
    buf_add_byte(&text, '{');
    json_add_members_except(stored, "headers", &text);
    buf_add_byte(&text, '}');
    struct json *kept = json_parse_stored(buf_span(&text));
    add_object(given, kept, out);
    json_free(kept);
    buf_release(&text);
}

static void add_value(struct span name, const struct json *given, const struct json *stored,
                      struct buf *out) {
    if (!json_is(given, JSON_OBJECT) || !json_is(stored, JSON_OBJECT) || is_replaced(name, given))
        json_dump_exact(given != NULL ? given : stored, out);
    else if (span_equal_str(name, "backoff"))
        add_backoff(given, stored, out);
    else if (span_equal_str(name, "push"))
        add_push(given, stored, out);
    else
        add_object(given, stored, out);
}

/* Keeps the stored order of the members, so an unchanged object has the stored text. */
static void add_object(const struct json *given, const struct json *stored, struct buf *out) {
    buf_add_byte(out, '{');
    for (size_t i = 0; json_is(stored, JSON_OBJECT) && i < json_count(stored); i++) {
        const struct span name = json_name_at(stored, i);
        json_add_name(name, out);
        add_value(name, json_get(given, (const char *)name.p), json_member_at(stored, i), out);
    }
    for (size_t i = 0; i < json_count(given); i++) {
        const char *name = (const char *)json_name_at(given, i).p;
        if (json_get(stored, name) == NULL)
            add_member(name, json_member_at(given, i), out);
    }
    buf_add_byte(out, '}');
}

struct json *keep_omitted(const struct json *given, const struct json *stored) {
    struct buf text = {.max = SIZE_MAX};
    add_object(given, stored, &text);
    struct json *merged = json_parse_stored(buf_span(&text));
    buf_release(&text);
    return merged;
}

void keep_omitted_list(const char *path, const struct json *given, const struct json *reset,
                       const struct json *merged, struct buf *out) {
    if (!json_is(given, JSON_OBJECT) || !json_is(merged, JSON_OBJECT))
        return;
    for (size_t i = 0; i < json_count(merged); i++) {
        const char *name = (const char *)json_name_at(merged, i).p;
        const struct json *value = json_member_at(merged, i), *fallback = json_get(reset, name);
        struct buf inner = {.max = SIZE_MAX};
        buf_printf(&inner, "%s%s%s%c", path, path[0] != '\0' ? "." : "", name, '\0');
        if (json_get(given, name) != NULL)
            keep_omitted_list((const char *)inner.p, json_get(given, name), fallback, value, out);
        else if (!json_is_same(fallback, value))
            buf_printf(out, "%s%s", out->n > 0 ? ", " : "", (const char *)inner.p);
        buf_release(&inner);
    }
}
