#include "model/policy/protocol_settings.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/limits.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/servicebus_settings.h"
#include "model/policy/sqs_settings.h"

#include <assert.h>
#include <stdio.h>

#define FIELDS_MAX 32

static const struct protocol_schema *const schemas[] = {&sqs_schema, &pubsub_schema,
                                                        &servicebus_schema};
enum { SCHEMAS = sizeof schemas / sizeof schemas[0] };

static const struct protocol_schema *const topic_schemas[] = {&pubsub_topic_schema,
                                                              &servicebus_topic_schema};
enum { TOPIC_SCHEMAS = sizeof topic_schemas / sizeof topic_schemas[0] };

static const struct protocol_schema *schema_find(struct span name) {
    for (size_t i = 0; i < SCHEMAS; i++) {
        if (span_equal_str(name, schemas[i]->name))
            return schemas[i];
    }
    return NULL;
}

const struct protocol_field *protocol_field_find(struct span protocol, struct span name) {
    const struct protocol_schema *schema = schema_find(protocol);
    if (schema == NULL)
        return NULL;
    for (const struct protocol_field *f = schema->fields; f->stored_name != NULL; f++) {
        if (f->name != NULL && span_equal_str(name, f->name))
            return f;
    }
    return NULL;
}

static void add_member(const char *name, const struct json *value, struct buf *out) {
    if (name == NULL || value == NULL)
        return;
    json_add_name(span_str(name), out);
    json_dump(value, out);
}

void protocol_settings_export(struct span stored, struct buf *out) {
    struct json *all = json_parse_stored(stored);
    for (size_t i = 0; i < SCHEMAS; i++) {
        const struct json *settings = json_get(all, schemas[i]->name);
        if (settings == NULL)
            continue;
        json_add_name(span_str(schemas[i]->name), out);
        buf_add_byte(out, '{');
        for (const struct protocol_field *f = schemas[i]->fields; f->stored_name; f++)
            add_member(f->name, json_get(settings, f->stored_name), out);
        buf_add_byte(out, '}');
    }
    json_free(all);
}

/* The value to store, or NULL. */
static const struct json *read_field(const struct fields *given, const struct protocol_field *f) {
    const struct json *v = json_get(given->object, f->name);
    if (v == NULL || json_is(v, JSON_NULL) ||
        (f->kind == JSON_BOOL && !field_bool(given, f->name, false)))
        return NULL;
    if (f->kind == JSON_INTEGER)
        (void)field_int(given, f->name, f->min, f->max, 0);
    if (f->kind == JSON_STRING)
        (void)field_string(given, f->name, (size_t)f->max);
    const char *error = f->check && given->errors->count == 0 ? f->check(v) : NULL;
    if (error != NULL)
        field_error_add(given->errors, given->prefix, f->name, "out_of_range", "%s", error);
    return given->errors->count == 0 ? v : NULL;
}

static void import_protocol(const struct protocol_schema *schema, const struct json *settings,
                            const struct json *stored, struct buf *out,
                            struct field_errors *errors) {
    char prefix[48];
    snprintf(prefix, sizeof prefix, "protocols.%s.", schema->name);
    const struct fields given = {.object = settings, .prefix = prefix, .errors = errors};
    const char *names[FIELDS_MAX + 1] = {0};
    size_t n = 0;
    json_add_name(span_str(schema->name), out);
    buf_add_byte(out, '{');
    for (const struct protocol_field *f = schema->fields; f->stored_name; f++) {
        assert(n < FIELDS_MAX);
        if (f->name)
            names[n++] = f->name;
        add_member(f->stored_name,
                   f->name ? read_field(&given, f) : json_get(stored, f->stored_name), out);
    }
    buf_add_byte(out, '}');
    fields_known(&given, names);
}

void protocol_settings_import(const struct json *protocols, struct span stored, struct buf *out,
                              struct field_errors *errors) {
    if (protocols != NULL && !json_is(protocols, JSON_OBJECT) && !json_is(protocols, JSON_NULL)) {
        field_error_add(errors, "", "protocols", "wrong_type", "must be an object or null");
        return;
    }
    struct json *old = json_parse_stored(stored);
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(old); i++) {
        if (schema_find(json_name_at(old, i)) == NULL)
            add_member((const char *)json_name_at(old, i).p, json_member_at(old, i), out);
    }
    const char *names[SCHEMAS + 2] = {"amqp"};
    for (size_t i = 0; i < SCHEMAS; i++) {
        const char *name = names[i + 1] = schemas[i]->name;
        const struct json *settings = json_get(protocols, name);
        if (json_is(settings, JSON_OBJECT))
            import_protocol(schemas[i], settings, json_get(old, name), out, errors);
        else if (settings != NULL && !json_is(settings, JSON_NULL))
            field_error_add(errors, "protocols.", name, "wrong_type", "must be an object or null");
    }
    buf_add_byte(out, '}');
    fields_known(&(struct fields){.object = protocols, .prefix = "protocols.", .errors = errors},
                 names);
    if (out->n > LIMIT_EXTRAS)
        field_error_add(errors, "", "protocols", "too_long", "must be at most %d bytes as JSON",
                        LIMIT_EXTRAS);
    json_free(old);
}

void protocol_settings_check_topic(const struct json *protocols, struct field_errors *errors) {
    if (!json_is(protocols, JSON_OBJECT)) {
        field_error_add(errors, "", "protocols", "wrong_type", "must be an object");
        return;
    }
    const char *names[TOPIC_SCHEMAS + 1] = {0};
    struct buf unused;
    buf_init(&unused, SIZE_MAX);
    buf_add_byte(&unused, '{');
    for (size_t i = 0; i < TOPIC_SCHEMAS; i++) {
        const struct json *settings = json_get(protocols, names[i] = topic_schemas[i]->name);
        if (json_is(settings, JSON_OBJECT))
            import_protocol(topic_schemas[i], settings, NULL, &unused, errors);
        else if (settings != NULL)
            field_error_add(errors, "protocols.", names[i], "wrong_type", "must be an object");
    }
    buf_release(&unused);
    fields_known(&(struct fields){.object = protocols, .prefix = "protocols.", .errors = errors},
                 names);
}

bool protocol_settings_equal(struct span a, struct span b) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_byte(&text, '{');
    protocol_settings_export(a, &text);
    size_t n = text.n;
    buf_add_byte(&text, '{');
    protocol_settings_export(b, &text);
    bool is_equal = span_equal(span_of(text.p, n), span_of(text.p + n, text.n - n));
    buf_release(&text);
    return is_equal;
}

bool protocol_settings_has(struct span stored, const struct protocol_schema *protocol) {
    struct json *all = json_parse_stored(stored);
    bool has = json_get(all, protocol->name) != NULL;
    json_free(all);
    return has;
}
