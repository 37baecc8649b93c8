/* The operators of predicates, on values. Internal to this folder. Pure functions; any thread. */
#pragma once

#include "model/predicate/predicate.h"

#define BYTES_PER_STEP 16 /* of a comparison or a search for a header */

static inline struct value value_unknown(void) {
    return (struct value){.type = VALUE_NULL};
}

static inline struct value value_boolean(bool b) {
    return (struct value){.type = VALUE_BOOLEAN, .integer = b};
}

static inline struct value value_string(struct span s) {
    return (struct value){.type = VALUE_STRING, .bytes = s};
}

static inline bool value_is_integer(struct value v) {
    return v.type == VALUE_INT32 || v.type == VALUE_INT64;
}

static inline bool value_is_number(struct value v) {
    return v.type >= VALUE_INT32 && v.type <= VALUE_DECIMAL;
}

double value_real(struct value number);

/* Records the first error, and returns unknown. */
struct value evaluation_fail(struct evaluation *ev, const char *error);
/* False, and the evaluation fails, once it exceeds PREDICATE_STEPS_MAX. */
bool evaluation_spend(struct evaluation *ev, size_t steps);
/* Takes over the buffer's memory until the evaluation is released. */
struct span evaluation_keep(struct evaluation *ev, struct buf *text);

/* Values of different kinds compare as unknown. */
struct value operator_compare(struct evaluation *ev, enum predicate_op op, struct value a,
                              struct value b);
struct value operator_calculate(struct evaluation *ev, enum predicate_op op, struct value a,
                                struct value b);
/* An empty `escape` is none. */
struct value operator_like(struct evaluation *ev, struct value text, struct value pattern,
                           struct value escape);
