/* Exact arithmetic on JSON numbers, which a double would round. Pure functions; any thread. */
#pragma once

#include "base/json.h"

#define DECIMAL_DIGITS_MAX 400

/* The value is digits * 10^exponent. There are no leading or trailing zeros, so zero has no digits. */
struct decimal {
    bool is_negative;
    int64_t exponent;
    size_t count;
    uint8_t digits[DECIMAL_DIGITS_MAX];
};

/* False if `v` is no number or has too many digits. */
bool decimal_read(const struct json *v, struct decimal *ret) MUST_CHECK;
int decimal_compare(const struct decimal *a, const struct decimal *b); /* <0, 0, >0 */

#define DECIMAL_DIVISOR_DIGITS_MAX 18
/* The divisor has between 1 and DECIMAL_DIVISOR_DIGITS_MAX digits. */
bool decimal_is_multiple(const struct decimal *d, const struct decimal *divisor);

/* Writes d * 10^scale as n bytes of big-endian two's complement. False if it is no integer or does not
 * fit. */
bool decimal_to_bytes(const struct decimal *d, size_t scale, uint8_t *bytes, size_t n) MUST_CHECK;
