#include "base/encoding.h"

#include <string.h>

static bool begins(struct span s, const char *bytes, size_t n) {
    return s.n >= n && memcmp(s.p, bytes, n) == 0;
}

const char *encoding_is_wide(struct span s) {
    if (begins(s, "\xff\xfe\0\0", 4) || begins(s, "\0\0\xfe\xff", 4))
        return "UTF-32";
    if (begins(s, "\xff\xfe", 2) || begins(s, "\xfe\xff", 2))
        return "UTF-16";
    if (s.n < 4)
        return NULL;
    /* Two characters of ASCII, each beside its NUL. */
    bool is_little = s.p[0] != 0 && s.p[1] == 0 && s.p[2] != 0 && s.p[3] == 0;
    bool is_big = s.p[0] == 0 && s.p[1] != 0 && s.p[2] == 0 && s.p[3] != 0;
    return is_little || is_big ? "UTF-16" : NULL;
}

struct span encoding_skip_mark(struct span s) {
    return begins(s, "\xef\xbb\xbf", 3) ? span_of(s.p + 3, s.n - 3) : s;
}

static bool is_white(uint8_t c) {
    return c == ' ' || (c >= '\t' && c <= '\r');
}

struct span encoding_trim(struct span s) {
    while (s.n > 0 && is_white(s.p[s.n - 1]))
        s.n--;
    while (s.n > 0 && is_white(s.p[0]))
        s = span_of(s.p + 1, s.n - 1);
    return s;
}

size_t encoding_put_utf8(uint32_t c, uint8_t *out) {
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    size_t more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3; /* continuation bytes */
    for (size_t i = more; i > 0; i--, c >>= 6)
        out[i] = (uint8_t)(0x80 | (c & 0x3f));
    out[0] = (uint8_t)(leads[more] | c);
    return more + 1;
}

void encoding_add_utf8(uint32_t c, struct buf *out) {
    uint8_t bytes[4];
    size_t n = encoding_put_utf8(c, bytes);
    buf_add(out, bytes, n);
}

void encoding_narrow(struct span utf16, struct buf *out) {
    bool is_big = begins(utf16, "\xfe\xff", 2) || begins(utf16, "\0", 1);
    uint32_t high = 0; /* the first half of a pair */
    for (size_t i = 0; i + 1 < utf16.n; i += 2) {
        uint32_t unit = (uint32_t)utf16.p[i + !is_big] << 8 | utf16.p[i + is_big];
        bool is_low = unit >= 0xdc00 && unit < 0xe000, is_high = unit >= 0xd800 && unit < 0xdc00;
        if (high != 0)
            encoding_add_utf8(is_low ? 0x10000 + ((high & 0x3ff) << 10 | (unit & 0x3ff)) : 0xfffd,
                              out);
        else if (is_low)
            encoding_add_utf8(0xfffd, out);
        if (!is_low && !is_high && (i > 0 || unit != 0xfeff))
            encoding_add_utf8(unit, out);
        high = is_high ? unit : 0;
    }
    if (high != 0 || utf16.n % 2 != 0)
        encoding_add_utf8(0xfffd, out);
}

void encoding_repair(struct span text, struct buf *out) {
    for (size_t i = 0, n; i < text.n; i += n) {
        n = text.p[i] < 0xc0 ? 1 : text.p[i] < 0xe0 ? 2 : text.p[i] < 0xf0 ? 3 : 4;
        if (n <= text.n - i && span_is_utf8(span_of(text.p + i, n))) {
            buf_add(out, text.p + i, n);
        } else {
            encoding_add_utf8(0xfffd, out);
            n = 1;
        }
    }
}
