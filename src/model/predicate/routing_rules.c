#include "model/predicate/routing_rules.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/mem.h"
#include "model/predicate/operators.h"

#include <stdlib.h>

#define CORRELATION_PROPERTIES_MAX 64

static const char *const field_names[FIELD_TEXT_COUNT] = {
    "correlation_id", "message_id",          "to",          "reply_to", "label",
    "session_id",     "reply_to_session_id", "content_type"};

/* -- the JSON form ----------------------------------------------------------------------------- */

static bool add_text(const char *name, struct span text, bool is_set, struct buf *out) {
    if (is_set && !span_is_utf8(text))
        return false;
    if (is_set)
        json_add_string(span_str(name), text, out);
    return true;
}

static void add_object(const char *name, struct span object, struct buf *out) {
    if (object.n == 0 || span_equal_str(object, "{}"))
        return;
    json_add_name(span_str(name), out);
    buf_add_span(out, object);
}

bool routing_rule_write(const struct routing_rule *rule, struct buf *out) {
    buf_add_byte(out, '{');
    bool is_valid =
        add_text("name", rule->name, true, out) && add_text("sql", rule->sql, rule->sql.n > 0, out);
    add_object("parameters", rule->parameters, out);
    if (rule->is_correlation) {
        json_add_name(span_str("correlation"), out);
        buf_add_byte(out, '{');
        for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
            is_valid &= add_text(field_names[i], rule->fields[i], rule->fields[i].p != NULL, out);
        add_object("properties", rule->properties, out);
        buf_add_byte(out, '}');
    }
    is_valid &= add_text("action", rule->action, rule->action.n > 0, out);
    add_object("action_parameters", rule->action_parameters, out);
    buf_add_byte(out, '}');
    return is_valid;
}

void routing_rule_read(const struct json *object, struct buf *storage, struct routing_rule *ret) {
    const struct json *correlation = json_get(object, "correlation");
    *ret = (struct routing_rule){.name = member_text(object, "name"),
                                 .sql = member_text(object, "sql"),
                                 .is_correlation = correlation != NULL,
                                 .action = member_text(object, "action")};
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        ret->fields[i] = member_text(correlation, field_names[i]);
    const struct json *objects[] = {json_get(object, "parameters"),
                                    json_get(correlation, "properties"),
                                    json_get(object, "action_parameters")};
    struct span *spans[] = {&ret->parameters, &ret->properties, &ret->action_parameters};
    for (size_t i = 0; i < 3; i++) {
        size_t start = storage->n;
        if (objects[i] != NULL)
            json_dump_exact(objects[i], storage);
        spans[i]->n = storage->n - start;
    }
    for (size_t i = 0, at = 0; i < 3 && storage->n > 0; at += spans[i++]->n)
        spans[i]->p = storage->p + at;
}

/* -- validation -------------------------------------------------------------------------------- */

static bool refuse(struct rule_error *error, const char *member, const char *text) {
    error->member = member;
    error->cause = (struct predicate_error){.text = text};
    return false;
}

static bool check_values(const struct json *object, const char *member, struct rule_error *error) {
    struct value v;
    if (object != NULL && !json_is(object, JSON_OBJECT))
        return refuse(error, member, "must be an object");
    for (size_t i = 0; i < json_count(object); i++)
        if (!sql_value_read(json_member_at(object, i), &v))
            return refuse(
                error, member,
                "values must be strings, numbers, booleans, null, timestamps or durations");
    return true;
}

static bool check_correlation(const struct json *correlation, struct rule_error *error) {
    const struct json *properties = json_get(correlation, "properties");
    size_t known = properties != NULL;
    for (size_t i = 0; i < FIELD_TEXT_COUNT; i++)
        known += json_is(json_get(correlation, field_names[i]), JSON_STRING);
    if (!json_is(correlation, JSON_OBJECT) || known != json_count(correlation))
        return refuse(
            error, "correlation",
            "must be an object with properties and the strings correlation_id, message_id, to, "
            "reply_to, label, session_id, reply_to_session_id or content_type");
    if (json_count(properties) > CORRELATION_PROPERTIES_MAX)
        return refuse(error, "correlation.properties", "must have at most 64 members");
    return check_values(properties, "correlation.properties", error);
}

static bool check_rule(const struct json *rule, struct rule_error *error) {
    static const char *const members[] = {
        "name", "sql", "action", "parameters", "action_parameters", "correlation"};
    enum { TEXTS = 3 };
    size_t known = 0;
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const struct json *v = json_get(rule, members[i]);
        known += v != NULL;
        if (v != NULL && i < TEXTS && !json_is(v, JSON_STRING))
            return refuse(error, members[i], "must be a string");
    }
    if (!json_is(rule, JSON_OBJECT) || known != json_count(rule))
        return refuse(
            error, "",
            "must be an object with name, sql, parameters, correlation, action or action_parameters");
    struct span name = member_text(rule, "name");
    if (name.n == 0 || name.n > RULE_NAME_BYTES_MAX || memchr(name.p, 0, name.n) != NULL)
        return refuse(error, "name", "must have 1 to 255 bytes, without NUL");
    const struct json *correlation = json_get(rule, "correlation");
    if (correlation != NULL && json_get(rule, "sql") != NULL)
        return refuse(error, "correlation", "cannot be combined with sql");
    return check_values(json_get(rule, "parameters"), "parameters", error) &&
           check_values(json_get(rule, "action_parameters"), "action_parameters", error) &&
           (correlation == NULL || check_correlation(correlation, error));
}

/* -- compilation ------------------------------------------------------------------------------- */

static uint32_t add_condition(struct predicate *p, uint32_t others, enum predicate_op lookup,
                              struct value key, struct value wanted) {
    uint32_t found = predicate_add_unary(p, lookup, predicate_add_constant(p, key));
    uint32_t test =
        wanted.type == VALUE_NULL
            ? predicate_add_unary(p, PREDICATE_IS_NULL, found)
            : predicate_add_binary(p, PREDICATE_EQUAL, found, predicate_add_constant(p, wanted));
    return predicate_add_binary(p, PREDICATE_AND, others, test);
}

/* NULL has no conditions. */
static struct predicate *compile_correlation(const struct json *correlation) {
    struct predicate *p = predicate_new();
    uint32_t all = predicate_add_constant(p, value_boolean(true));
    for (int i = 0; i < FIELD_TEXT_COUNT; i++)
        if (json_get(correlation, field_names[i]) != NULL)
            all = add_condition(p, all, PREDICATE_FIELD,
                                (struct value){.type = VALUE_INT64, .integer = i},
                                value_string(member_text(correlation, field_names[i])));
    const struct json *properties = json_get(correlation, "properties");
    struct value wanted;
    for (size_t i = 0; i < json_count(properties); i++)
        if (sql_value_read(json_member_at(properties, i), &wanted))
            all = add_condition(p, all, PREDICATE_PROPERTY,
                                value_string(json_name_at(properties, i)), wanted);
    return p;
}

static bool compile_rule(const struct json *rule, struct routing_rules *rules,
                         struct rule_error *error) {
    if (!check_rule(rule, error))
        return false;
    struct span name = member_text(rule, "name");
    for (size_t i = 0; i < rules->count; i++)
        if (names_match(rules->items[i].name, name))
            return refuse(error, "name", "is the name of another rule");
    struct compiled_rule *c = &rules->items[rules->count++];
    c->name = name;
    c->memory = spans_keep(&c->name, 1);
    error->member = "sql";
    c->filter = json_get(rule, "sql") != NULL
                    ? sql_filter_parse(member_text(rule, "sql"), json_get(rule, "parameters"),
                                       &error->cause)
                    : compile_correlation(json_get(rule, "correlation"));
    if (c->filter == NULL || json_get(rule, "action") == NULL)
        return c->filter != NULL;
    error->member = "action";
    c->action = sql_action_parse(member_text(rule, "action"), json_get(rule, "action_parameters"),
                                 &error->cause);
    return c->action != NULL;
}

struct routing_rules *routing_rules_compile(const struct json *array,
                                            struct rule_error *ret_error) {
    struct rule_error error = {.index = SIZE_MAX};
    if (!json_is(array, JSON_ARRAY) || json_count(array) > ROUTING_RULES_MAX) {
        (void)refuse(&error, "", "must be an array of at most 500 rules");
        *ret_error = error;
        return NULL;
    }
    struct routing_rules *rules =
        mem_alloc(sizeof *rules + json_count(array) * sizeof rules->items[0]);
    for (error.index = 0; error.index < json_count(array); error.index++) {
        if (!compile_rule(json_at(array, error.index), rules, &error)) {
            *ret_error = error;
            routing_rules_free(rules);
            return NULL;
        }
    }
    return rules;
}

void routing_rules_free(struct routing_rules *rules) {
    for (size_t i = 0; rules != NULL && i < rules->count; i++) {
        free(rules->items[i].memory);
        predicate_free(rules->items[i].filter);
        sql_action_free(rules->items[i].action);
    }
    free(rules);
}
