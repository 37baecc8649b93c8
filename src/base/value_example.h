/* A valid value to show when a typed one is refused. If the intent of the text is plain, as in "2 days", the example says the same in
 * the accepted spelling; otherwise it is a typical value. Either is moved into the range from `min` to `max`. The loose spellings that
 * are read here are never accepted as values. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* Each has the unit of `min`, `max` and `number`, and the spelling of `text`. */
enum value_kind {
    VALUE_SECONDS,         /* whole seconds: 1h30m */
    VALUE_FRACTIONAL_TIME, /* seconds, to the millisecond: 1s500ms */
    VALUE_SHARE,           /* from 0 to 1: 5% */
    VALUE_BYTES,           /* 64M */
    VALUE_PER_SECOND,      /* 100 */
    VALUE_PER_HOUR,        /* 100 */
};

struct value_example {
    char text[48];
    double number;   /* the same value, for places that take only numbers */
    bool is_typical; /* the intent was not plain */
};

struct value_example value_example(enum value_kind kind, struct span typed, double min, double max);
