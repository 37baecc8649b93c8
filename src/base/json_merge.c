#include "base/json_merge.h"

#include <assert.h>

void json_reopen(struct buf *out) {
    if (out->n == 0)
        buf_add_str(out, "{}");
    assert(out->p[out->n - 1] == '}');
    out->n--;
}

void json_add_name(struct span name, struct buf *out) {
    if (out->p[out->n - 1] != '{')
        buf_add_byte(out, ',');
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, name);
    buf_add_byte(out, ':');
}

static size_t member_count(const struct json *v) {
    return json_is(v, JSON_OBJECT) ? json_count(v) : 0;
}

void json_add_members_except(const struct json *object, const char *name, struct buf *out) {
    for (size_t i = 0; i < member_count(object); i++) {
        if (span_equal_str(json_name_at(object, i), name))
            continue;
        json_add_name(json_name_at(object, i), out);
        json_dump_exact(json_member_at(object, i), out);
    }
}

void json_add_string(struct span name, struct span value, struct buf *out) {
    struct json_writer w;
    json_add_name(name, out);
    json_writer_init(&w, out);
    json_put_string(&w, value);
}

void json_set_member(struct buf *object, const char *name, struct span value) {
    struct json *old = object->n > 0 ? json_parse(buf_span(object), &(struct json_error){0}) : NULL;
    buf_clear(object);
    buf_add_byte(object, '{');
    json_add_members_except(old, name, object);
    if (value.n > 0) {
        json_add_name(span_str(name), object);
        buf_add_span(object, value);
    }
    buf_add_byte(object, '}');
    json_free(old);
}

static void merge_member(struct span name, const struct json *target, const struct json *patch,
                         struct buf *out) {
    if (json_is(patch, JSON_NULL))
        return;
    json_add_name(name, out);
    if (patch != NULL)
        json_merge(target, patch, out);
    else
        json_dump_exact(target, out);
}

void json_merge(const struct json *target, const struct json *patch, struct buf *out) {
    if (!json_is(patch, JSON_OBJECT)) {
        json_dump_exact(patch, out);
        return;
    }
    buf_add_byte(out, '{');
    for (size_t i = 0; i < member_count(target); i++) {
        struct span name = json_name_at(target, i);
        merge_member(name, json_member_at(target, i), json_get(patch, (const char *)name.p), out);
    }
    for (size_t i = 0; i < member_count(patch); i++) {
        struct span name = json_name_at(patch, i);
        if (json_get(target, (const char *)name.p) == NULL)
            merge_member(name, NULL, json_member_at(patch, i), out);
    }
    buf_add_byte(out, '}');
}
