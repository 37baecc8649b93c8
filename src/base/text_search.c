#include "base/text_search.h"

#include "base/byte_block.h"
#include "base/mem.h"
#include "base/number.h"

#include <stdlib.h>
#include <utf8proc.h>

enum { CASE_BIT = 0x20, FOLDED_CHARS_MAX = 8, UTF8_BYTES_MAX = 4 };

/* -- ASCII ----------------------------------------------------------------------------------- */

static uint8_t lower(uint8_t c) {
    return c >= 'A' && c <= 'Z' ? c | CASE_BIT : c;
}

static size_t common_prefix(const uint8_t *text, struct span needle) {
    size_t n = 0;
    while (n < needle.n && lower(text[n]) == lower(needle.p[n]))
        n++;
    return n;
}

/* Slower than the scan below, but linear for any input. */
static const uint8_t *find_in_copy(struct span text, struct span needle) {
    uint8_t *copy = mem_grow(NULL, text.n + needle.n);
    for (size_t i = 0; i < text.n; i++)
        copy[i] = lower(text.p[i]);
    for (size_t i = 0; i < needle.n; i++)
        copy[text.n + i] = lower(needle.p[i]);
    const uint8_t *found = memmem(copy, text.n, copy + text.n, needle.n);
    found = found != NULL ? text.p + (found - copy) : NULL;
    free(copy);
    return found;
}

/* The positions of a block where the first and the last byte of the needle may match. */
static inline byte_block candidates(const uint8_t *p, struct span needle) {
    const uint8_t first = needle.p[0] | CASE_BIT, last = needle.p[needle.n - 1] | CASE_BIT;
    return (byte_block)(((block_load(p) | CASE_BIT) == first) &
                        ((block_load(p + needle.n - 1) | CASE_BIT) == last));
}

/* The first such position from `at`, or `end`. */
static size_t next_candidate(const uint8_t *text, size_t at, size_t end, struct span needle) {
    const size_t block = BLOCK_BYTES;
    for (; end - at >= 4 * block; at += 4 * block) {
        const uint8_t *p = text + at;
        if (block_first(candidates(p, needle) | candidates(p + block, needle) |
                        candidates(p + 2 * block, needle) | candidates(p + 3 * block, needle)) <
            block)
            break;
    }
    for (; end - at >= block; at += block) {
        const size_t i = block_first(candidates(text + at, needle));
        if (i < block)
            return at + i;
    }
    if (end >= block && block_first(candidates(text + end - block, needle)) == block)
        return end;
    while (at < end && lower(text[at]) != lower(needle.p[0]))
        at++;
    return at;
}

const uint8_t *text_find(struct span text, struct span needle) {
    if (needle.n == 0 || text.n < needle.n)
        return NULL;
    const size_t end = text.n - needle.n + 1;
    size_t compared = 0;
    for (size_t at = 0; (at = next_candidate(text.p, at, end, needle)) < end; at++) {
        size_t n = common_prefix(text.p + at, needle);
        if (n == needle.n)
            return text.p + at;
        if ((compared += n) > 4 * text.n)
            return find_in_copy(span_of(text.p + at, text.n - at), needle);
    }
    return NULL;
}

/* -- Unicode --------------------------------------------------------------------------------- */

static size_t ascii_prefix(struct span text) {
    size_t n = 0;
    while (text.n - n >= BLOCK_BYTES &&
           block_first((byte_block)(block_load(text.p + n) >= 0x80)) == BLOCK_BYTES)
        n += BLOCK_BYTES;
    while (n < text.n && text.p[n] < 0x80)
        n++;
    return n;
}

static void add_char(int32_t c, struct buf *out) {
    out->n += (size_t)utf8proc_encode_char(c, buf_reserve(out, UTF8_BYTES_MAX));
}

/* Returns the number of bytes consumed. */
static size_t fold_char(struct span text, struct buf *out) {
    int32_t c, folded[FOLDED_CHARS_MAX];
    ssize_t bytes = utf8proc_iterate(text.p, (ssize_t)text.n, &c);
    ssize_t count = bytes < 0
                        ? -1
                        : utf8proc_decompose_char(c, folded, FOLDED_CHARS_MAX,
                                                  UTF8PROC_CASEFOLD | UTF8PROC_DECOMPOSE, NULL);
    if (count < 0 || count > FOLDED_CHARS_MAX) {
        buf_add_byte(out, text.p[0]);
        return 1;
    }
    for (ssize_t i = 0; i < count; i++)
        add_char(folded[i], out);
    return (size_t)bytes;
}

/* Leaves the case of ASCII letters to text_find. */
void text_fold(struct span text, struct buf *out) {
    for (size_t at = 0; at < text.n;) {
        size_t n = ascii_prefix(span_of(text.p + at, text.n - at));
        buf_add(out, text.p + at, n);
        at += n;
        if (at < text.n)
            at += fold_char(span_of(text.p + at, text.n - at), out);
    }
}

bool text_is_ascii(struct span text) {
    return ascii_prefix(text) == text.n;
}

bool text_contains(struct span text, struct span needle, struct buf *scratch) {
    /* A sharp s folds to ASCII letters. */
    if (!text_is_ascii(needle) ||
        (text_find(needle, span_str("ss")) != NULL && !text_is_ascii(text))) {
        buf_clear(scratch);
        text_fold(text, scratch);
        text = buf_span(scratch);
    }
    return text_find(text, needle) != NULL;
}

/* -- escapes --------------------------------------------------------------------------------- */

/* The code unit of "\uXXXX" at `at`, or -1. */
static int32_t code_unit(struct span text, size_t at) {
    if (text.n - at < 6 || text.p[at] != '\\' || text.p[at + 1] != 'u')
        return -1;
    return (int32_t)number_hex_at(text, at + 2, 4);
}

/* Decodes the escape at `at`, and returns its length; 0 if there is none. */
static size_t add_escape(struct span text, size_t at, struct buf *out) {
    static const char names[] = "\"\\/bfnrt", values[] = "\"\\/\b\f\n\r\t";
    const char *name = at + 1 < text.n ? memchr(names, text.p[at + 1], sizeof names - 1) : NULL;
    if (name != NULL) {
        buf_add_byte(out, (uint8_t)values[name - names]);
        return 2;
    }
    int32_t c = code_unit(text, at);
    if (c < 0)
        return 0;
    int32_t low = c >= 0xd800 && c <= 0xdbff ? code_unit(text, at + 6) : -1;
    if (low >= 0xdc00 && low <= 0xdfff) {
        add_char(0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00), out);
        return 12;
    }
    add_char(c >= 0xd800 && c <= 0xdfff ? 0xfffd : c, out);
    return 6;
}

bool text_unescape(struct span text, struct buf *out) {
    const uint8_t *slash = text.n > 0 ? memchr(text.p, '\\', text.n) : NULL;
    if (slash == NULL)
        return false;
    buf_clear(out);
    size_t at = 0;
    for (; slash != NULL; slash = memchr(text.p + at, '\\', text.n - at)) {
        buf_add(out, text.p + at, (size_t)(slash - text.p) - at);
        at = (size_t)(slash - text.p);
        size_t n = add_escape(text, at, out);
        if (n == 0)
            buf_add_byte(out, '\\');
        at += n > 0 ? n : 1;
    }
    buf_add(out, text.p + at, text.n - at);
    return out->n < text.n;
}
