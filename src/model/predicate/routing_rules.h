/* The rules of a subscription: named filters, each with an optional action. They are an array in the arguments of its
 * binding, in the form that the HTTP API shows (docs/guides/topics.md). Pure functions; any thread. */
#pragma once

#include "model/predicate/sql.h"

#define BINDING_RULES_ARGUMENT "x-nixie-rules"
#define RULE_NAME_BYTES_MAX 255
#define ROUTING_RULES_MAX 500
#define ROUTING_RULES_BYTES_MAX (128 * 1024) /* of a binding's arguments, if they have rules */

/* With neither `sql` nor `is_correlation`, it matches everything. Parameters and properties are JSON objects as text, or
 * empty. Their values are strings, numbers, booleans, null, {"timestamp_ms": N} or {"duration_ms": N}. */
struct routing_rule {
    struct span name;
    struct span sql, parameters;
    bool is_correlation;
    struct span fields[FIELD_TEXT_COUNT]; /* by enum message_field; p is NULL for any value */
    struct span properties;
    struct span action, action_parameters;
};

/* Appends the rule as a JSON object. False if a text is not UTF-8. */
bool routing_rule_write(const struct routing_rule *rule, struct buf *out) MUST_CHECK;
/* Reads a valid rule. The spans point into `object` and the empty `storage`. */
void routing_rule_read(const struct json *object, struct buf *storage, struct routing_rule *ret);

struct compiled_rule {
    struct span name;
    char *memory; /* of the name */
    struct predicate *filter;
    struct sql_action *action; /* or NULL */
};

struct routing_rules {
    size_t count;
    struct compiled_rule items[];
};

struct rule_error {
    size_t index;       /* of the rule; SIZE_MAX for the array */
    const char *member; /* of the rule; empty if the error concerns all of it */
    struct predicate_error cause;
};

/* Returns NULL and sets *ret_error if the array is invalid. The caller frees the result. */
struct routing_rules *routing_rules_compile(const struct json *array, struct rule_error *ret_error);
void routing_rules_free(struct routing_rules *rules); /* accepts NULL */
