/* Small charts of numbers over time, for terminals: a bar of one character each. Any thread. */
#pragma once

#include "base/json.h"

/* How many of `n` numbers each bar combines. Only the last bar can have fewer. */
size_t chart_numbers_per_bar(size_t n, size_t columns);

/* Appends a bar for each number of the array, the highest as high as a line; a number that is null, or nothing at
 * all, is a blank. With more numbers than `columns`, some together are one bar: their sum, or with `is_level` the
 * highest. */
void chart_add(const struct json *numbers, size_t columns, bool is_level, struct buf *out);
