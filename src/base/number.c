#include "base/number.h"

#include <inttypes.h>
#include <stdio.h>

bool number_parse(struct span text, uint64_t most, uint64_t *ret_value) {
    uint64_t value = 0;
    if (text.n == 0 || (text.n > 1 && text.p[0] == '0'))
        return false;
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9')
            return false;
        uint64_t digit = (uint64_t)(text.p[i] - '0');
        if (digit > most || value > (most - digit) / 10)
            return false;
        value = value * 10 + digit;
    }
    *ret_value = value;
    return true;
}

int64_t number_hex_at(struct span text, size_t at, size_t count) {
    int64_t number = 0;
    for (size_t i = at; i < at + count; i++) {
        int digit = i < text.n ? number_hex_digit(text.p[i]) : -1;
        if (digit < 0)
            return -1;
        number = number * 16 + digit;
    }
    return number;
}

void number_put_hex(uint64_t value, size_t digits, char *out) {
    for (; digits > 0; value >>= 4)
        out[--digits] = "0123456789abcdef"[value & 15];
}

struct span number_decimal(uint64_t value, char out[static NUMBER_DIGITS_MAX]) {
    size_t start = NUMBER_DIGITS_MAX;
    do {
        out[--start] = (char)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    return span_of(out + start, NUMBER_DIGITS_MAX - start);
}

struct number_text number_grouped(uint64_t value) {
    struct number_text result = {0};
    char digits[sizeof result.text], *out = result.text;
    int count = snprintf(digits, sizeof digits, "%" PRIu64, value);
    for (int i = 0; i < count; i++) {
        if (i > 0 && (count - i) % 3 == 0)
            *out++ = ',';
        *out++ = digits[i];
    }
    return result;
}
