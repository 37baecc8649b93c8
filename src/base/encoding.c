#include "base/encoding.h"

#include <stdio.h>
#include <string.h>

struct span encoding_skip_mark(struct span s) {
    return span_starts_with(s, "\xef\xbb\xbf") ? span_of(s.p + 3, s.n - 3) : s;
}

static const char *text_error(struct span s) {
    return !span_is_utf8(s)                         ? "is not UTF-8; save the file as UTF-8"
           : s.n > 0 && memchr(s.p, 0, s.n) != NULL ? "contains a NUL byte; save the file as UTF-8"
                                                    : NULL;
}

struct file_text encoding_read(struct span bytes) {
    struct file_text file = {.text = encoding_skip_mark(bytes)};
    if (text_error(bytes) == NULL)
        return file;
    for (size_t at = 0, n; file.error == NULL; at += n + 1, file.line++) {
        const uint8_t *end = memchr(bytes.p + at, '\n', bytes.n - at);
        n = end != NULL ? (size_t)(end - bytes.p) - at : bytes.n - at;
        file.error = text_error(span_of(bytes.p + at, n));
    }
    return file;
}

struct encoding_problem encoding_describe(struct file_text file) {
    struct encoding_problem problem;
    snprintf(problem.words, sizeof problem.words, "line %zu %s", file.line, file.error);
    return problem;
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
