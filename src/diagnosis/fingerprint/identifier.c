#include "diagnosis/fingerprint/identifier.h"

#include "base/ascii.h"

#include <string.h>

enum {
    RANDOM_LEAST = 8,        /* bytes */
    ODD_WITH_DIGITS = 40,    /* percent of the neighbours, at least */
    ODD_WITHOUT_DIGITS = 50, /* the same, of a word without any */
    POD_SUFFIX = 5,
    POD_HASH_LEAST = 5,
    POD_HASH_MOST = 10,
};

static unsigned letter_of(uint8_t c) {
    return (c | 0x20U) - 'a';
}

/* The 200 most frequent of the 676 pairs of letters in the words of programs and their texts: nine in
 * ten of their neighbours. A bit for each second letter. */
static bool is_usual_pair(uint8_t a, uint8_t b) {
    static const uint32_t seconds[26] = {
        0x01eb94e, 0x0144911, 0x01a4d91, 0x0164119, 0x1aeb87d, 0x0024931, 0x0062110,
        0x0004111, 0x22ef87f, 0x0000000, 0x0000010, 0x11c4919, 0x004d113, 0x01c417d,
        0x07ef80e, 0x01ec911, 0x0100000, 0x11e795d, 0x11cc195, 0x11ec995, 0x00eb912,
        0x0000111, 0x0000101, 0x0088000, 0x0008000, 0x0000010,
    };
    return is_letter(a) && is_letter(b) && (seconds[letter_of(a)] >> letter_of(b) & 1) != 0;
}

/* Neighbours that seldom stand side by side; the digits of a number do. */
static size_t odd_pairs(struct span s) {
    size_t n = 0;
    for (size_t i = 1; i < s.n; i++)
        n += !is_usual_pair(s.p[i - 1], s.p[i]) && !(is_digit(s.p[i - 1]) && is_digit(s.p[i]));
    return n;
}

/* The words of a name like getUserById, and its numbers. */
static size_t parts(struct span s) {
    size_t n = s.n > 0;
    for (size_t i = 1; i < s.n; i++) {
        uint8_t before = s.p[i - 1], c = s.p[i];
        bool ends_capitals = is_lower(c) && is_upper(before) && i > 1 && is_upper(s.p[i - 2]);
        n += (is_upper(c) && !is_upper(before)) || is_digit(c) != is_digit(before) || ends_capitals;
    }
    return n;
}

static bool has(struct span s, bool (*is_kind)(uint8_t c)) {
    for (size_t i = 0; i < s.n; i++) {
        if (is_kind(s.p[i]))
            return true;
    }
    return false;
}

bool identifier_is_random(struct span word) {
    if (word.n < RANDOM_LEAST)
        return false;
    bool has_digits = has(word, is_digit); /* one capital may begin any word */
    bool is_mixed = has(span_of(word.p + 1, word.n - 1), is_upper) && has(word, is_lower);
    if (!has_digits && !is_mixed)
        return false;
    while (word.n > 0 && is_digit(word.p[word.n - 1]))
        word.n--; /* many a name has a number */
    size_t least = has_digits ? ODD_WITH_DIGITS : ODD_WITHOUT_DIGITS;
    if (word.n <= RANDOM_LEAST / 2)
        return false;
    bool is_choppy = is_mixed && parts(word) * 5 >= word.n * 2; /* no name has so short words */
    return is_choppy || odd_pairs(word) * 100 >= (word.n - 1) * least;
}

/* -- pods ------------------------------------------------------------------------------------ */

static size_t run_of(struct span s, const char *set) {
    size_t n = 0;
    while (n < s.n && s.p[n] != '\0' && strchr(set, s.p[n]) != NULL)
        n++;
    return n;
}

/* Five of the bytes that Kubernetes draws from: no vowel, so that they make no word, but for these. */
static bool is_suffix(struct span s, bool is_alone) {
    static const char names[][POD_SUFFIX + 1] = {"https", "httpd", "http2", "http3", "xhtml",
                                                 "html5", "xmlns", "mssql", "pgsql", "btrfs",
                                                 "tmpfs", "mqtts", "mqtt5", "tlsv2", "grpcs"};
    if (run_of(s, "bcdfghjklmnpqrstvwxz2456789") != POD_SUFFIX)
        return false;
    s.n = POD_SUFFIX;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (memcmp(s.p, names[i], POD_SUFFIX) == 0)
            return false;
    }
    bool is_number = !has(s, is_letter);
    return !is_alone || (!is_number && (has(s, is_digit) || odd_pairs(s) >= POD_SUFFIX - 2));
}

size_t identifier_pod(struct span s, size_t *ret_hash) {
    size_t hash = run_of(s, "0123456789abcdef"); /* or the minute of a cron job */
    bool has_hash = hash >= POD_HASH_LEAST && hash <= POD_HASH_MOST && hash < s.n &&
                    s.p[hash] == '-' && has(span_of(s.p, hash), is_digit);
    size_t before = has_hash ? hash + 1 : 0;
    *ret_hash = has_hash ? hash : 0;
    size_t n = before + POD_SUFFIX;
    bool ends = s.n >= n && (s.n == n || (!is_word(s.p[n]) && s.p[n] != '-'));
    return ends && is_suffix(span_of(s.p + before, s.n - before), before == 0) ? n : 0;
}
