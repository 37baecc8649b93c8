/* The bits are a sign, a biased exponent and the coefficient. If the two bits after the sign are both set, the exponent
 * follows them, and the coefficient has the implicit prefix 100. The exponents 110... and 111... then mean infinity and NaN. */
#include "wire/amqp1/decimal.h"

#include "base/ascii.h"

#include <stdio.h>

enum { WIDTH_MAX = 16, DIGITS_MAX = 34, PLAIN_DIGITS_MAX = 38, EXPONENT_LIMIT = 100000 };

struct layout {
    unsigned exponent_bits;
    int bias, digits;
};

static struct layout layout_of(size_t width) {
    return width == 4   ? (struct layout){8, 101, 7}
           : width == 8 ? (struct layout){10, 398, 16}
                        : (struct layout){14, 6176, DIGITS_MAX};
}

/* -- big-endian integers; bit 0 is the highest ----------------------------------------------- */

static void set_bit(uint8_t *n, unsigned bit) {
    n[bit / 8] |= (uint8_t)(0x80U >> bit % 8);
}

/* Clears the bits that it returns. */
static unsigned take_bits(uint8_t *n, unsigned first, unsigned count) {
    unsigned value = 0;
    for (unsigned bit = first; bit < first + count; bit++) {
        unsigned mask = 0x80U >> bit % 8;
        value = value << 1 | ((n[bit / 8] & mask) != 0);
        n[bit / 8] &= (uint8_t)~mask;
    }
    return value;
}

/* Divides by ten and returns the remainder. */
static char pop_digit(uint8_t *n, size_t width) {
    unsigned carry = 0;
    for (size_t i = 0; i < width; i++) {
        carry = carry << 8 | n[i];
        n[i] = (uint8_t)(carry / 10);
        carry %= 10;
    }
    return (char)('0' + carry);
}

static void push_digit(uint8_t *n, size_t width, unsigned digit) {
    for (size_t i = width; i-- > 0; digit >>= 8) {
        digit += n[i] * 10U;
        n[i] = (uint8_t)digit;
    }
}

/* -- formatting ------------------------------------------------------------------------------ */

static int format_finite(const char *sign, const char *digits, int exponent, char *text) {
    static const char zeros[] = "00000000000000000000000000000000000000";
    const size_t size = AMQP1_DECIMAL_TEXT_SIZE;
    int whole = (int)strlen(digits) + exponent;
    if (exponent >= 0 && digits[0] == '0')
        return snprintf(text, size, "0");
    if (whole > PLAIN_DIGITS_MAX || -exponent >= PLAIN_DIGITS_MAX)
        return snprintf(text, size, "%s%se%d", sign, digits, exponent);
    if (exponent >= 0)
        return snprintf(text, size, "%s%s%.*s", sign, digits, exponent, zeros);
    if (whole > 0)
        return snprintf(text, size, "%s%.*s.%s", sign, whole, digits, digits + whole);
    return snprintf(text, size, "%s0.%.*s%s", sign, -whole, zeros, digits);
}

struct span amqp1_decimal_format(struct span bytes, char text[static AMQP1_DECIMAL_TEXT_SIZE]) {
    static const uint8_t zero[WIDTH_MAX];
    const struct layout layout = layout_of(bytes.n);
    uint8_t n[WIDTH_MAX] = {0};
    memcpy(n, bytes.p, bytes.n);
    const char *sign = take_bits(n, 0, 1) ? "-" : "";
    if (n[0] >= 0x78) {
        bool is_nan = n[0] >= 0x7c;
        snprintf(text, AMQP1_DECIMAL_TEXT_SIZE, "%s%s", is_nan ? "" : sign,
                 is_nan ? "NaN" : "Infinity");
        return span_str(text);
    }
    bool has_prefix = n[0] >= 0x60;
    if (has_prefix)
        (void)take_bits(n, 1, 2);
    int exponent = (int)take_bits(n, has_prefix ? 3 : 1, layout.exponent_bits) - layout.bias;
    if (has_prefix)
        set_bit(n, layout.exponent_bits);
    char digits[DIGITS_MAX + 1] = {0}, *first = digits + DIGITS_MAX;
    bool has_more = true;
    for (int i = 0; i < layout.digits && has_more; i++) {
        *--first = pop_digit(n, bytes.n);
        has_more = memcmp(n, zero, bytes.n) != 0;
    }
    /* The standard reads a coefficient with too many digits as zero. */
    return span_of(text, (size_t)format_finite(sign, has_more ? "0" : first, exponent, text));
}

/* -- encoding -------------------------------------------------------------------------------- */

/* Reads the part of a number from its "e" on, which may be empty. */
static long exponent_of(struct span text) {
    long value = 0;
    for (size_t i = 0; i < text.n && value < EXPONENT_LIMIT; i++)
        if (is_digit(text.p[i]))
            value = value * 10 + (text.p[i] - '0');
    return text.n > 1 && text.p[1] == '-' ? -value : value;
}

bool amqp1_decimal_encode(struct span number, size_t width, struct buf *out) {
    const struct layout layout = layout_of(width);
    uint8_t n[WIDTH_MAX] = {0};
    long exponent = layout.bias;
    int digits = 0;
    bool is_negative = number.n > 0 && number.p[0] == '-', is_fraction = false;
    size_t at = is_negative;
    for (; at < number.n && (number.p[at] | 0x20) != 'e'; at++) {
        uint8_t c = number.p[at];
        if (c == '.') {
            is_fraction = true;
        } else if (!is_digit(c) || (digits == layout.digits && c != '0')) {
            return false;
        } else if (digits == layout.digits) {
            exponent += !is_fraction;
        } else {
            push_digit(n, width, (unsigned)(c - '0'));
            digits += digits > 0 || c != '0';
            exponent -= is_fraction;
        }
    }
    exponent += exponent_of(span_of(number.p + at, number.n - at));
    if (exponent < 0 || exponent >= 3L << (layout.exponent_bits - 2))
        return false;
    bool has_prefix = take_bits(n, layout.exponent_bits, 1);
    for (unsigned i = 0, first = has_prefix ? 3 : 1; i < layout.exponent_bits; i++)
        if (exponent >> (layout.exponent_bits - 1 - i) & 1)
            set_bit(n, first + i);
    n[0] |= (uint8_t)((is_negative ? 0x80 : 0) | (has_prefix ? 0x60 : 0));
    buf_add(out, n, width);
    return true;
}
