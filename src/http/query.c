#include "http/query.h"

#include "base/number.h"

#include <string.h>

bool percent_decode(struct span text, bool plus_is_blank, struct buf *out) {
    uint8_t *to = buf_reserve(out, text.n);
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c == '%') {
            int high = text.n - i > 2 ? number_hex_digit(text.p[i + 1]) : -1;
            int low = high >= 0 ? number_hex_digit(text.p[i + 2]) : -1;
            if (low < 0)
                return false;
            c = (uint8_t)(high * 16 + low);
            i += 2;
        } else if (c == '+' && plus_is_blank) {
            c = ' ';
        }
        if (c == '\0')
            return false;
        *to++ = c;
        out->n++;
    }
    return true;
}

bool query_next(struct span *rest, struct span *ret_name, struct span *ret_value) {
    if (rest->n == 0)
        return false;
    const uint8_t *end = memchr(rest->p, '&', rest->n);
    size_t n = end == NULL ? rest->n : (size_t)(end - rest->p);
    const uint8_t *mark = n > 0 ? memchr(rest->p, '=', n) : NULL;
    size_t name_n = mark == NULL ? n : (size_t)(mark - rest->p);
    *ret_name = span_of(rest->p, name_n);
    *ret_value = mark == NULL ? span_of(rest->p + n, 0) : span_of(mark + 1, n - name_n - 1);
    size_t taken = end == NULL ? n : n + 1;
    *rest = span_of(rest->p + taken, rest->n - taken);
    return true;
}
