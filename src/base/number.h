/* Whole numbers as text. Any thread. */
#pragma once

#include "base/bytes.h"

/* A whole number as written here: digits alone, no leading zero, from 0 to `most`. */
bool number_parse(struct span text, uint64_t most, uint64_t *ret_value);

/* Writes the last `digits` hexadecimal digits of a number, without a NUL. */
void number_put_hex(uint64_t value, size_t digits, char *out);

/* For sentences: number_grouped(12000).text is "12,000", and is valid until the end of the full expression. */
struct number_text {
    char text[sizeof "18,446,744,073,709,551,615"];
};

struct number_text number_grouped(uint64_t value);
