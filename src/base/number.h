/* Whole numbers as text. Any thread. */
#pragma once

#include "base/bytes.h"

/* A whole number as written here: digits alone, no leading zero, from 0 to `most`. */
bool number_parse(struct span text, uint64_t most, uint64_t *ret_value);

/* The value of a hexadecimal digit in either case, or -1. */
static inline int number_hex_digit(uint8_t c) {
    int letter = c | 0x20;
    return c >= '0' && c <= '9' ? c - '0' : letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

/* The value of the `count` hexadecimal digits (at most 15) at offset `at`; -1 if any is missing or invalid. */
int64_t number_hex_at(struct span text, size_t at, size_t count);

/* Writes the last `digits` hexadecimal digits of a number, without a NUL. */
void number_put_hex(uint64_t value, size_t digits, char *out);

#define NUMBER_DIGITS_MAX 20

/* A number in decimal, at the end of `out`. Unlike snprintf, it is safe in a signal handler. */
struct span number_decimal(uint64_t value, char out[static NUMBER_DIGITS_MAX]);

/* For sentences: number_grouped(12000).text is "12,000", and is valid until the end of the full expression. */
struct number_text {
    char text[sizeof "18,446,744,073,709,551,615"];
};

struct number_text number_grouped(uint64_t value);
