/* Predicates on a message: the compiled form of a subscription's filter, whatever its syntax.
 *
 * A predicate is a tree of operations on typed values, with SQL's three-valued logic: VALUE_NULL is
 * "unknown", and only a true result matches. A parser builds the tree from the leaves up, and bounds its
 * depth by limiting the length of the text. Pure functions; any thread. */
#pragma once

#include "base/json.h"
#include "model/predicate/message_fields.h"

#define PREDICATE_STEPS_MAX                                                                        \
    1000000 /* of one evaluation; a step is a node, or about one character */

enum predicate_op {
    /* Leaves, which have a text: */
    PREDICATE_STRING,
    PREDICATE_HEADER_EXISTS,
    PREDICATE_HEADER_TEXT, /* a string, bytes in base64, or else JSON text; unknown if missing */
    PREDICATE_CONSTANT,    /* see predicate_add_constant */
    PREDICATE_NEW_ID,      /* a UUID as a string */
    /* With one operand: */
    PREDICATE_NOT,
    PREDICATE_IS_NULL,
    PREDICATE_PROPERTY,     /* the typed header that the operand names, ignoring case */
    PREDICATE_HAS_PROPERTY, /* also true if its value is null */
    PREDICATE_FIELD,        /* the operand is an enum message_field */
    PREDICATE_IS_TRUE,      /* false for unknown */
    /* With two: */
    PREDICATE_AND,
    PREDICATE_OR,
    PREDICATE_EQUAL,
    PREDICATE_HAS_PREFIX,
    PREDICATE_LESS,
    PREDICATE_LESS_OR_EQUAL,
    PREDICATE_ADD,
    PREDICATE_SUBTRACT,
    PREDICATE_MULTIPLY,
    PREDICATE_DIVIDE,
    PREDICATE_REMAINDER,
    PREDICATE_PAIR, /* only as described below */
    PREDICATE_LIKE, /* the right operand is a pair: the pattern and the escape character */
    PREDICATE_IN,   /* the right operand is an item, or a pair of such an operand and an item */
};

struct envelope;
struct predicate;

struct predicate_error {
    size_t at;        /* offset in the text, in bytes */
    const char *text; /* static */
};

struct predicate *predicate_new(void);
void predicate_free(struct predicate *p); /* accepts NULL */

/* Each adds a node and returns its index. The last node is the root. A leaf's text is copied; a header's
 * name must not contain NUL. */
uint32_t predicate_add_leaf(struct predicate *p, enum predicate_op op, struct span text);
uint32_t predicate_add_constant(struct predicate *p, struct value v);
uint32_t predicate_add_unary(struct predicate *p, enum predicate_op op, uint32_t operand);
uint32_t predicate_add_binary(struct predicate *p, enum predicate_op op, uint32_t left,
                              uint32_t right);

struct predicate_input {
    const struct json *headers; /* an object, or NULL */
    /* Adds the headers x-first-death-* and x-last-death-*; or NULL. */
    const struct envelope *deaths;
    struct span
        attributes; /* of a dead letter: a header list of strings, which overrides headers */
    const struct message_fields *message; /* for properties, fields and new ids */
};

/* Starts zeroed, except for the input. */
struct evaluation {
    const struct predicate_input *input;
    const char *error; /* the first run-time error, static; or NULL */
    size_t steps;
    unsigned new_ids;
    struct buf texts; /* pointers to the memory of computed strings */
};
void evaluation_release(struct evaluation *ev);

/* The value of a node. It is valid until the evaluation is released, and meaningless after an error. */
struct value predicate_evaluate(const struct predicate *p, uint32_t node, struct evaluation *ev);
/* False after a run-time error, which *ret_error then describes. Otherwise that is NULL. Adds its cost to *steps. */
bool predicate_test(const struct predicate *p, const struct predicate_input *input, uint64_t *steps,
                    const char **ret_error);
bool predicate_matches(const struct predicate *p, const struct predicate_input *input);
