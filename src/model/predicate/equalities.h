/* The equalities that a predicate requires, by which an index can rule it out without evaluating it. Implemented in predicate.c. Pure
 * functions; any thread. */
#pragma once

#include "model/predicate/predicate.h"

#define EQUALITIES_MAX 4

/* A header, property or field of a message. */
struct predicate_operand {
    enum predicate_op op; /* PREDICATE_HEADER_TEXT, PREDICATE_PROPERTY or PREDICATE_FIELD */
    struct span name;     /* followed by NUL */
    enum message_field field;
};

struct equalities {
    size_t count;
    struct equality {
        struct predicate_operand operand;
        uint64_t value_hash;
    } items[EQUALITIES_MAX];
};

/* If an operand has another hash in a message, the predicate neither matches it nor fails. The names point into `p`. */
struct equalities predicate_equalities(const struct predicate *p, uint64_t seed);
uint64_t predicate_operand_hash(const struct predicate_operand *operand,
                                const struct predicate_input *input, uint64_t seed);
