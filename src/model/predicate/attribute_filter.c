#include "model/predicate/attribute_filter.h"

#include "base/encoding.h"

#include <assert.h>

/* After the first error the parser sees the end of the text, so its callers need not check for one. */
struct parser {
    struct span text;
    size_t at;
    struct predicate *predicate;
    struct buf token; /* the last key or string, decoded */
    struct predicate_error error;
};

static void fail(struct parser *p, const char *text) {
    if (p->error.text == NULL)
        p->error = (struct predicate_error){.at = p->at, .text = text};
    p->at = p->text.n;
}

/* -- tokens ------------------------------------------------------------------------------------ */

static int peek(const struct parser *p) {
    return p->at < p->text.n ? p->text.p[p->at] : -1;
}

static void skip_space(struct parser *p) {
    while (peek(p) == ' ' || (peek(p) >= '\t' && peek(p) <= '\r'))
        p->at++;
}

static bool is_word_byte(int c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
}

static bool take(struct parser *p, const char *symbol) {
    skip_space(p);
    size_t n = strlen(symbol);
    if (p->text.n - p->at < n || memcmp(p->text.p + p->at, symbol, n) != 0)
        return false;
    p->at += n;
    return true;
}

static bool take_word(struct parser *p, const char *word) {
    if (!take(p, word))
        return false;
    if (!is_word_byte(peek(p)))
        return true;
    p->at -= strlen(word);
    return false;
}

static void expect(struct parser *p, const char *symbol, const char *error) {
    if (!take(p, symbol))
        fail(p, error);
}

static uint32_t read_digits(struct parser *p, unsigned count, unsigned base) {
    uint32_t value = 0;
    for (; count > 0; count--, p->at++) {
        int c = peek(p), letter = c | 0x20;
        unsigned digit = c >= '0' && c <= '9'             ? (unsigned)(c - '0')
                         : letter >= 'a' && letter <= 'f' ? (unsigned)(letter - 'a' + 10)
                                                          : base;
        if (digit >= base) {
            fail(p, "invalid escape sequence");
            return 0;
        }
        value = value * base + digit;
    }
    return value;
}

static void add_code_point(struct parser *p, uint32_t c) {
    if (c > 0x10FFFF || (c >= 0xD800 && c <= 0xDFFF)) {
        fail(p, "the escape sequence is not a Unicode character");
        return;
    }
    encoding_add_utf8(c, &p->token);
}

/* Reads the part after the backslash. Numeric escapes are code points, not bytes. */
static void read_escape(struct parser *p) {
    static const char names[] = "abfnrtv\\\"'`?", bytes[] = "\a\b\f\n\r\t\v\\\"'`?";
    int c = peek(p);
    const char *name = c > 0 ? strchr(names, c) : NULL;
    if (name != NULL) {
        p->at++;
        buf_add_byte(&p->token, (uint8_t)bytes[name - names]);
    } else if (c == 'x' || c == 'X' || c == 'u' || c == 'U') {
        p->at++;
        add_code_point(p, read_digits(p, c == 'U' ? 8 : c == 'u' ? 4 : 2, 16));
    } else {
        add_code_point(p, read_digits(p, 3, 8));
    }
}

static void read_string(struct parser *p) {
    buf_clear(&p->token);
    expect(p, "\"", "expected a string in double quotes");
    for (int c; (c = peek(p)) != '"';) {
        if (c < 0) {
            fail(p, "the string has no closing quote");
            return;
        }
        p->at++;
        if (c == '\\')
            read_escape(p);
        else
            buf_add_byte(&p->token, (uint8_t)c);
    }
    p->at++;
}

/* -- grammar ----------------------------------------------------------------------------------- */

static uint32_t parse_key(struct parser *p, enum predicate_op op) {
    skip_space(p);
    buf_clear(&p->token);
    if (peek(p) == '"') {
        read_string(p);
    } else {
        while (is_word_byte(peek(p)) || peek(p) == '-')
            buf_add_byte(&p->token, p->text.p[p->at++]);
    }
    if (p->token.n == 0)
        fail(p, "expected the name of an attribute");
    else if (memchr(p->token.p, '\0', p->token.n) != NULL)
        fail(p, "the name of an attribute must not contain NUL");
    return predicate_add_leaf(p->predicate, op, buf_span(&p->token));
}

/* Parses the right operand. A comparison with a missing attribute is false, not unknown. */
static uint32_t parse_comparison(struct parser *p, enum predicate_op op, uint32_t attribute) {
    read_string(p);
    uint32_t string = predicate_add_leaf(p->predicate, PREDICATE_STRING, buf_span(&p->token));
    return predicate_add_unary(p->predicate, PREDICATE_IS_TRUE,
                               predicate_add_binary(p->predicate, op, attribute, string));
}

static uint32_t parse_has_prefix(struct parser *p) {
    expect(p, "(", "expected ( after hasPrefix");
    if (!take_word(p, "attributes") || !take(p, "."))
        fail(p, "expected attributes.NAME");
    uint32_t attribute = parse_key(p, PREDICATE_HEADER_TEXT);
    expect(p, ",", "expected a comma");
    uint32_t node = parse_comparison(p, PREDICATE_HAS_PREFIX, attribute);
    expect(p, ")", "expected )");
    return node;
}

static uint32_t parse_attribute(struct parser *p) {
    if (!take_word(p, "attributes"))
        fail(p, "expected attributes, hasPrefix or (");
    if (take(p, ":"))
        return parse_key(p, PREDICATE_HEADER_EXISTS);
    expect(p, ".", "expected . or : after attributes");
    uint32_t attribute = parse_key(p, PREDICATE_HEADER_TEXT);
    bool is_negated = take(p, "!=");
    if (!is_negated)
        expect(p, "=", "expected = or !=");
    uint32_t node = parse_comparison(p, PREDICATE_EQUAL, attribute);
    return is_negated ? predicate_add_unary(p->predicate, PREDICATE_NOT, node) : node;
}

static uint32_t parse_filter(struct parser *p);

static uint32_t parse_term(struct parser *p) {
    bool is_negated = take_word(p, "NOT") || take(p, "-");
    uint32_t node;
    if (take(p, "(")) {
        node = parse_filter(p);
        expect(p, ")", "expected AND, OR or )");
    } else {
        node = take_word(p, "hasPrefix") ? parse_has_prefix(p) : parse_attribute(p);
    }
    return is_negated ? predicate_add_unary(p->predicate, PREDICATE_NOT, node) : node;
}

static uint32_t parse_filter(struct parser *p) {
    uint32_t node = parse_term(p);
    bool is_and = take_word(p, "AND");
    if (!is_and && !take_word(p, "OR"))
        return node;
    do {
        uint32_t right = parse_term(p);
        node =
            predicate_add_binary(p->predicate, is_and ? PREDICATE_AND : PREDICATE_OR, node, right);
    } while (take_word(p, is_and ? "AND" : "OR"));
    if (take_word(p, is_and ? "OR" : "AND"))
        fail(p, "AND and OR can be combined only with parentheses");
    return node;
}

struct predicate *attribute_filter_parse(struct span text, struct predicate_error *ret_error) {
    static_assert(ATTRIBUTE_FILTER_BYTES_MAX == 256, "the message names the limit");
    struct parser p = {.text = text, .predicate = predicate_new()};
    buf_init(&p.token, SIZE_MAX);
    if (text.n > ATTRIBUTE_FILTER_BYTES_MAX)
        fail(&p, "the filter is longer than 256 bytes");
    else if (!span_is_utf8(text))
        fail(&p, "the filter is not UTF-8");
    (void)parse_filter(&p);
    skip_space(&p);
    if (p.at < text.n)
        fail(&p, "expected AND, OR or the end of the filter");
    buf_release(&p.token);
    if (p.error.text == NULL)
        return p.predicate;
    predicate_free(p.predicate);
    *ret_error = p.error;
    return NULL;
}
