/* Predicates on a message: the compiled form of a subscription's filter, whatever its syntax.
 *
 * A predicate is a tree of operations on typed values, with SQL's three-valued logic: VALUE_NULL is
 * "unknown", and only a true result matches. A parser builds the tree from the leaves up, and bounds its
 * depth by limiting the length of the text. Pure functions; any thread. */
#pragma once

#include "base/json.h"

enum predicate_op {
    /* Leaves, which have a text: */
    PREDICATE_STRING,
    PREDICATE_HEADER_EXISTS,
    PREDICATE_HEADER_TEXT, /* a string header, or the JSON text of another; unknown if missing */
    /* With one operand: */
    PREDICATE_NOT,
    PREDICATE_IS_TRUE, /* false for unknown */
    /* With two: */
    PREDICATE_AND,
    PREDICATE_OR,
    PREDICATE_EQUAL,
    PREDICATE_HAS_PREFIX,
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
uint32_t predicate_add_unary(struct predicate *p, enum predicate_op op, uint32_t operand);
uint32_t predicate_add_binary(struct predicate *p, enum predicate_op op, uint32_t left,
                              uint32_t right);

struct predicate_input {
    const struct json *headers; /* an object, or NULL */
    const struct envelope
        *deaths; /* adds the headers x-first-death-* and x-last-death-*; or NULL */
};

bool predicate_matches(const struct predicate *p, const struct predicate_input *input);
