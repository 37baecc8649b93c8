/* Reads and writes the JSON form of a policy, as the table in fields.c describes it. */
#include "base/json_member.h"
#include "model/dialect/text.h"
#include "model/message.h"
#include "model/policy/alert.h"
#include "model/policy/defaults.h"
#include "model/policy/fields.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/push_policy.h"
#include "model/schedule/hiding.h"

#include <assert.h>
#include <stdio.h>

#define FIELDS_MAX 64
/* Release 0.11 has stored this member. It has no effect, and is neither stored nor shown. */
#define FINAL_REJECTIONS "final_rejections"
/* More than any valid array takes as JSON, with each of its bytes escaped. */
#define DUMP_BYTES_MAX (2 * 1024 * 1024)

static struct span *span_of_field(const struct policy_field *f, struct policy_values *v) {
    return (struct span *)((char *)v + f->offset);
}

static bool applies(const struct policy_field *f, const struct policy_values *v) {
    return f->backoff_kinds == 0 || f->backoff_kinds & 1U << v->policy.backoff.kind;
}

/* -- reading --------------------------------------------------------------------------------- */

static void read_waits(const struct fields *f, struct backoff *b) {
    const struct json *list = json_get(f->object, "list_seconds");
    if (list == NULL) {
        field_error_add(f->errors, f->prefix, "list_seconds", "required",
                        "is required with kind list");
        return;
    }
    size_t count = json_count(list);
    if (!json_is(list, JSON_ARRAY) || count < 1 || count > LIMIT_BACKOFF_LIST) {
        field_error_add(f->errors, f->prefix, "list_seconds",
                        json_is(list, JSON_ARRAY) ? "out_of_range" : "wrong_type",
                        "must be an array of 1 to %d whole numbers", LIMIT_BACKOFF_LIST);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const struct json *v = json_at(list, i);
        bool is_integer = json_is(v, JSON_INTEGER);
        if (!is_integer || json_integer(v) < 0 || json_integer(v) > BACKOFF_SECONDS_MAX) {
            char name[32];
            snprintf(name, sizeof name, "list_seconds[%zu]", i);
            field_error_add(f->errors, f->prefix, name, is_integer ? "out_of_range" : "wrong_type",
                            "must be a whole number from 0 to %lld",
                            (long long)BACKOFF_SECONDS_MAX);
            return;
        }
        b->list_seconds[i] = (uint32_t)json_integer(v);
    }
    b->list_count = (uint32_t)count;
}

static void read_reasons(const struct fields *in, const struct json *list, uint32_t *bits) {
    *bits = 0;
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *v = json_at(list, i);
        int reason = json_is(v, JSON_STRING) ? reason_parse(json_string(v)) : -1;
        if (reason < 0) {
            char name[48];
            snprintf(name, sizeof name, "reasons[%zu]", i);
            field_error_add(in->errors, in->prefix, name,
                            json_is(v, JSON_STRING) ? "out_of_range" : "wrong_type",
                            "must name a reason");
            return;
        }
        *bits |= 1U << reason;
    }
    if (*bits == 0)
        field_error_add(in->errors, in->prefix, "reasons", "out_of_range",
                        "must name at least one reason, or be left out for all");
}

static bool check_kind(const struct fields *in, const struct policy_field *f,
                       const struct json *value, enum json_kind kind) {
    if (!json_is(value, kind))
        field_error_add(in->errors, in->prefix, f->name, "wrong_type", "must be %s%s",
                        f->expected ? f->expected : "an object", f->is_nullable ? " or null" : "");
    return json_is(value, kind);
}

static void read_fields(const struct fields *in, const struct policy_field *fields,
                        struct policy_values *v);

static void read_object(const struct fields *in, const struct policy_field *f,
                        const struct json *value, struct policy_values *v) {
    if (!check_kind(in, f, value, JSON_OBJECT))
        return;
    if (f->storage == POLICY_AS_INTEGER) {
        policy_field_set(f, v, true);
        policy_fields_reset(f->members, v);
    }
    char prefix[64];
    snprintf(prefix, sizeof prefix, "%s%s.", in->prefix, f->name);
    read_fields(&(struct fields){.object = value, .prefix = prefix, .errors = in->errors},
                f->members, v);
}

/* `value` is present, and not null if the field is nullable. */
static void read_value(const struct fields *in, const struct policy_field *f,
                       const struct json *value, struct policy_values *v) {
    switch (f->type) {
    case POLICY_INTEGER:
        policy_field_set(
            f, v,
            policy_field_scale(f, (double)field_int(in, f->name, (int64_t)f->min, (int64_t)f->max,
                                                    (int64_t)f->fallback)));
        break;
    case POLICY_NUMBER:
    case POLICY_SHARE:
        policy_field_set(
            f, v, policy_field_scale(f, field_number(in, f->name, f->min, f->max, f->fallback)));
        break;
    case POLICY_BOOL:
        policy_field_set(f, v, field_bool(in, f->name, false));
        break;
    case POLICY_CHOICE:
        policy_field_set(f, v, field_choice(in, f->name, f->choices, (int)f->fallback));
        break;
    case POLICY_TEXT:
        *span_of_field(f, v) = field_string(in, f->name, (size_t)f->max);
        if (f->min > 0 && json_is(value, JSON_STRING) && json_string(value).n == 0)
            field_error_add(in->errors, in->prefix, f->name, "out_of_range", "must name a %s",
                            f->name);
        break;
    case POLICY_ARRAY: /* store_arrays copies it once everything is valid */
        if (check_kind(in, f, value, JSON_ARRAY))
            f->check(value, in->errors);
        break;
    case POLICY_OBJECT:
        read_object(in, f, value, v);
        break;
    case POLICY_WAITS:
        read_waits(in, &v->policy.backoff);
        break;
    case POLICY_REASONS:
        if (check_kind(in, f, value, JSON_ARRAY))
            read_reasons(in, value, &v->policy.target_reasons);
        break;
    }
}

/* Absent fields keep their values. The caller reads the member `other_name`, if there is one. */
static void read_fields(const struct fields *in, const struct policy_field *fields,
                        struct policy_values *v) {
    const char *names[FIELDS_MAX + 3] = {0};
    size_t count = 0;
    for (; fields[count].name; count++) {
        assert(count < FIELDS_MAX);
        names[count] = fields[count].name;
    }
    if (fields == policy_fields) {
        names[count++] = "protocols";
        names[count] = json_get(in->object, FINAL_REJECTIONS) != NULL ? FINAL_REJECTIONS : NULL;
    }
    fields_known(in, names);
    for (const struct policy_field *f = fields; f->name; f++) {
        const struct json *value = json_get(in->object, f->name);
        if (f->storage == POLICY_AS_EXTENSION || (f->is_nullable && json_is(value, JSON_NULL)))
            continue;
        if (value && !applies(f, v))
            field_error_add(in->errors, in->prefix, f->name, "not_allowed",
                            "has no meaning with kind %s",
                            backoff_fields[0].choices[v->policy.backoff.kind]);
        else if (value || (f->type == POLICY_WAITS && applies(f, v)))
            read_value(in, f, value, v);
        else if (f->type == POLICY_TEXT && f->min > 0)
            field_error_add(in->errors, in->prefix, f->name, "required", "is required");
    }
}

void backoff_from_json(const struct json *v, const char *prefix, struct field_errors *errors,
                       struct backoff *b) {
    static const struct policy_field field = {"backoff", POLICY_OBJECT, .members = backoff_fields};
    struct policy_values values = {.policy.backoff = *b};
    if (v != NULL)
        read_object(&(struct fields){.prefix = prefix, .errors = errors}, &field, v, &values);
    *b = values.policy.backoff;
}

static bool is_stored_array(const struct policy_field *f) {
    return f->type == POLICY_ARRAY && f->storage == POLICY_AS_SPAN;
}

/* Copies the arrays and the extensions into `memory` as JSON text. */
static void store_arrays(const struct fields *in, struct buf *memory, struct policy_values *v) {
    struct buf json;
    buf_init(&json, DUMP_BYTES_MAX);
    for (const struct policy_field *f = policy_fields; f->name; f++) {
        const struct json *value = is_stored_array(f) ? json_get(in->object, f->name) : NULL;
        if (!json_is(value, JSON_ARRAY))
            continue;
        buf_clear(&json);
        json_dump(value, &json);
        if (json.n > LIMIT_POLICY_TEXT) {
            field_error_add(in->errors, in->prefix, f->name, "too_long",
                            "must be at most %d bytes as JSON", LIMIT_POLICY_TEXT);
            continue;
        }
        buf_add_span(memory, buf_span(&json));
        span_of_field(f, v)->n = json.n;
    }
    buf_release(&json);
    policy_extensions_read(in, memory);
    /* Only now has the memory stopped moving. */
    size_t at = 0;
    for (const struct policy_field *f = policy_fields; f->name; f++) {
        if (is_stored_array(f) && span_of_field(f, v)->n > 0) {
            span_of_field(f, v)->p = memory->p + at;
            at += span_of_field(f, v)->n;
        }
    }
    if (at < memory->n)
        v->texts.extensions = span_of(memory->p + at, memory->n - at);
}

struct policy policy_from_json(const struct json *v, struct field_errors *errors,
                               struct buf *memory, struct policy_texts *ret_texts) {
    struct policy_values values = {.policy = policy_default()};
    const struct fields in = {.object = v, .prefix = "", .errors = errors};
    buf_clear(memory);
    if (json_is(v, JSON_OBJECT)) {
        read_fields(&in, policy_fields, &values);
        const struct json *final = json_get(v, FINAL_REJECTIONS);
        if (final != NULL && !json_is(final, JSON_NULL) && !member_is_true(v, FINAL_REJECTIONS))
            field_error_add(
                errors, "", FINAL_REJECTIONS, "not_allowed",
                "is always true; to retry rejected messages, set retry_rejected to true instead");
        if (errors->count == 0) /* an invalid value may be of any size */
            store_arrays(&in, memory, &values);
        policy_declare(&values.policy, policy_members_in(v));
        push_policy_apply_defaults(v, &values.policy);
    } else if (v != NULL) {
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    }
    *ret_texts = values.texts;
    return values.policy;
}

/* -- writing --------------------------------------------------------------------------------- */

static void write_number(const struct policy_field *f, int64_t stored, struct json_writer *w) {
    int64_t scale = f->scale ? f->scale : 1;
    if (f->type == POLICY_INTEGER && f->is_nullable)
        stored -= stored % scale; /* other protocols can set fractions of a second */
    if (f->is_nullable && stored == 0)
        json_put_null(w);
    else if (f->type != POLICY_SHARE && stored % scale == 0)
        json_put_i64(w, stored / scale);
    else
        json_put_double(w, (double)stored / (double)scale);
}

static bool is_null(const struct policy_field *f, struct policy_values *v) {
    if (!f->is_nullable)
        return false;
    return f->storage == POLICY_AS_SPAN ? span_of_field(f, v)->n == 0
                                        : policy_field_get(f, v) == (int64_t)f->fallback;
}

static void write_fields(const struct policy_field *fields, struct policy_values *v,
                         struct json_writer *w);

static void write_value(const struct policy_field *f, struct policy_values *v,
                        struct json_writer *w) {
    switch (f->type) {
    case POLICY_INTEGER:
    case POLICY_NUMBER:
    case POLICY_SHARE:
        write_number(f, policy_field_get(f, v), w);
        break;
    case POLICY_BOOL:
        json_put_bool(w, policy_field_get(f, v) != 0);
        break;
    case POLICY_CHOICE:
        json_put_str(w, f->choices[policy_field_get(f, v)]);
        break;
    case POLICY_TEXT:
        json_put_string(w, *span_of_field(f, v));
        break;
    case POLICY_ARRAY:
        json_put_raw(w, *span_of_field(f, v));
        break;
    case POLICY_OBJECT:
        write_fields(f->members, v, w);
        break;
    case POLICY_WAITS:
        json_begin(w, '[');
        for (uint32_t i = 0; i < v->policy.backoff.list_count; i++)
            json_put_u64(w, v->policy.backoff.list_seconds[i]);
        json_end(w, ']');
        break;
    case POLICY_REASONS:
        json_begin(w, '[');
        for (int r = REASON_NONE + 1; r < REASON_COUNT; r++)
            if (v->policy.target_reasons & 1U << r)
                json_put_str(w, reason_name((enum reason)r));
        json_end(w, ']');
        break;
    }
}

static void write_fields(const struct policy_field *fields, struct policy_values *v,
                         struct json_writer *w) {
    json_begin(w, '{');
    for (const struct policy_field *f = fields; f->name; f++) {
        if (f->storage == POLICY_AS_EXTENSION || !applies(f, v))
            continue;
        json_name(w, f->name);
        if (is_null(f, v))
            json_put_null(w);
        else
            write_value(f, v, w);
    }
    if (fields == policy_fields && v->texts.extensions.n > 2) /* without their braces */
        json_put_raw(w, span_of(v->texts.extensions.p + 1, v->texts.extensions.n - 2));
    json_end(w, '}');
}

void backoff_to_json(const struct backoff *b, struct json_writer *w) {
    write_fields(backoff_fields, &(struct policy_values){.policy.backoff = *b}, w);
}

void policy_to_json(const struct policy *p, const struct policy_texts *t, struct json_writer *w) {
    struct policy_values values = {*p, *t};
    struct buf storage = {.max = SIZE_MAX};
    if (text_contains(t->extensions, FINAL_REJECTIONS)) {
        struct json *members = json_parse_stored(t->extensions);
        values.texts.extensions = policy_extensions_without(members, FINAL_REJECTIONS, &storage);
        json_free(members);
    }
    write_fields(policy_fields, &values, w);
    buf_release(&storage);
}

void policy_to_masked_json(const struct policy *p, const struct policy_texts *t,
                           struct json_writer *w) {
    struct policy_texts masked = *t;
    struct buf alerts, extensions, schedules = {.max = SIZE_MAX};
    buf_init(&alerts, SIZE_MAX);
    buf_init(&extensions, SIZE_MAX);
    alerts_mask(t->alerts, &alerts);
    masked.alerts = buf_span(&alerts);
    masked.extensions = push_policy_mask(t->extensions, false, &extensions);
    masked.extensions = schedules_hide(masked.extensions, HIDE_MASKED_CONTENT, &schedules);
    policy_to_json(p, &masked, w);
    buf_release(&alerts);
    buf_release(&extensions);
    buf_release(&schedules);
}
