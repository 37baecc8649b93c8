#include "diagnosis/differences/shape.h"

#include <assert.h>
#include <ctype.h>

static const char PUNCTUATION[] = " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~";
static_assert(sizeof PUNCTUATION - 1 == TRAIT_COUNT - TRAIT_PUNCTUATION, "one trait per mark");

static const struct {
    const char *name, *present, *absent;
} TRAITS[TRAIT_PUNCTUATION] = {
    [TRAIT_FRACTION] = {"fraction", "has a fractional part", "is an integer"},
    [TRAIT_NON_ASCII] = {"non_ascii", "contains non-ASCII characters", "is all ASCII"},
    [TRAIT_NON_LATIN1] = {"non_latin1", "contains characters outside Latin-1", "is all Latin-1"},
    [TRAIT_SUPPLEMENTARY] = {"supplementary", "contains emoji or other 4-byte characters",
                             "contains no 4-byte characters"},
    [TRAIT_LINE_BREAK] = {"line_break", "contains a line break", "contains no line break"},
    [TRAIT_CONTROL] = {"control", "contains control characters", "contains no control characters"},
    [TRAIT_PADDED] = {"padded", "begins or ends with whitespace", "has no surrounding whitespace"},
    [TRAIT_JSON] = {"json", "is a JSON document", "is not a valid JSON document"},
    [TRAIT_ISO_DATE] = {"iso_date", "is an ISO 8601 date", "is not an ISO 8601 date"},
    [TRAIT_NUMERIC] = {"numeric", "is a numeric string", "is not a numeric string"},
    [TRAIT_LONG_FRACTION] = {"long_fraction", "has more than two decimal places",
                             "has at most two decimal places"},
    [TRAIT_LEADING_ZERO] = {"leading_zero", "has a leading zero", "has no leading zero"},
    [TRAIT_DIGIT] = {"digit", "contains digits", "contains no digits"},
    [TRAIT_UPPERCASE] = {"uppercase", "contains uppercase letters",
                         "contains no uppercase letters"},
    [TRAIT_LOWERCASE] = {"lowercase", "contains lowercase letters",
                         "contains no lowercase letters"},
};

struct span trait_name(enum trait trait) {
    return trait < TRAIT_PUNCTUATION ? span_str(TRAITS[trait].name)
                                     : span_of(&PUNCTUATION[trait - TRAIT_PUNCTUATION], 1);
}

void trait_describe(enum trait trait, bool is_present, struct buf *out) {
    if (trait < TRAIT_PUNCTUATION) {
        buf_add_str(out, is_present ? TRAITS[trait].present : TRAITS[trait].absent);
        return;
    }
    const char mark = PUNCTUATION[trait - TRAIT_PUNCTUATION];
    buf_add_str(out, is_present ? "contains " : "does not contain ");
    if (mark == ' ' || mark == '"')
        buf_add_str(out, mark == ' ' ? "a space" : "a double quote");
    else
        buf_printf(out, "\"%c\"", mark);
}

/* The first byte of a UTF-8 sequence determines the character's range. */
static uint64_t traits_of_byte(uint8_t c) {
    if (c >= 0x80)
        return TRAIT_BIT(TRAIT_NON_ASCII) | (c >= 0xc4 ? TRAIT_BIT(TRAIT_NON_LATIN1) : 0) |
               (c >= 0xf0 ? TRAIT_BIT(TRAIT_SUPPLEMENTARY) : 0);
    if (isalnum(c))
        return TRAIT_BIT(isdigit(c) ? TRAIT_DIGIT : isupper(c) ? TRAIT_UPPERCASE : TRAIT_LOWERCASE);
    if (iscntrl(c))
        return TRAIT_BIT(c == '\n' || c == '\r' ? TRAIT_LINE_BREAK : TRAIT_CONTROL);
    return TRAIT_BIT(TRAIT_PUNCTUATION + (strchr(PUNCTUATION, c) - PUNCTUATION));
}

static char symbol_of(uint8_t c) {
    return (char)(isdigit(c) ? '9' : isalpha(c) || c >= 0x80 ? 'a' : iscntrl(c) ? '?' : c);
}

static bool starts_with_symbols(struct span text, const char *symbols) {
    for (size_t i = 0; symbols[i] != '\0'; i++)
        if (i == text.n || symbol_of(text.p[i]) != symbols[i])
            return false;
    return true;
}

static void set_format(struct shape *s, struct span text) {
    for (size_t i = 0, n = 0; i < text.n; i++) {
        const char symbol = symbol_of(text.p[i]);
        if (n > 0 && s->format[n - 1] == symbol && isalnum(symbol))
            continue;
        if (n == SHAPE_FORMAT_MAX) {
            s->format[0] = '\0';
            return;
        }
        s->format[n++] = symbol;
    }
}

static void set_affixes(struct shape *s, struct span text) {
    size_t head = 0, tail = text.n;
    while (head < text.n && symbol_of(text.p[head]) == 'a')
        head++;
    if (head == text.n)
        return;
    while (symbol_of(text.p[tail - 1]) == 'a')
        tail--;
    if (head > 0)
        s->prefix = span_of(text.p, head + !isdigit(text.p[head]));
    if (tail < text.n) {
        tail -= !isdigit(text.p[tail - 1]);
        s->suffix = span_of(text.p + tail, text.n - tail);
    }
}

struct shape shape_of(struct span text) {
    static const char *const numeric_formats[] = {"9", "-9", "9.9", "-9.9", NULL};
    struct shape s = {0};
    for (size_t i = 0; i < text.n; i++) {
        s.traits |= traits_of_byte(text.p[i]);
        s.characters += (text.p[i] & 0xc0) != 0x80;
    }
    set_format(&s, text);
    set_affixes(&s, text);
    if (text.n > 0 && (isspace(text.p[0]) || isspace(text.p[text.n - 1])))
        s.traits |= TRAIT_BIT(TRAIT_PADDED);
    if (starts_with_symbols(text, "9999-99-99"))
        s.traits |= TRAIT_BIT(TRAIT_ISO_DATE);
    if (span_is_one_of(span_str(s.format), numeric_formats))
        s.traits |= TRAIT_BIT(TRAIT_NUMERIC);
    if ((s.traits & TRAIT_BIT(TRAIT_NUMERIC)) != 0 && text.n > 3 &&
        memchr(text.p, '.', text.n - 3) != NULL)
        s.traits |= TRAIT_BIT(TRAIT_LONG_FRACTION);
    if (starts_with_symbols(text, "99") && text.p[0] == '0')
        s.traits |= TRAIT_BIT(TRAIT_LEADING_ZERO);
    return s;
}
