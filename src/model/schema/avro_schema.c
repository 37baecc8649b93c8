#include "model/schema/avro_schema.h"

#include "base/mem.h"
#include "model/schema/decode_limits.h"

#include <stdlib.h>

static const char *const kind_names[] = {"null",   "boolean", "int",    "long",   "float",
                                         "double", "bytes",   "string", "record", "enum",
                                         "fixed",  "array",   "map",    "union"};

const char *avro_kind_name(enum avro_kind kind) {
    return kind_names[kind];
}

static const struct avro_type *compile(struct avro_schema *s, const struct json *v,
                                       struct span space, unsigned depth);

/* Empty unless `v` is a usable name. */
static struct span name_of(const struct json *v) {
    struct span name = json_is(v, JSON_STRING) ? json_string(v) : span_str("");
    return name.n > SCHEMA_NAME_BYTES_MAX || memchr(name.p, 0, name.n) ? span_str("") : name;
}

/* A dotted name has its own namespace. */
static void split_name(struct span *name, struct span *space) {
    const uint8_t *dot = memrchr(name->p, '.', name->n);
    if (dot == NULL)
        return;
    *space = span_of(name->p, (size_t)(dot - name->p));
    *name = span_of(dot + 1, name->n - space->n - 1);
}

static const struct avro_type *find_named(const struct avro_schema *s, struct span name,
                                          struct span space) {
    const struct avro_type *global = NULL;
    split_name(&name, &space);
    for (const struct avro_type *t = s->named; t != NULL; t = t->next_named) {
        if (!span_equal(t->name, name))
            continue;
        if (span_equal(t->space, space))
            return t;
        if (t->space.n == 0)
            global = t;
    }
    return global;
}

static struct avro_type *add_type(struct avro_schema *s, enum avro_kind kind) {
    struct avro_type *t = mem_alloc(sizeof *t);
    t->kind = kind;
    t->next = s->types;
    s->types = t;
    return t;
}

static bool define_name(struct avro_schema *s, struct avro_type *t, const struct json *v,
                        struct span space) {
    const struct json *own_space = json_get(v, "namespace");
    t->name = name_of(json_get(v, "name"));
    t->space = json_is(own_space, JSON_STRING) ? name_of(own_space) : space;
    split_name(&t->name, &t->space);
    t->next_named = s->named;
    s->named = t;
    return t->name.n > 0 && ++s->named_count <= SCHEMA_NAMED_TYPES_MAX;
}

/* The fields of a record, the symbols of an enum, or the branches of a union. */
static bool compile_members(struct avro_schema *s, struct avro_type *t, const struct json *list,
                            struct span space, unsigned depth) {
    if (!json_is(list, JSON_ARRAY))
        return false;
    t->count = json_count(list);
    t->members = mem_alloc((t->count + 1) * sizeof *t->members);
    bool is_record = t->kind == AVRO_RECORD;
    for (size_t i = 0; i < t->count; i++) {
        const struct json *item = json_at(list, i);
        struct avro_member *m = &t->members[i];
        m->name = name_of(is_record ? json_get(item, "name") : item);
        m->default_value = json_get(item, "default");
        if (t->kind != AVRO_UNION && m->name.n == 0)
            return false;
        if (t->kind == AVRO_ENUM)
            continue;
        m->type = compile(s, is_record ? json_get(item, "type") : item, space, depth + 1);
        if (m->type == NULL || (!is_record && m->type->kind == AVRO_UNION))
            return false;
    }
    return true;
}

/* The specification requires readers to ignore an invalid logical type. */
static void read_logical_type(struct avro_type *t, const struct json *v) {
    const struct json *scale = json_get(v, "scale"), *precision = json_get(v, "precision");
    struct span name = name_of(json_get(v, "logicalType"));
    t->is_uuid = span_equal_str(name, "uuid");
    t->precision = json_is(precision, JSON_INTEGER) ? json_integer(precision) : 0;
    t->scale = json_is(scale, JSON_INTEGER) ? (size_t)json_integer(scale) : 0;
    t->is_decimal = span_equal_str(name, "decimal") && t->scale <= AVRO_SCALE_MAX;
}

static bool compile_attributes(struct avro_schema *s, struct avro_type *t, const struct json *v,
                               struct span space, unsigned depth) {
    read_logical_type(t, v);
    if (t->kind == AVRO_RECORD || t->kind == AVRO_ENUM) {
        const struct json *list = json_get(v, t->kind == AVRO_RECORD ? "fields" : "symbols");
        return define_name(s, t, v, space) && compile_members(s, t, list, t->space, depth);
    }
    if (t->kind == AVRO_FIXED) {
        const struct json *size = json_get(v, "size");
        if (!json_is(size, JSON_INTEGER) || json_integer(size) < 0)
            return false;
        t->size = (uint64_t)json_integer(size);
        return define_name(s, t, v, space);
    }
    if (t->kind == AVRO_ARRAY || t->kind == AVRO_MAP) {
        const struct json *item = json_get(v, t->kind == AVRO_ARRAY ? "items" : "values");
        t->count = 1;
        t->members = mem_alloc(sizeof *t->members);
        t->members->type = compile(s, item, space, depth + 1);
        return t->members->type != NULL;
    }
    return true;
}

static const struct avro_type *compile(struct avro_schema *s, const struct json *v,
                                       struct span space, unsigned depth) {
    if (depth > DECODE_DEPTH_MAX)
        return NULL;
    if (json_is(v, JSON_ARRAY)) {
        struct avro_type *t = add_type(s, AVRO_UNION);
        return compile_members(s, t, v, space, depth) ? t : NULL;
    }
    bool is_object = json_is(v, JSON_OBJECT);
    struct span name = name_of(is_object ? json_get(v, "type") : v);
    if (is_object && span_equal_str(name, "error"))
        name = span_str("record");
    for (enum avro_kind kind = AVRO_NULL; kind <= (is_object ? AVRO_MAP : AVRO_STRING); kind++) {
        if (span_equal_str(name, kind_names[kind])) {
            struct avro_type *t = add_type(s, kind);
            return compile_attributes(s, t, v, space, depth) ? t : NULL;
        }
    }
    return find_named(s, name, space);
}

struct avro_schema *avro_schema_new(struct span text) {
    if (text.n > SCHEMA_BYTES_MAX)
        return NULL;
    struct json_error ignored;
    struct avro_schema *s = mem_alloc(sizeof *s);
    s->document = json_parse_foreign(text, &ignored);
    for (size_t i = 0; json_is(s->document, JSON_ARRAY) && i < json_count(s->document); i++) {
        s->root = compile(s, json_at(s->document, i), span_str(""), 0);
        if (s->root == NULL)
            break;
    }
    if (s->root != NULL)
        return s;
    avro_schema_free(s);
    return NULL;
}

void avro_schema_free(struct avro_schema *s) {
    if (s == NULL)
        return;
    for (struct avro_type *t = s->types, *next; t != NULL; t = next) {
        next = t->next;
        free(t->members);
        free(t);
    }
    json_free(s->document);
    free(s);
}
