/* Why a value does not conform to its schema. Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* The way from the root to a value, innermost step first. NULL is the root. */
struct location {
    const struct location *outer;
    struct span name; /* {NULL, 0} in an array */
    size_t index;
};

/* Payload values never appear in it, but the path contains member names. */
struct violation {
    char path[160]; /* as in "payload.items.0.sku" */
    char reason[160];
    unsigned depth; /* of the path */
};

/* Returns false. Long texts are cut. */
bool violation_set(struct violation *v, const struct location *at, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Reports that `value` has none of the `expected` types, such as "null or string". Returns false. */
bool violation_set_type(struct violation *v, const struct location *at, const struct json *value,
                        const char *expected);
