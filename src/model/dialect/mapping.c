#include "model/dialect/mapping.h"

#include "base/json_edit.h"
#include "base/json_member.h"
#include "base/limits.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"
#include "model/fields.h"

#define PREFIX "error_mapping."

static const char *const FIELD_OPTIONS[DIALECT_MAPPED_COUNT][2] = {
    [DIALECT_TOPIC] = {"header-topic", "body-topic"},
    [DIALECT_PARTITION] = {"header-partition", "body-partition"},
    [DIALECT_OFFSET] = {"header-offset", "body-offset"},
    [DIALECT_TIMESTAMP] = {"header-timestamp", "body-timestamp"},
    [DIALECT_CONSUMER] = {"header-consumer", "body-consumer"},
    [DIALECT_ATTEMPTS] = {"header-attempts", "body-attempts"},
    [DIALECT_ERROR_CLASS] = {"header-error-class", "body-error-class"},
    [DIALECT_ERROR] = {"header-error", "body-error"},
    [DIALECT_TRACE] = {"header-stack-trace", "body-stack-trace"},
};

const char *dialect_mapping_option(enum dialect_field field, bool is_in_body) {
    return FIELD_OPTIONS[field][is_in_body];
}

bool dialect_mapping_has_option(struct span name) {
    static const char *const others[] = {"unwrap", "unwrap-encoding", "reset-headers", NULL};
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++)
        if (span_equal_str(name, FIELD_OPTIONS[i][0]) || span_equal_str(name, FIELD_OPTIONS[i][1]))
            return true;
    return span_is_one_of(name, others);
}

struct dialect_mapping dialect_mapping_read(const struct json *options) {
    struct dialect_mapping mapping = {0};
    if (options == NULL)
        return mapping;
    mapping.unwrap = member_text(options, "unwrap");
    mapping.is_base64 = span_equal_str(member_text(options, "unwrap-encoding"), "base64");
    mapping.reset = member_text(options, "reset-headers");
    for (enum dialect_field field = 0; field < DIALECT_MAPPED_COUNT; field++) {
        mapping.headers[field] = member_text(options, dialect_mapping_option(field, false));
        mapping.paths[field] = member_text(options, dialect_mapping_option(field, true));
    }
    return mapping;
}

const char *dialect_mapping_find_invalid(const struct json *options, const char **ret_rule) {
    for (enum dialect_field field = 0; field <= DIALECT_MAPPED_COUNT; field++) {
        const char *name =
            field < DIALECT_MAPPED_COUNT ? dialect_mapping_option(field, true) : "unwrap";
        const struct span path = member_text(options, name);
        if (json_get(options, name) != NULL &&
            (!json_path_is_valid(path) || span_starts_with(path, "$."))) {
            *ret_rule = "must be a JSON path such as error.message";
            return name;
        }
    }
    static const char *const encodings[] = {"text", "base64", NULL};
    if (json_get(options, "unwrap-encoding") == NULL ||
        span_is_one_of(member_text(options, "unwrap-encoding"), encodings))
        return NULL;
    *ret_rule = "must be one of: text, base64";
    return "unwrap-encoding";
}

/* -- error queues ------------------------------------------------------------------------------ */

static bool is_text(const struct json *v, size_t bytes_max) {
    return json_is(v, JSON_STRING) && json_string(v).n > 0 && json_string(v).n <= bytes_max;
}

bool queue_table_is_valid(const struct json *table) {
    bool is_valid = json_is(table, JSON_OBJECT);
    for (size_t i = 0; is_valid && i < json_count(table); i++)
        is_valid = is_text(json_member_at(table, i), LIMIT_QUEUE_NAME);
    return is_valid;
}

static void check_queues(const struct json *table, struct field_errors *errors) {
    if (!queue_table_is_valid(table))
        field_error_add(errors, PREFIX, "queues", "wrong_type",
                        "must be an object whose values are names of queues");
}

void error_mapping_check(const struct json *value, struct field_errors *errors) {
    if (!json_is(value, JSON_OBJECT)) {
        field_error_add(errors, "", "error_mapping", "wrong_type", "must be an object");
        return;
    }
    for (size_t i = 0; i < json_count(value); i++) {
        const struct span name = json_name_at(value, i);
        if (span_equal_str(name, "queues"))
            check_queues(json_member_at(value, i), errors);
        else if (!dialect_mapping_has_option(name))
            field_error_add(errors, "", "error_mapping", "not_allowed", "has no option %.*s",
                            (int)span_cut_utf8(name, 64).n, (const char *)name.p);
        else if (!is_text(json_member_at(value, i), LIMIT_POLICY_TEXT))
            field_error_add(errors, PREFIX, (const char *)name.p, "wrong_type",
                            "must be a text that is not empty");
    }
    const char *rule = NULL;
    const char *invalid = errors->count == 0 ? dialect_mapping_find_invalid(value, &rule) : NULL;
    if (invalid != NULL)
        field_error_add(errors, PREFIX, invalid, "not_allowed", "%s", rule);
}

struct span queue_table_find(const struct json *table, const struct dialect_failure *f) {
    const struct span keys[] = {f->texts[DIALECT_CONSUMER], f->texts[DIALECT_HANDLER],
                                f->texts[DIALECT_TOPIC]};
    for (size_t k = 0; k < sizeof keys / sizeof *keys; k++)
        for (size_t i = 0; keys[k].n > 0 && i < json_count(table); i++)
            if (span_equal(json_name_at(table, i), keys[k]))
                return json_string(json_member_at(table, i));
    return (struct span){0};
}

void error_mapping_add_handler_path(const struct json *mapping, struct span headers,
                                    struct buf *out) {
    struct span header = member_text(mapping, dialect_mapping_option(DIALECT_CONSUMER, false));
    const struct span path = member_text(mapping, dialect_mapping_option(DIALECT_CONSUMER, true));
    for (size_t i = 0; header.n + path.n == 0 && i < dialect_count; i++) {
        const char *name = dialects[i].fields[DIALECT_HANDLER];
        if (name != NULL && text_contains(headers, name))
            header = span_str(name);
    }
    if (header.n + path.n == 0)
        return;
    buf_add_str(out, header.n > 0 ? "header." : "payload.");
    buf_add_span(out, header.n > 0 ? header : path);
}
