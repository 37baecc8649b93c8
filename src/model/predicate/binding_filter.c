#include "model/predicate/binding_filter.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/limits.h"
#include "model/predicate/attribute_filter.h"

bool binding_filter_compile(struct span arguments, struct predicate **ret,
                            struct predicate_error *ret_error) {
    struct json *object = json_parse_stored(arguments);
    const struct json *filter = json_get(object, BINDING_FILTER_ARGUMENT);
    struct predicate *p = NULL;
    if (json_is(filter, JSON_STRING))
        p = attribute_filter_parse(json_string(filter), ret_error);
    else if (filter != NULL)
        *ret_error = (struct predicate_error){.text = "the filter must be a string"};
    bool is_valid = filter == NULL || p != NULL;
    json_free(object);
    if (is_valid)
        *ret = p;
    return is_valid;
}

/* Saves parsing the arguments of most bindings. */
static bool may_have_rules(struct span arguments) {
    return arguments.n > 0 && memmem(arguments.p, arguments.n, BINDING_RULES_ARGUMENT,
                                     strlen(BINDING_RULES_ARGUMENT)) != NULL;
}

bool binding_rules_compile(struct span arguments, struct routing_rules **ret,
                           struct rule_error *ret_error) {
    struct json *object = may_have_rules(arguments) ? json_parse_stored(arguments) : NULL;
    const struct json *array = json_get(object, BINDING_RULES_ARGUMENT);
    struct routing_rules *rules = array != NULL ? routing_rules_compile(array, ret_error) : NULL;
    bool is_valid = array == NULL || rules != NULL;
    json_free(object);
    if (is_valid)
        *ret = rules;
    return is_valid;
}

bool binding_rules_text(struct span arguments, struct buf *out) {
    struct json *object = may_have_rules(arguments) ? json_parse_stored(arguments) : NULL;
    const struct json *array = json_get(object, BINDING_RULES_ARGUMENT);
    bool has_rules = json_is(array, JSON_ARRAY);
    if (has_rules)
        json_dump_exact(array, out);
    json_free(object);
    return has_rules;
}

bool binding_is_filtered(struct span arguments) {
    struct json *object = json_parse_stored(arguments);
    bool is_filtered = json_get(object, BINDING_FILTER_ARGUMENT) != NULL ||
                       json_get(object, BINDING_RULES_ARGUMENT) != NULL;
    json_free(object);
    return is_filtered;
}

size_t binding_arguments_max(struct span arguments) {
    return may_have_rules(arguments) ? ROUTING_RULES_BYTES_MAX : LIMIT_ARGUMENTS;
}

bool binding_filter_is_valid(struct span arguments, struct predicate_error *ret_error) {
    struct predicate *p = NULL;
    struct routing_rules *rules = NULL;
    struct rule_error error = {.cause.text = "a filter cannot be combined with rules"};
    bool is_valid = binding_filter_compile(arguments, &p, ret_error);
    if (is_valid &&
        (!binding_rules_compile(arguments, &rules, &error) || (p != NULL && rules != NULL))) {
        *ret_error = error.cause;
        is_valid = false;
    }
    routing_rules_free(rules);
    predicate_free(p);
    return is_valid;
}

void binding_filter_add(struct buf *arguments, struct span filter) {
    if (filter.n == 0)
        return;
    json_reopen(arguments);
    json_add_string(span_str(BINDING_FILTER_ARGUMENT), filter, arguments);
    buf_add_byte(arguments, '}');
}

static void add_member(struct span name, const struct json *value, bool is_first, struct buf *out) {
    if (!is_first)
        buf_add_byte(out, ',');
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, name);
    buf_add_byte(out, ':');
    json_dump_exact(value, out);
}

void binding_filter_split(struct span arguments, struct buf *filter, struct buf *others) {
    struct json *object = json_parse_stored(arguments);
    const struct json *text = json_get(object, BINDING_FILTER_ARGUMENT);
    if (json_is(text, JSON_STRING))
        buf_add_span(filter, json_string(text));
    if (others != NULL) {
        buf_add_byte(others, '{');
        for (size_t i = 0, written = 0; i < json_count(object); i++)
            if (json_member_at(object, i) != text &&
                !span_equal_str(json_name_at(object, i), BINDING_RULES_ARGUMENT))
                add_member(json_name_at(object, i), json_member_at(object, i), written++ == 0,
                           others);
        buf_add_byte(others, '}');
    }
    json_free(object);
}
