#include "model/schema/decimal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define EXPONENT_MAX (INT64_C(1) << 60)

bool decimal_read(const struct json *v, struct decimal *ret) {
    char integer[24];
    const char *p = integer;
    if (json_is(v, JSON_INTEGER))
        snprintf(integer, sizeof integer, "%" PRId64, json_integer(v));
    else if (json_is(v, JSON_REAL))
        p = (const char *)json_real_text(v).p;
    else
        return false;
    bool is_negative = *p == '-', is_fraction = false;
    size_t count = 0, zeros = 0; /* zeros are stored once another digit follows them */
    int64_t exponent = 0;
    for (p += is_negative; *p != '\0' && *p != 'e' && *p != 'E'; p++) {
        exponent -= is_fraction;
        if (*p == '.') {
            is_fraction = true;
        } else if (*p == '0') {
            zeros += count > 0;
        } else {
            if (count + zeros >= DECIMAL_DIGITS_MAX)
                return false;
            for (; zeros > 0; zeros--)
                ret->digits[count++] = 0;
            ret->digits[count++] = (uint8_t)(*p - '0');
        }
    }
    int64_t written = *p != '\0' ? strtoll(p + 1, NULL, 10) : 0;
    if (written > EXPONENT_MAX || written < -EXPONENT_MAX)
        return false;
    ret->count = count;
    ret->is_negative = is_negative && count > 0;
    ret->exponent = count > 0 ? exponent + (int64_t)zeros + written : 0;
    return true;
}

static int sign_of(const struct decimal *d) {
    return d->is_negative ? -1 : d->count > 0;
}

int decimal_compare(const struct decimal *a, const struct decimal *b) {
    if (sign_of(a) != sign_of(b))
        return sign_of(a) - sign_of(b);
    int64_t order = (int64_t)a->count + a->exponent - (int64_t)b->count - b->exponent;
    if (order == 0)
        order = span_compare(span_of(a->digits, a->count), span_of(b->digits, b->count));
    return sign_of(a) * ((order > 0) - (order < 0));
}

bool decimal_is_multiple(const struct decimal *d, const struct decimal *divisor) {
    uint64_t modulus = divisor->digits[0], rest = 0;
    for (size_t i = 1; i < divisor->count; i++)
        modulus = modulus * 10 + divisor->digits[i];
    for (size_t i = 0; i < d->count; i++)
        rest = (rest * 10 + d->digits[i]) % modulus;
    /* The modulus has fewer than 64 factors of 2 or 5, so further zeros change nothing. */
    for (int64_t i = 0; i < d->exponent - divisor->exponent && i < 64; i++)
        rest = rest * 10 % modulus;
    return d->count == 0 || (d->exponent >= divisor->exponent && rest == 0);
}

bool decimal_to_bytes(const struct decimal *d, size_t scale, uint8_t *bytes, size_t n) {
    int64_t zeros = d->exponent + (int64_t)scale;
    if (zeros < 0 || n == 0)
        return false;
    memset(bytes, 0, n);
    for (size_t digit = 0; digit < d->count + (size_t)zeros; digit++) {
        unsigned carry = digit < d->count ? d->digits[digit] : 0;
        for (size_t i = n; i-- > 0; carry >>= 8) {
            carry += bytes[i] * 10U;
            bytes[i] = (uint8_t)carry;
        }
        if (carry > 0)
            return false;
    }
    unsigned carry = 1;
    for (size_t i = n; d->is_negative && i-- > 0; carry >>= 8) {
        carry += 0xffU - bytes[i];
        bytes[i] = (uint8_t)carry;
    }
    return (bytes[0] >= 0x80) == d->is_negative;
}
