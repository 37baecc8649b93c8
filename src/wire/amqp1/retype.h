/* Gives a changed header the AMQP 1.0 type that it had. Pure functions; any thread. */
#pragma once

#include "wire/amqp1/values.h"

struct amqp1_retyping {
    enum amqp1_conversion conversion; /* that made the header from the original */
    struct span
        digits; /* the new value as a JSON number, which can be more exact than the header; or empty */
    struct buf *out;
};

/* Appends the changed header's value in the type of `original`. Unchanged items of a container keep their encoding.
 * Returns false and appends nothing if the value does not fit the type. */
bool amqp1_retype(const struct amqp1_retyping *r, const struct amqp1_value *original,
                  const struct table_item *changed) MUST_CHECK;
