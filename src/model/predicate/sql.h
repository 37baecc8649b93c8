/* The SQL filters and actions of Azure Service Bus. Keywords and names ignore ASCII case.
 *
 *     filter     = or
 *     action     = {("SET" name "=" or | "REMOVE" name) [";"]}
 *     or         = and {"OR" and}
 *     and        = not {"AND" not}
 *     not        = "NOT" not | comparison
 *     comparison = sum [("=" | "<>" | "!=" | "<" | "<=" | ">" | ">=") sum | "IS" ["NOT"] "NULL"
 *                       | ["NOT"] "IN" "(" sum {"," sum} ")" | ["NOT"] "LIKE" sum ["ESCAPE" sum]]
 *     sum        = product {("+" | "-") product}
 *     product    = factor {("*" | "/" | "%") factor}
 *     factor     = ("+" | "-") factor | "(" or ")" | number | string | "TRUE" | "FALSE" | "NULL" | "@" word
 *                  | "newid()" | "EXISTS" "(" name ")" | name
 *     name       = ["user." | "sys."] (word | "[" text "]" | '"' text '"') | ("property" | "p") "(" or ")"
 *
 * Pure functions; any thread. */
#pragma once

#include "model/predicate/predicate.h"

#define SQL_CHARACTERS_MAX 1024
#define SQL_DEPTH_MAX 32 /* of parentheses, signs and NOT within one another */
#define SQL_REMOVE UINT32_MAX

struct sql_statement {
    int field;      /* enum message_field, or -1 for a header */
    uint32_t name;  /* the node with the header's name */
    uint32_t value; /* a node, or SQL_REMOVE */
};

struct sql_action {
    struct predicate *nodes;
    bool has_new_id; /* its result is random */
    size_t count;
    struct sql_statement *statements;
};

/* `parameters` is an object, or NULL. These return NULL and set *ret_error if the text is invalid. The caller frees the
 * result. */
struct predicate *sql_filter_parse(struct span text, const struct json *parameters,
                                   struct predicate_error *ret_error);
struct sql_action *sql_action_parse(struct span text, const struct json *parameters,
                                    struct predicate_error *ret_error);
void sql_action_free(struct sql_action *action); /* accepts NULL */

/* Reads a value in the form of a parameter (model/predicate/routing_rules.h). */
bool sql_value_read(const struct json *v, struct value *ret) MUST_CHECK;

/* Applies the statements in order, and then sets the header RuleName. The changed message points into its former memory and
 * into `ev`, which starts zeroed. After an error, ev->error is set and the message is meaningless. */
void sql_action_run(const struct sql_action *action, struct span rule_name,
                    struct message_fields *message, struct evaluation *ev);
