/* Attribute filters and their evaluation. */
#include "check.h"

#include "base/rng.h"
#include "model/predicate/attribute_filter.h"
#include "model/predicate/binding_filter.h"

static bool evaluate(const struct predicate *p, const char *headers) {
    struct json_error error;
    struct json *object = json_parse(span_str(headers), &error);
    bool result = predicate_matches(p, &(struct predicate_input){.headers = object});
    json_free(object);
    return result;
}

/* 1 or 0; -1 if the filter is invalid. */
static int matches(const char *filter, const char *headers) {
    struct predicate_error error;
    struct predicate *p = attribute_filter_parse(span_str(filter), &error);
    int result = p != NULL ? evaluate(p, headers) : -1;
    predicate_free(p);
    return result;
}

static void operators_follow_the_documented_rules(void) {
    static const struct {
        const char *filter, *headers;
        int result;
    } cases[] = {
        {"attributes:a", "{\"a\":\"\"}", 1},
        {"attributes:a", "{\"A\":\"\"}", 0},
        {"attributes:a", "", 0},
        {"attributes.a = \"\"", "{}", 0},
        {"attributes.a != \"x\"", "{}", 1},
        {"NOT attributes.a = \"x\"", "{}", 1},
        {"-hasPrefix(attributes.a, \"\")", "{}", 1},
        {"hasPrefix(attributes.a, \"\")", "{\"a\":\"\"}", 1},
        {"hasPrefix(attributes.a, \"xyz\")", "{\"a\":\"xy\"}", 0},
        {"attributes.a=\"x\"", "{\"a\":\"X\"}", 0},
        {"attributes.\"iana.org/x\" = \"1\"", "{\"iana.org/x\":\"1\"}", 1},
        {"attributes:a-b_1 AND attributes:AND", "{\"a-b_1\":1,\"AND\":null}", 1},
        {"attributes.n = \"17\" AND attributes.b = \"true\"", "{\"n\":17,\"b\":true}", 1},
        {"attributes.a = \"\\u307F\\U0001F600\\xe4\\101\\\"\\\\\\n\"",
         "{\"a\":\"\\u307f\\ud83d\\ude00\\u00e4A\\\"\\\\\\n\"}", 1},
        {"attributes.a = \"x\\000y\"", "{\"a\":\"x\\u0000y\"}", 1},
        {"attributes.a = \"x\\000y\"", "{\"a\":\"x\"}", 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        CHECK(matches(cases[i].filter, cases[i].headers) == cases[i].result);
}

static void errors_have_a_position(void) {
    static const struct {
        const char *filter;
        size_t at;
    } cases[] = {
        {"", 0},
        {"data = \"x\"", 0},
        {"attributes.a", 12},
        {"attributes.a = x", 15},
        {"attributes.a = 'x'", 15},
        {"attributes.a = \"x", 17},
        {"attributes.a = \"\\q\"", 17},
        {"attributes.a = \"\\ud800\"", 22},
        {"attributes:\"\\000\"", 17},
        {"attributes:a and attributes:b", 13},
        {"attributes:a AND attributes:b OR attributes:c", 32},
        {"attributes:a ANDattributes:b", 13},
        {"NOT NOT attributes:a", 4},
        {"(attributes:a", 13},
        {"attributes:\"\xff\"", 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct predicate_error error = {0};
        CHECK(attribute_filter_parse(span_str(cases[i].filter), &error) == NULL);
        CHECK(error.at == cases[i].at && error.text != NULL);
    }
}

static void the_length_is_limited(void) {
    char text[ATTRIBUTE_FILTER_BYTES_MAX + 2];
    snprintf(text, sizeof text, "%-*s", ATTRIBUTE_FILTER_BYTES_MAX + 1, "attributes:a");
    CHECK(matches(text, "{}") == -1);
    text[ATTRIBUTE_FILTER_BYTES_MAX] = '\0';
    CHECK(matches(text, "{}") == 0);
    memset(text, '(', ATTRIBUTE_FILTER_BYTES_MAX);
    CHECK(matches(text, "{}") == -1);
}

/* NOT (a = "x" op exists b), where a is missing. */
static bool negated_unknown(enum predicate_op op, const char *headers) {
    struct predicate *p = predicate_new();
    uint32_t a = predicate_add_leaf(p, PREDICATE_HEADER_TEXT, span_str("a"));
    uint32_t x = predicate_add_leaf(p, PREDICATE_STRING, span_str("x"));
    uint32_t equal = predicate_add_binary(p, PREDICATE_EQUAL, a, x);
    uint32_t b = predicate_add_leaf(p, PREDICATE_HEADER_EXISTS, span_str("b"));
    (void)predicate_add_unary(p, PREDICATE_NOT, predicate_add_binary(p, op, equal, b));
    bool result = evaluate(p, headers);
    predicate_free(p);
    return result;
}

static void logic_has_three_values(void) {
    CHECK(negated_unknown(PREDICATE_AND, "{}"));
    CHECK(!negated_unknown(PREDICATE_AND, "{\"b\":1}"));
    CHECK(!negated_unknown(PREDICATE_OR, "{}"));
}

static const char *const values[] = {"", "x", "xy", "y"};
enum { VALUES = sizeof values / sizeof *values, KEYS = 3 };

/* Writes a random term, and returns its value for the attributes (NULL = missing). */
static bool write_term(struct rng *rng, const char *const *attributes, int depth, struct buf *out) {
    bool is_negated = rng_below(rng, 3) == 0, result;
    buf_add_str(out, !is_negated ? "" : rng_below(rng, 2) ? "NOT " : "-");
    int key = (int)rng_below(rng, KEYS);
    const char *have = attributes[key], *want = values[rng_below(rng, VALUES)];
    uint64_t kind = rng_below(rng, depth > 0 ? 8 : 4);
    if (kind == 0) {
        buf_printf(out, "attributes:%c", 'a' + key);
        result = have != NULL;
    } else if (kind == 1) {
        buf_printf(out, "hasPrefix(attributes.%c,\"%s\")", 'a' + key, want);
        result = have != NULL && strncmp(have, want, strlen(want)) == 0;
    } else if (kind < 4) {
        buf_printf(out, "attributes.%c%s\"%s\"", 'a' + key, kind == 2 ? "=" : "!=", want);
        result = (have != NULL && strcmp(have, want) == 0) == (kind == 2);
    } else {
        buf_add_byte(out, '(');
        result = write_term(rng, attributes, depth - 1, out);
        for (uint64_t n = rng_below(rng, 3); n > 0; n--) {
            buf_add_str(out, kind % 2 ? " AND " : " OR ");
            bool next = write_term(rng, attributes, depth - 1, out);
            result = kind % 2 ? result && next : result || next;
        }
        buf_add_byte(out, ')');
    }
    return result != is_negated;
}

static void random_filters_agree_with_their_generator(void) {
    struct rng rng;
    rng_seed(&rng, 1);
    struct buf filter, headers;
    buf_init(&filter, SIZE_MAX);
    buf_init(&headers, SIZE_MAX);
    for (int round = 0; round < 20000; round++) {
        const char *attributes[KEYS];
        buf_clear(&filter);
        buf_clear(&headers);
        for (int k = 0; k < KEYS; k++) {
            attributes[k] = rng_below(&rng, 4) ? values[rng_below(&rng, VALUES)] : NULL;
            buf_printf(&headers, "%c\"%c\":\"%s\"", k ? ',' : '{', (attributes[k] ? 'a' : 'A') + k,
                       attributes[k] ? attributes[k] : "x");
        }
        buf_add(&headers, "}", 2);
        int expected = write_term(&rng, attributes, 3, &filter);
        if (filter.n > ATTRIBUTE_FILTER_BYTES_MAX)
            expected = -1;
        buf_add_byte(&filter, '\0');
        CHECK(matches((const char *)filter.p, (const char *)headers.p) == expected);
    }
    buf_release(&filter);
    buf_release(&headers);
}

static void a_filter_is_stored_among_other_arguments(void) {
    struct buf arguments, filter, others;
    buf_init(&arguments, SIZE_MAX);
    buf_init(&filter, SIZE_MAX);
    buf_init(&others, SIZE_MAX);
    struct predicate_error error;
    buf_add_str(&arguments, "{\"a\\\"\":1,\"b\":[2]}");
    binding_filter_add(&arguments, span_str("attributes.a = \"\\\\\""));
    CHECK(binding_filter_is_valid(buf_span(&arguments), &error));
    binding_filter_split(buf_span(&arguments), &filter, &others);
    CHECK(span_equal_str(buf_span(&filter), "attributes.a = \"\\\\\""));
    CHECK(span_equal_str(buf_span(&others), "{\"a\\\"\":1,\"b\":[2]}"));
    CHECK(!binding_filter_is_valid(span_str("{\"x-nixie-filter\":1}"), &error));
    buf_release(&arguments);
    buf_release(&filter);
    buf_release(&others);
}

int main(void) {
    RUN(operators_follow_the_documented_rules);
    RUN(errors_have_a_position);
    RUN(the_length_is_limited);
    RUN(logic_has_three_values);
    RUN(random_filters_agree_with_their_generator);
    RUN(a_filter_is_stored_among_other_arguments);
    return check_done();
}
