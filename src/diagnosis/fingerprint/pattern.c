#include "diagnosis/fingerprint/pattern.h"

#include "base/ascii.h"
#include "base/hash.h"
#include "diagnosis/fingerprint/lexer.h"
#include "diagnosis/fingerprint/vocabulary.h"

enum { VARIABLE_WORDS_MAX = 3, PROPER_NOUN_WORDS_MAX = 5, NAME_MARK = '\'', CODE_MARK = '=' };

static bool is_comparison(const struct lexer *l, struct span text) {
    return (text.p[0] == '<' || text.p[0] == '>') && l->at < l->text.n &&
           (l->text.p[l->at] == ' ' || l->text.p[l->at] == '=') && l->at > 1 && text.p[-1] == ' ';
}

uint64_t pattern_write(struct span message, bool quotes_are_names, struct buf *out) {
    const size_t start = out->n;
    uint64_t codes = 0;
    bool follows_value = false;
    struct lexer l = lexer_begin(message, quotes_are_names);
    for (struct lexeme x; lexer_next(&l, &x);) {
        const bool is_value = x.kind == LEXEME_VALUE;
        if ((x.kind == LEXEME_SEPARATOR && !is_comparison(&l, x.text)) ||
            (is_value && follows_value))
            continue;
        const struct span text = is_value ? span_str("#") : x.text;
        if (out->n - start + text.n + 2 > PATTERN_BYTES_MAX)
            break;
        if (out->n > start)
            buf_add_byte(out, ' ');
        if (x.kind == LEXEME_NAME || x.kind == LEXEME_CODE)
            buf_add_byte(out, x.kind == LEXEME_NAME ? NAME_MARK : CODE_MARK);
        for (size_t i = 0; i < text.n; i++)
            if (text.p[i] != ' ')
                buf_add_byte(out, text.p[i]);
        if (x.kind == LEXEME_CODE)
            codes = hash64(text, codes);
        follows_value = is_value;
    }
    return codes;
}

/* Examines the words in which a pattern differs from another. */
static bool may_be_variable(struct span words, bool *has_name) {
    size_t count = 1;
    for (size_t i = 0; i < words.n; i++) {
        const bool begins_word = i == 0 || words.p[i - 1] == ' ';
        count += words.p[i] == ' ';
        *has_name |= begins_word && words.p[i] == NAME_MARK;
        if (begins_word && strchr("=<>", words.p[i]) != NULL)
            return false;
    }
    return words.n > 0 && count <= VARIABLE_WORDS_MAX && !text_describes_failure(words);
}

bool pattern_matches(struct span learned, struct span pattern) {
    const uint8_t *star = learned.n > 0 ? memchr(learned.p, '*', learned.n) : NULL;
    if (star == NULL)
        return false;
    const size_t prefix = (size_t)(star - learned.p), suffix = learned.n - prefix - 1;
    bool has_name = false;
    return pattern.n > prefix + suffix && memcmp(pattern.p, learned.p, prefix) == 0 &&
           memcmp(pattern.p + pattern.n - suffix, star + 1, suffix) == 0 &&
           may_be_variable(span_of(pattern.p + prefix, pattern.n - prefix - suffix), &has_name);
}

bool pattern_compare(struct span a, struct span b, struct pattern_difference *ret) {
    const size_t shorter = a.n < b.n ? a.n : b.n;
    struct pattern_difference d = {0};
    if (shorter == 0 || memchr(a.p, '*', a.n) != NULL || memchr(b.p, '*', b.n) != NULL)
        return false;
    for (size_t i = 0; i < shorter && a.p[i] == b.p[i]; i++) {
        if (a.p[i] == ' ') {
            d.prefix = i + 1;
            d.common_words++;
        }
    }
    for (size_t i = 1; d.prefix + i < shorter && a.p[a.n - i] == b.p[b.n - i]; i++) {
        if (a.p[a.n - i] == ' ') {
            d.suffix = i;
            d.common_words++;
        }
    }
    if (!may_be_variable(span_of(a.p + d.prefix, a.n - d.prefix - d.suffix), &d.has_name) ||
        !may_be_variable(span_of(b.p + d.prefix, b.n - d.prefix - d.suffix), &d.has_name))
        return false;
    *ret = d;
    return true;
}

void pattern_generalize(struct span pattern, const struct pattern_difference *d, struct buf *out) {
    buf_add(out, pattern.p, d->prefix);
    buf_add_str(out, PATTERN_ANY);
    buf_add(out, pattern.p + pattern.n - d->suffix, d->suffix);
}

static struct span take_word(struct span *rest) {
    const uint8_t *space = memchr(rest->p, ' ', rest->n);
    const struct span word = span_of(rest->p, space != NULL ? (size_t)(space - rest->p) : rest->n);
    const size_t n = word.n + (space != NULL);
    *rest = span_of(rest->p + n, rest->n - n);
    return word;
}

static bool may_be_proper_noun(struct span word) {
    return word.n > 0 && (is_upper(word.p[0]) || word.p[0] >= 0x80 || word.p[0] == '*');
}

/* Skips the further words of a proper noun, up to the word with which the other pattern continues. */
static void skip_proper_noun(struct span first, struct span *rest, struct span other) {
    if (!may_be_proper_noun(first))
        return;
    const struct span stop = take_word(&other);
    struct span ahead = *rest;
    for (size_t count = 1; count < PROPER_NOUN_WORDS_MAX && ahead.n > 0; count++) {
        const struct span word = take_word(&ahead);
        if (span_equal(word, stop) || text_describes_failure(word))
            return;
        if (may_be_proper_noun(word))
            *rest = ahead;
        else if (!word_is(word, WORDS_WITHIN_NAMES))
            return;
    }
}

bool pattern_unite(struct span a, struct span b, struct buf *out) {
    size_t words = 0, variables = 0;
    bool has_name = false;
    for (; a.n > 0 && b.n > 0; words++) {
        const struct span x = take_word(&a), y = take_word(&b);
        const bool is_equal = span_equal(x, y);
        if (!is_equal && (++variables > VARIABLE_WORDS_MAX || !may_be_variable(x, &has_name) ||
                          !may_be_variable(y, &has_name) || has_name))
            return false;
        if (!is_equal) {
            skip_proper_noun(x, &a, b);
            skip_proper_noun(y, &b, a);
        }
        buf_add_span(out, is_equal ? x : span_str(PATTERN_ANY));
        buf_add_str(out, a.n > 0 ? " " : "");
    }
    return a.n + b.n == 0 && variables > 0 && words >= 3 * variables;
}
