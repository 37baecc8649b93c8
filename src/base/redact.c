#include "base/redact.h"

#include "base/encoding.h"
#include "base/mem.h"
#include "base/number.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    LAYERS_MAX = 3,
    INDENT_MAX = 200,
    LONG_PREFIX_BYTES = 16, /* counts as a cut value without any sign of the cut */
    RUN_BYTES_MIN = 12, /* a shorter run of base64 is decoded only if a whole value fits in it */
    STEPS_PER_TEXT_BYTE = 256, /* ordinary texts take under 20 */
    STEPS_PER_VALUE_BYTE = 8,
};

struct secret {
    size_t offset, bytes;
    uint32_t next; /* in its bucket: an index plus one, or 0 */
};

/* In UTF-8, the two cases of a Latin-1 letter differ in the same bit as in ASCII, in their last byte. */
static uint8_t fold(uint8_t c) {
    return (c >= 'A' && c <= 'Z') || (c >= 0x80 && c < 0xa0) ? c | 0x20 : c;
}

static bool is_alphanumeric(uint8_t c) {
    return (fold(c) >= 'a' && fold(c) <= 'z') || (c >= '0' && c <= '9');
}

/* -- the set ----------------------------------------------------------------------------------- */

static struct secret *secrets_of(const struct redactor *r) {
    return (struct secret *)(void *)r->values.p;
}

void redactor_add(struct redactor *r, struct span value) {
    if (value.n < REDACT_BYTES_MIN)
        return;
    const struct secret secret = {.offset = r->bytes.n, .bytes = value.n};
    r->bytes.max = r->values.max = SIZE_MAX;
    buf_add(&r->values, &secret, sizeof secret);
    buf_add_span(&r->bytes, value);
    free(r->buckets);
    r->buckets = NULL;
}

void redactor_release(struct redactor *r) {
    buf_release(&r->bytes);
    buf_release(&r->values);
    free(r->buckets);
    *r = (struct redactor){0};
}

bool redactor_has_part(const struct redactor *r, struct span text) {
    for (size_t start = 0; text.n > 0 && start + text.n <= r->bytes.n; start++) {
        size_t n = 0;
        while (n < text.n && fold(r->bytes.p[start + n]) == fold(text.p[n]))
            n++;
        if (n == text.n)
            return true;
    }
    return false;
}

static uint32_t *bucket_of(const struct redactor *r, const uint8_t *prefix, size_t bytes) {
    uint64_t key = 0;
    for (size_t i = 0; i < bytes; i++)
        key = key << 8 | fold(prefix[i]);
    return &r->buckets[((key * UINT64_C(0x9e3779b97f4a7c15)) >> 32) & (r->bucket_count - 1)];
}

static inline unsigned beginning_of(const uint8_t *p) {
    uint32_t bytes;
    static_assert(REDACT_BYTES_MIN == sizeof bytes, "every value has them");
    memcpy(&bytes, p, sizeof bytes);
    return ((bytes | 0x20202020) * 0x9e3779b1) >> 21; /* ignores case; 11 bits */
}

static void build_index(struct redactor *r) {
    struct secret *secrets = secrets_of(r);
    const size_t count = r->values.n / sizeof *secrets;
    for (r->bucket_count = 256; r->bucket_count < 4 * count;)
        r->bucket_count *= 2;
    r->buckets = mem_alloc(r->bucket_count * sizeof *r->buckets);
    r->shortest_bytes = SIZE_MAX;
    for (size_t i = 0; i < count; i++) {
        struct secret *s = &secrets[i];
        const uint8_t *p = r->bytes.p + s->offset;
        r->beginnings[beginning_of(p) / 64] |= UINT64_C(1) << beginning_of(p) % 64;
        r->shortest_bytes = MIN(r->shortest_bytes, s->bytes);
        uint32_t *bucket = bucket_of(r, p, MIN(s->bytes, REDACT_PREFIX_BYTES));
        const struct secret *head = *bucket ? &secrets[*bucket - 1] : NULL;
        if (head && head->bytes == s->bytes && memcmp(r->bytes.p + head->offset, p, s->bytes) == 0)
            continue;
        s->next = *bucket;
        *bucket = (uint32_t)i + 1;
    }
}

/* -- literal quotations ------------------------------------------------------------------------ */

struct search {
    const struct redactor *set;
    bool finds_cut_values;
    int64_t steps_left;
};

static bool is_ellipsis_at(struct span text, size_t at) {
    return text.n - at >= 3 &&
           (memcmp(text.p + at, "...", 3) == 0 || memcmp(text.p + at, "\xe2\x80\xa6", 3) == 0);
}

/* Skips the punctuation that libraries put around an ellipsis, as in "a ... b", "a [...] b" and "'a'... 9 more". */
static size_t skip_padding(struct span text, size_t at) {
    static const char padding[] = " []()<>'\"";
    const size_t end = MIN(at + 2, text.n);
    while (at < end && memchr(padding, text.p[at], sizeof padding - 1) != NULL)
        at++;
    return at;
}

static bool is_cut_at(struct span text, size_t at) {
    return at == text.n || is_ellipsis_at(text, skip_padding(text, at));
}

/* True if a quotation of `bytes` that ends at `at` is a piece of a shortened value. */
static bool is_piece(struct span text, size_t at, size_t bytes) {
    return bytes >= LONG_PREFIX_BYTES || (bytes >= REDACT_PREFIX_BYTES && is_cut_at(text, at));
}

/* Python's pprint continues a long string as another literal on the next line. The length of such a break, or 0. */
static size_t break_bytes(struct span text, size_t at) {
    if (text.n - at < 3 || (text.p[at] != '\'' && text.p[at] != '"') || text.p[at + 1] != '\n')
        return 0;
    size_t end = at + 2;
    while (end < text.n && end - at < INDENT_MAX && text.p[end] == ' ')
        end++;
    return end < text.n && (text.p[end] == '\'' || text.p[end] == '"') ? end + 1 - at : 0;
}

/* The length of the value's quotation that begins at `at`, or 0. */
static size_t quotation_bytes(struct search *s, const struct secret *secret, struct span text,
                              size_t at) {
    const uint8_t *value = s->set->bytes.p + secret->offset;
    size_t n = 0, end = at;
    for (size_t skipped; n < secret->bytes && end < text.n;) {
        if (fold(value[n]) == fold(text.p[end])) {
            n++;
            end++;
        } else if (n > 0 && (skipped = break_bytes(text, end)) > 0) {
            end += skipped;
        } else {
            break;
        }
    }
    s->steps_left -= (int64_t)(end - at) + 1;
    if (n < secret->bytes)
        return s->finds_cut_values && is_piece(text, end, n) ? end - at : 0;
    bool is_word = (at == 0 || !is_alphanumeric(text.p[at - 1])) &&
                   (end == text.n || !is_alphanumeric(text.p[end]));
    return n >= REDACT_PREFIX_BYTES || is_word ? end - at : 0;
}

/* The first position from `at` on where a value may begin, or the length of the text. */
static size_t find_beginning(const struct redactor *r, struct span text, size_t at) {
    for (; at + REDACT_BYTES_MIN <= text.n; at++) {
        const unsigned beginning = beginning_of(text.p + at);
        if (r->beginnings[beginning / 64] >> beginning % 64 & 1)
            return at;
    }
    return text.n;
}

static bool mark_literals(struct search *s, struct span text, uint8_t *marks) {
    bool is_found = false;
    for (size_t at = 0; s->steps_left > 0 && (at = find_beginning(s->set, text, at)) < text.n;
         at++) {
        for (size_t n = REDACT_BYTES_MIN; n <= REDACT_PREFIX_BYTES && at + n <= text.n; n++) {
            for (uint32_t i = *bucket_of(s->set, text.p + at, n); i != 0;) {
                const struct secret *secret = &secrets_of(s->set)[i - 1];
                size_t bytes = quotation_bytes(s, secret, text, at);
                memset(marks + at, 1, bytes);
                is_found |= bytes > 0;
                i = secret->next;
            }
        }
    }
    return is_found;
}

/* The length of the longest end of the value, or part of it up to another cut, with which the text begins. */
static size_t tail_bytes(struct search *s, const struct secret *secret, struct span text) {
    const uint8_t *value = s->set->bytes.p + secret->offset;
    s->steps_left -= (int64_t)secret->bytes / 8 + 1;
    for (size_t start = 1; start + REDACT_PREFIX_BYTES <= secret->bytes && s->steps_left > 0;
         start++) {
        size_t n = 0;
        while (start + n < secret->bytes && n < text.n && fold(value[start + n]) == fold(text.p[n]))
            n++;
        s->steps_left -= (int64_t)n;
        if (start + n == secret->bytes || (n >= REDACT_PREFIX_BYTES && is_cut_at(text, n)))
            return n;
    }
    return 0;
}

/* The first position of the byte from `at` on, or the length of the text. */
static size_t find_byte(struct span text, size_t at, uint8_t byte) {
    const uint8_t *found = memchr(text.p + at, byte, text.n - at);
    return found != NULL ? (size_t)(found - text.p) : text.n;
}

/* Libraries such as pydantic and SQLAlchemy shorten their input in the middle. Handles the ellipses that begin with `first`. */
static bool mark_tails(struct search *s, struct span text, uint8_t first, uint8_t *marks) {
    bool is_found = false;
    for (size_t cut = 0; (cut = find_byte(text, cut, first)) + 3 + REDACT_PREFIX_BYTES <= text.n;
         cut++) {
        if (!is_ellipsis_at(text, cut) || memchr(".\n", text.p[cut + 3], 2) != NULL)
            continue;
        const size_t at = skip_padding(text, cut + 3);
        for (size_t i = 0; i < s->set->values.n / sizeof(struct secret) && s->steps_left > 0; i++) {
            const size_t bytes =
                tail_bytes(s, &secrets_of(s->set)[i], span_of(text.p + at, text.n - at));
            memset(marks + at, 1, bytes);
            is_found |= bytes > 0;
        }
    }
    return is_found;
}

/* -- escapes ----------------------------------------------------------------------------------- */

/* Python writes both bytes and code points as \xNN. In a form, but not in a URL, "+" is a space. */
enum escaping { BACKSLASH_BYTES, BACKSLASH_CODE_POINTS, PERCENT_URL, PERCENT_FORM, ESCAPING_COUNT };

/* Rust, Ruby and Swift write a code point as \u{N}, with up to six digits. Returns its length, or 0. */
static size_t decode_braced(struct span text, struct buf *out) {
    if (text.n < 5 || memcmp(text.p, "\\u{", 3) != 0)
        return 0;
    const uint8_t *end = memchr(text.p + 4, '}', MIN(text.n - 4, 6));
    const int64_t c = end != NULL ? number_hex_at(text, 3, (size_t)(end - text.p) - 3) : -1;
    if (c < 0 || c > 0x10ffff)
        return 0;
    encoding_add_utf8((uint32_t)c, out);
    return (size_t)(end - text.p) + 1;
}

static size_t decode_backslash(struct span text, bool has_bytes, struct buf *out) {
    static const char letters[] = "bfnrt", controls[] = "\b\f\n\r\t";
    const size_t braced_bytes = decode_braced(text, out);
    if (braced_bytes > 0)
        return braced_bytes;
    const uint8_t kind = text.p[1];
    size_t digits = kind == 'x' ? 2 : kind == 'u' ? 4 : kind == 'U' ? 8 : 0;
    int64_t c = digits > 0 ? number_hex_at(text, 2, digits) : -1;
    if (c < 0 || c > 0x10ffff) {
        const char *letter = memchr(letters, kind, sizeof letters - 1);
        buf_add_byte(out, letter ? (uint8_t)controls[letter - letters] : kind);
        return 2;
    }
    int64_t low = kind == 'u' ? number_hex_at(text, 8, 4) : -1;
    if (c >> 10 == 0x36 && low >= 0xdc00 && low < 0xe000 && memcmp(text.p + 6, "\\u", 2) == 0) {
        c = 0x10000 + ((c & 0x3ff) << 10 | (low & 0x3ff)); /* a surrogate pair */
        digits += 6;
    }
    if (kind == 'x' && has_bytes)
        buf_add_byte(out, (uint8_t)c);
    else
        encoding_add_utf8((uint32_t)c, out);
    return 2 + digits;
}

/* Appends the first character of a text, and returns its encoded length. The result is never longer. */
static size_t decode_character(struct span text, enum escaping how, struct buf *out) {
    if (how < PERCENT_URL && text.p[0] == '\\' && text.n > 1)
        return decode_backslash(text, how == BACKSLASH_BYTES, out);
    int64_t byte = how >= PERCENT_URL && text.p[0] == '%' ? number_hex_at(text, 1, 2) : -1;
    if (byte >= 0) {
        buf_add_byte(out, (uint8_t)byte);
        return 3;
    }
    buf_add_byte(out, how == PERCENT_FORM && text.p[0] == '+' ? ' ' : text.p[0]);
    return 1;
}

static bool mark(struct search *s, struct span text, unsigned layer, uint8_t *marks);

static bool mark_escaped(struct search *s, struct span text, enum escaping how, unsigned layer,
                         uint8_t *marks) {
    struct buf decoded = {.max = SIZE_MAX};
    for (size_t at = 0; at < text.n;)
        at += decode_character(span_of(text.p + at, text.n - at), how, &decoded);
    uint8_t *inner = mem_alloc(text.n);
    bool is_found =
        !span_equal(text, buf_span(&decoded)) && mark(s, buf_span(&decoded), layer + 1, inner);
    buf_clear(&decoded);
    for (size_t at = 0; is_found && at < text.n;) { /* decodes again, to map the marks back */
        size_t position = decoded.n;
        size_t bytes = decode_character(span_of(text.p + at, text.n - at), how, &decoded);
        if (inner[position])
            memset(marks + at, 1, bytes);
        at += bytes;
    }
    free(inner);
    buf_release(&decoded);
    return is_found;
}

/* An escaped value has no line break, so only the lines with escapes are decoded. */
static bool mark_escaped_lines(struct search *s, struct span text, enum escaping how,
                               unsigned layer, uint8_t *marks) {
    static const char *const signs[ESCAPING_COUNT] = {"\\", "\\x", "%", "+"};
    const char *sign = signs[how];
    bool is_found = false;
    for (size_t at = 0; (at = find_byte(text, at, (uint8_t)sign[0])) < text.n;) {
        const uint8_t *previous = memrchr(text.p, '\n', at);
        const size_t start = previous != NULL ? (size_t)(previous - text.p) + 1 : 0;
        const size_t end = find_byte(text, at, '\n');
        at = MIN(end + 1, text.n);
        const struct span line = span_of(text.p + start, at - start);
        if (memmem(line.p, line.n, sign, strlen(sign)) != NULL)
            is_found |= mark_escaped(s, line, how, layer, marks + start);
    }
    return is_found;
}

/* -- base64 and hexadecimal digits ------------------------------------------------------------- */

struct radix {
    unsigned bits, alignments;
    uint8_t digits[256]; /* the value of a digit plus one, or 0 for other bytes */
};

/* Consecutive digits, from the character `c` with the given value. */
#define DIGITS_2(c, value) [c] = (value) + 1, [(c) + 1] = (value) + 2
#define DIGITS_6(c, value)                                                                         \
    DIGITS_2(c, value), DIGITS_2((c) + 2, (value) + 2), DIGITS_2((c) + 4, (value) + 4)
#define DIGITS_10(c, value)                                                                        \
    DIGITS_6(c, value), DIGITS_2((c) + 6, (value) + 6), DIGITS_2((c) + 8, (value) + 8)
#define DIGITS_26(c, value)                                                                        \
    DIGITS_10(c, value), DIGITS_10((c) + 10, (value) + 10), DIGITS_6((c) + 20, (value) + 20)

/* Base64 has both the standard and the URL-safe alphabet. */
static const struct radix radixes[] = {
    {6,
     4,
     {DIGITS_26('A', 0), DIGITS_26('a', 26),
      DIGITS_10('0', 52), ['+'] = 63, ['-'] = 63, ['/'] = 64, ['_'] = 64}},
    {4, 2, {DIGITS_10('0', 0), DIGITS_6('A', 10), DIGITS_6('a', 10)}},
};

/* Most runs are ordinary words. They decode to noise, in which no further encoding needs to be tried. */
static bool is_text(struct span bytes) {
    size_t printable = 0;
    for (size_t i = 0; i < bytes.n; i++)
        printable += (uint8_t)(bytes.p[i] - ' ') < 0x7f - ' ';
    return 4 * printable >= 3 * bytes.n || span_is_utf8(bytes);
}

/* Decodes four digits at a time. `digits` is followed by three zeros, and `out` has three spare bytes. */
static struct span decode_digits(struct span digits, unsigned bits, uint8_t *out) {
    uint8_t *to = out;
    for (size_t i = 0; i < digits.n; i += 4) {
        const uint8_t *d = digits.p + i;
        if (bits == 6) {
            *to++ = (uint8_t)(d[0] << 2 | d[1] >> 4);
            *to++ = (uint8_t)(d[1] << 4 | d[2] >> 2);
            *to++ = (uint8_t)(d[2] << 6 | d[3]);
        } else {
            *to++ = (uint8_t)(d[0] << 4 | d[1]);
            *to++ = (uint8_t)(d[2] << 4 | d[3]);
        }
    }
    return span_of(out, digits.n * bits / 8);
}

/* The encoded data may begin at any digit of the run. */
static bool run_has_quotation(struct search *s, struct span run, const struct radix *radix,
                              unsigned layer) {
    const size_t padded = run.n + 3;
    uint8_t *digits = mem_grow(NULL, 3 * padded), *decoded = digits + padded;
    uint8_t *unused_marks = decoded + padded;
    for (size_t i = 0; i < run.n; i++)
        digits[i] = (uint8_t)(radix->digits[run.p[i]] - 1);
    memset(digits + run.n, 0, 3);
    bool is_found = false;
    for (size_t start = 0; start < radix->alignments && !is_found; start++) {
        const struct span data =
            decode_digits(span_of(digits + start, run.n - start), radix->bits, decoded);
        is_found = mark(s, data, is_text(data) ? layer + 1 : LAYERS_MAX, unused_marks);
    }
    free(digits);
    return is_found;
}

/* The start of the first run of `length` digits from `at` on, or the length of the text. Checking each candidate from its end
 * skips most bytes. */
static size_t find_run(struct span text, size_t at, const struct radix *radix, size_t length) {
    for (size_t checked = at; at + length <= text.n;) {
        size_t start = at + length;
        while (start > checked && radix->digits[text.p[start - 1]] != 0)
            start--;
        if (start == checked)
            return at;
        checked = at + length;
        at = start;
    }
    return text.n;
}

static bool mark_runs(struct search *s, struct span text, const struct radix *radix, unsigned layer,
                      uint8_t *marks) {
    const size_t length = howmany(8 * MIN(s->set->shortest_bytes, RUN_BYTES_MIN), radix->bits);
    bool is_found = false;
    for (size_t at = 0, end; (at = find_run(text, at, radix, length)) < text.n; at = end) {
        for (end = at + length; end < text.n && radix->digits[text.p[end]] != 0;)
            end++;
        if (run_has_quotation(s, span_of(text.p + at, end - at), radix, layer)) {
            memset(marks + at, 1, end - at);
            is_found = true;
        }
    }
    return is_found;
}

/* -- searching --------------------------------------------------------------------------------- */

/* Sets the marks of the bytes that belong to a quotation. True if there is one. */
static bool mark(struct search *s, struct span text, unsigned layer, uint8_t *marks) {
    s->steps_left -= (int64_t)text.n;
    if (text.n < REDACT_BYTES_MIN || s->steps_left <= 0)
        return false;
    bool is_found = mark_literals(s, text, marks);
    if (s->finds_cut_values && text.n >= 3 + REDACT_PREFIX_BYTES) {
        is_found |= mark_tails(s, text, '.', marks);
        is_found |= mark_tails(s, text, 0xe2, marks);
    }
    if (layer == LAYERS_MAX)
        return is_found;
    for (size_t i = 0; i < sizeof radixes / sizeof radixes[0]; i++)
        is_found |= mark_runs(s, text, &radixes[i], layer, marks);
    for (enum escaping how = BACKSLASH_BYTES; how < ESCAPING_COUNT; how++)
        is_found |= mark_escaped_lines(s, text, how, layer, marks);
    return is_found;
}

/* Returns a mark for each byte of the text, which the caller frees, or NULL if it has no quotation. */
static uint8_t *find_marks(struct redactor *r, struct span text, bool finds_cut_values) {
    if (r->values.n == 0 || text.n < REDACT_BYTES_MIN)
        return NULL;
    if (r->buckets == NULL)
        build_index(r);
    struct search s = {r, finds_cut_values,
                       (int64_t)(STEPS_PER_TEXT_BYTE * text.n + STEPS_PER_VALUE_BYTE * r->bytes.n)};
    uint8_t *marks = mem_alloc(text.n);
    bool is_found = mark(&s, text, 0, marks);
    if (s.steps_left <= 0)
        return memset(marks, 1, text.n);
    if (is_found)
        return marks;
    free(marks);
    return NULL;
}

bool redactor_finds(struct redactor *r, struct span text) {
    uint8_t *marks = find_marks(r, text, false);
    bool is_found = marks != NULL;
    free(marks);
    return is_found;
}

static bool is_continuation(uint8_t c) {
    return (c & 0xc0) == 0x80;
}

bool redactor_replace(struct redactor *r, struct span text, const char *placeholder,
                      struct buf *out) {
    uint8_t *marks = find_marks(r, text, true);
    if (marks == NULL)
        return false;
    size_t copied = 0;
    for (size_t start; (start = find_byte(span_of(marks, text.n), copied, 1)) < text.n;) {
        size_t end = start;
        while (start > copied &&
               is_continuation(text.p[start])) /* never splits a UTF-8 character */
            start--;
        while (end < text.n && (marks[end] || is_continuation(text.p[end])))
            end++;
        buf_add(out, text.p + copied, start - copied);
        if (start > copied || copied == 0) /* adjacent quotations share a placeholder */
            buf_add_str(out, placeholder);
        copied = end;
    }
    buf_add(out, text.p + copied, text.n - copied);
    free(marks);
    return true;
}

void redactor_overwrite(struct redactor *r, uint8_t *text, size_t bytes) {
    uint8_t *marks = find_marks(r, span_of(text, bytes), true);
    for (size_t i = 0; marks != NULL && i < bytes; i++)
        if (marks[i])
            text[i] = '*';
    free(marks);
}
