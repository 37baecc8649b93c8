#include "model/filter/prefilter.h"

#include "base/ascii.h"
#include "base/encoding.h"
#include "base/number.h"
#include "base/text_search.h"
#include "model/content/path.h"

/* Each document within a string, and each envelope, adds a level of escapes. */
enum { ESCAPE_LEVELS_MAX = PATH_EMBEDDED_MAX + 1 };

typedef bool text_test(const struct filter_term *t, struct span text, struct message_reader *r);

static bool holds_at_any_level(text_test *test, const struct filter_term *t, struct span text,
                               struct message_reader *r) {
    for (unsigned level = 0; !test(t, text, r); level++) {
        struct buf *out = &r->scratch[level % 2];
        out->max = SIZE_MAX;
        if (level == ESCAPE_LEVELS_MAX || !text_unescape(text, out))
            return false;
        text = buf_span(out);
    }
    return true;
}

static bool contains_needle(const struct filter_term *t, struct span text,
                            struct message_reader *r) {
    r->scratch[2].max = SIZE_MAX;
    return text_contains(text, t->needle, &r->scratch[2]);
}

bool term_occurs_in(const struct filter_term *t, struct span text, struct message_reader *r) {
    return text.n > 0 && (t->needle.n == 0 || holds_at_any_level(contains_needle, t, text, r));
}

/* -- payload terms --------------------------------------------------------------------------- */

static bool is_number_byte(uint8_t c) {
    return is_digit(c) || c == '-' || c == '+' || c == '.' || c == 'e' || c == 'E';
}

/* A number has many spellings, so the term's own text need not occur. */
static bool can_match_numbers(const struct filter_term *t) {
    if (t->is_numeric || t->low_real <= t->high_real)
        return true;
    for (size_t i = 0; i < t->needle.n; i++)
        if (!is_number_byte(t->needle.p[i]))
            return false;
    return t->has_wildcard;
}

/* The name of the members that the path ends at, or an empty span if it can end elsewhere. */
static struct span last_name(const struct path *p) {
    const struct span name = p->steps[p->count - 1].name;
    const bool is_plain = name.n > 0 && !is_digit(name.p[0]) && !memchr(name.p, '*', name.n) &&
                          !span_equal_str(name, "args");
    return is_plain ? name : (struct span){0};
}

/* `p` is just after a member's name. True for an array, or a number that the term matches. */
static bool value_may_match(const struct filter_term *t, const uint8_t *p, const uint8_t *end) {
    if (p == end || *p++ != '"')
        return false;
    while (p < end && (*p == ':' || *p <= ' '))
        p++;
    struct span number = span_of(p, 0);
    while (p + number.n < end && is_number_byte(p[number.n]))
        number.n++;
    if (number.n == 0)
        return p < end && *p == '[';
    uint64_t integer;
    if (!t->has_wildcard && number_parse(number, INT64_MAX, &integer))
        return term_matches_number(t, (int64_t)integer);
    struct json *value = json_parse_foreign(number, &(struct json_error){0});
    bool matches = term_matches_json(t, value);
    json_free(value);
    return matches;
}

static bool may_match(const struct filter_term *t, struct span text, struct message_reader *r) {
    (void)r;
    if (content_may_be_wrapped(text) ||
        (!t->is_numeric && (t->needle.n == 0 || text_find(text, t->needle) != NULL)))
        return true;
    if (!can_match_numbers(t))
        return false;
    const struct span name = last_name(t->path);
    const uint8_t *p = text.p, *end = text.p + text.n;
    while ((p = text_find(span_of(p, (size_t)(end - p)), name)) != NULL)
        if (value_may_match(t, p++ + name.n, end))
            return true;
    return name.n == 0;
}

bool term_excludes(const struct filter_term *t, struct span payload, struct message_reader *r) {
    const struct span text = encoding_trim(payload);
    const bool looks_complete = text.n >= 2 && ((text.p[0] == '{' && text.p[text.n - 1] == '}') ||
                                                (text.p[0] == '[' && text.p[text.n - 1] == ']'));
    return looks_complete && !holds_at_any_level(may_match, t, text, r);
}
