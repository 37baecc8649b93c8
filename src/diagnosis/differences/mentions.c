#include "diagnosis/differences/mentions.h"

#include "base/number.h"

#include <ctype.h>

static bool is_word_byte(uint8_t c) {
    return isalnum(c) || c >= 0x80;
}

/* In these phrases of runtimes, databases and HTTP clients, the last word is no field. */
static void drop_generic_word(struct buf *out) {
    static const char *const phrases[] = {
        " none type", " unhashable type", " operand type",   " of type",
        " for type",  " to type",         " memory address", " object reference",
        " for url",   " http status",     " exit status",    " with status",
        " exit code", " error code",      " status code",    " with code"};
    for (size_t i = 0; i < sizeof phrases / sizeof *phrases; i++) {
        const size_t n = strlen(phrases[i]);
        if (out->n >= n && memcmp(out->p + out->n - n, phrases[i], n) == 0)
            out->n -= strlen(strrchr(phrases[i], ' ') + 1);
    }
}

static void end_word(struct buf *out) {
    drop_generic_word(out);
    if (out->n == 0 || out->p[out->n - 1] != ' ')
        buf_add_byte(out, ' ');
}

void words_add(struct span text, struct buf *out) {
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.p[i];
        if (i == 0 || !is_word_byte(c) || (isupper(c) && islower(text.p[i - 1])))
            end_word(out);
        if (is_word_byte(c))
            buf_add_byte(out, (uint8_t)tolower(c));
    }
    end_word(out);
}

bool words_contain(struct span words, struct span name) {
    struct buf wanted = {.max = SIZE_MAX};
    words_add(name, &wanted);
    const bool is_found = wanted.n > strlen(" x ") && words.n > 0 &&
                          memmem(words.p, words.n, wanted.p, wanted.n) != NULL;
    buf_release(&wanted);
    return is_found;
}

bool words_contain_any(struct span words, const char *const *names) {
    while (*names != NULL && !words_contain(words, span_str(*names)))
        names++;
    return *names != NULL;
}

bool words_contain_number(struct span words, double min, double max) {
    for (size_t start = 0, i = 0; i < words.n; i++) {
        if (words.p[i] != ' ')
            continue;
        uint64_t n;
        if (number_parse(span_of(words.p + start, i - start), INT64_MAX, &n) && (double)n >= min &&
            (double)n <= max)
            return true;
        start = i + 1;
    }
    return false;
}

bool words_describe_outage(struct span words) {
    static const char *const phrases[] = {
        "connection",      "connections", "connect",       "econnrefused", "econnreset",
        "etimedout",       "enotfound",   "timeout",       "timed out",    "deadline exceeded",
        "unavailable",     "unreachable", "bad gateway",   "server error", "too many requests",
        "rate limit",      "throttling",  "broken pipe",   "socket",       "unknown host",
        "name resolution", "deadlock",    "no space left", "unauthorized", NULL};
    return words_contain_any(words, phrases);
}

bool words_describe_bad_data(struct span words) {
    static const char *const phrases[] = {
        "invalid",    "unknown",   "unsupported", "unexpected",    "unrecognized",    "illegal",
        "malformed",  "bad",       "expected",    "must",          "required",        "missing",
        "not found",  "no",        "not valid",   "not supported", "not allowed",     "too",
        "range",      "parse",     "convert",     "decode",        "encode",          "format",
        "validation", "key error", "value error", "type error",    "attribute error", "index error",
        NULL};
    return words_contain_any(words, phrases);
}

bool text_quotes(struct span text, struct span value) {
    if (value.n < 2 || value.n > text.n)
        return false;
    const uint8_t *end = text.p + text.n;
    for (const uint8_t *p = text.p; (p = memmem(p, (size_t)(end - p), value.p, value.n)) != NULL;
         p += value.n)
        if ((p == text.p || !is_word_byte(p[-1])) &&
            (p + value.n == end || !is_word_byte(p[value.n])))
            return true;
    return false;
}
