#include "check.h"

#include "base/rng.h"
#include "model/metadata/header_table.h"
#include "model/predicate/routing_rules.h"

#include <stdlib.h>

#define HEADERS                                                                                    \
    "{\"n\":5,\"Real\":2.5,\"s\":\"it's\",\"yes\":true,\"nil\":null,\"a b]\":1,\"größe\":\"äöü\",\"key\":\"n\"}"
#define PARAMETERS                                                                                 \
    "{\"@n\":5,\"text\":\"it's\",\"@t\":{\"timestamp_ms\":1000},\"@d\":{\"duration_ms\":4000}}"

static struct buf table;

static struct json *parse(const char *text) {
    struct json_error error;
    return json_parse(span_str(text), &error);
}

static struct message_fields message_of(const char *headers) {
    struct json *object = parse(headers);
    buf_clear(&table);
    table_wire_from_json(object, &table);
    json_free(object);
    return (struct message_fields){
        .headers = span_of(table.p + 4, table.n - 4),
        .fields = {[FIELD_LABEL] = {.type = VALUE_STRING, .bytes = span_str("red")},
                   [FIELD_ENQUEUED_TIME] = {.type = VALUE_TIMESTAMP, .integer = 5000}}};
}

/* 'T', 'F', 'E' for a run-time error, or 'S' for a syntax error. */
static char run(const char *filter, const char *headers) {
    struct json *parameters = parse(PARAMETERS);
    struct predicate_error invalid;
    struct predicate *p = sql_filter_parse(span_str(filter), parameters, &invalid);
    json_free(parameters);
    if (p == NULL)
        return 'S';
    const struct message_fields m = message_of(headers);
    const char *error = NULL;
    bool matches =
        predicate_test(p, &(struct predicate_input){.message = &m}, &(uint64_t){0}, &error);
    predicate_free(p);
    return error != NULL ? 'E' : matches ? 'T' : 'F';
}

/* Also 'U' for unknown, which neither the filter nor its negation matches. */
static char truth(const char *filter, const char *headers) {
    char negated[2048], result = run(filter, headers);
    snprintf(negated, sizeof negated, "NOT (%s)", filter);
    return result == 'F' && run(negated, headers) == 'F' ? 'U' : result;
}

static void expect(char wanted, const char *const *filters) {
    for (; *filters != NULL; filters++) {
        char got = truth(*filters, HEADERS);
        if (got != wanted)
            printf("# %s is %c\n", *filters, got);
        CHECK(got == wanted);
    }
}
#define EXPECT(wanted, ...) expect(wanted, (const char *const[]){__VA_ARGS__, NULL})

static void operators_have_their_precedence(void) {
    EXPECT('T', "1=1", "1 + 2 * 3 = 7", "(1 + 2) * 3 = 9", "7 - 2 - 1 = 4", "7 / 2 = 3",
           "7 / 2.0 = 3.5", "-7 % 4 = -3", "- -n = +5", "n-1=4", "1E2 = 100", ".5 = 5e-1",
           "-9223372036854775808 < 0", "TRUE OR FALSE AND FALSE", "NOT n = 4 AND yes", "n <> 4",
           "n != 4", "n >= 5", "n <= 5.0", "real > 2", "'a' + 'b' = 'ab'", "'B' < 'a'",
           "yes = true", "n IN (1, 2 + 3)", "s NOT IN ('a')", "newid() <> newid()",
           "newid() LIKE '________-____-4___-____-____________'");
    EXPECT('F', "1=0", "n > 5", "n < 5", "s = 'IT''S'", "(TRUE OR FALSE) AND FALSE",
           "9007199254740993 = 9007199254740992");
}

static void names_and_parameters_ignore_case(void) {
    EXPECT('T', "N = 5", "USER.n = 5", "[a b]]] = 1", "\"a b]\" = 1", "größe = 'äöü'", "p(key) = 5",
           "property('R' + 'eal') = 2.5", "sys.label = 'red'", "sys.[Subject] = 'red'",
           "n = @N and s = @text", "sys.EnqueuedTimeUtc = @t + @d", "sys.EnqueuedTimeUtc - @t = @d",
           "exists(nil)", "exists(sys.Label)", "not exists(sys.To)", "label is null",
           "notes is null", "p is null");
    CHECK(run("a = 2", "{\"A\":1,\"a\":2}") == 'T');
}

static void missing_values_are_unknown(void) {
    EXPECT('U', "x = 1", "x <> 1", "nil = NULL", "x + 1 > 0", "x LIKE '%'", "x IN (1)",
           "n IN (1, NULL)", "n NOT IN (1, x)", "x = 1 AND yes", "x = 1 OR NOT yes", "sys.To = 'a'",
           "n = '5'", "n LIKE '5'");
    EXPECT('T', "x IS NULL", "nil IS NULL", "n IS NOT NULL", "x = 1 OR yes", "n IN (NULL, 5)");
    EXPECT('F', "x = 1 AND n = 4", "EXISTS (x)");
}

static void like_matches_characters(void) {
    EXPECT('T', "s LIKE 'it%'", "s LIKE '%''_'", "größe LIKE '_ö_'", "'' LIKE '%%'",
           "'a%' LIKE 'a!%' ESCAPE '!'", "'aab' LIKE '%ab'", "s NOT LIKE 'IT%'",
           "'a!' LIKE 'a!!' ESCAPE '!'", "'a_' LIKE 'aä_' ESCAPE 'ä'");
    EXPECT('F', "s LIKE 'it'", "'ab' LIKE 'a!%' ESCAPE '!'", "'' LIKE '_'", "größe LIKE '______'");
}

static void errors_are_reported(void) {
    EXPECT('E', "1 / 0 = 1", "n % 0 = 1", "9223372036854775807 + 1 > 0",
           "-9223372036854775808 / -1 > 0", "s * 2 = 1", "p(1) = 1", "s LIKE 'a' ESCAPE 'ab'");
    EXPECT('S', "", "n =", "n == 5", "(n = 5", "n = 5)", "'a", "[a", "1 + 1", "n = 5 AND 3",
           "sys.Nothing = 1", "f(1) = 1", "a.b = 1", "@missing = 1", "n IN ()", "n IS 5", "n NOT 5",
           "9223372036854775808 > 0", "1e999 > 0", "5x = 1", "and = 1", "n = 5;", "\xff = 1");
    struct predicate_error error;
    CHECK(sql_filter_parse(span_str("a = 1 OR sys.x = 2"), NULL, &error) == NULL && error.at == 9);
}

static char *repeated(const char *before, const char *part, size_t count, const char *after) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_add_str(&text, before);
    for (size_t i = 0; i < count; i++)
        buf_add_str(&text, part);
    buf_add(&text, after, strlen(after) + 1);
    return (char *)text.p;
}

static void length_depth_and_work_are_limited(void) {
    char *texts[] = {
        repeated("s='", "ä", 1020, "'"),       repeated("s='", "ä", 1021, "'"),
        repeated("", "NOT ", 32, "yes"),       repeated("", "NOT ", 33, "yes"),
        repeated("0<1", "+1", 510, ""),        repeated("s LIKE '", "%a", 400, "b'"),
        repeated("s LIKE '%", "a", 900, "b'"), repeated("{\"s\":\"", "a", 60000, "\"}")};
    for (size_t i = 0; i < 5; i++)
        CHECK_EQ(run(texts[i], HEADERS), "FSTST"[i]);
    CHECK_EQ(run(texts[5], texts[7]), 'F');
    CHECK_EQ(run(texts[6], texts[7]), 'E');
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        free(texts[i]);
}

/* `check` is a filter on the changed message. */
static char act(const char *text, const char *check) {
    struct predicate_error invalid;
    struct sql_action *action = sql_action_parse(span_str(text), NULL, &invalid);
    if (action == NULL)
        return 'S';
    struct predicate *p = sql_filter_parse(span_str(check), NULL, &invalid);
    struct message_fields m = message_of(HEADERS);
    struct evaluation ev = {0};
    sql_action_run(action, span_str("r"), &m, &ev);
    char result = ev.error                                                         ? 'E'
                  : predicate_matches(p, &(struct predicate_input){.message = &m}) ? 'T'
                                                                                   : 'F';
    evaluation_release(&ev);
    predicate_free(p);
    sql_action_free(action);
    return result;
}

static void actions_change_a_message(void) {
    CHECK_EQ(act("SET a = n + 1; set b = a * 2 REMOVE N;",
                 "a = 6 AND b = 12 AND NOT EXISTS(n) AND RuleName = 'r'"),
             'T');
    CHECK_EQ(act("SET n = '7' SET real = 1 SET s = 3 SET yes = 'False'",
                 "n = 7 AND real / 2 = 0.5 AND s = '3' AND NOT yes"),
             'T');
    CHECK_EQ(act("SET sys.To = sys.Label + '!' REMOVE sys.Label",
                 "sys.To = 'red!' AND sys.Label IS NULL"),
             'T');
    CHECK_EQ(act("SET sys.TimeToLive = '1.00:01:02' SET p(key) = x",
                 "sys.TimeToLive = 86462000 AND n IS NULL"),
             'T');
    const char *const failing[] = {"SET n = 'five'", "SET n = 1.5", "SET yes = 1", "SET a = 1 / 0",
                                   "SET sys.TimeToLive = 'soon'"};
    for (size_t i = 0; i < sizeof failing / sizeof failing[0]; i++)
        CHECK_EQ(act(failing[i], "TRUE"), 'E');
    const char *const invalid[] = {
        "", "SET a", "SET a = ", "a = 1", "SET sys.Size = 1", "SET a = 1, b = 2", "REMOVE"};
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        CHECK_EQ(act(invalid[i], "TRUE"), 'S');
    char *doubling = repeated("", "SET s=s+s ", 100, "");
    CHECK_EQ(act(doubling, "TRUE"), 'E');
    free(doubling);
}

/* -- against a model --------------------------------------------------------------------------- */

static bool naive_like(const char *text, const char *pattern) {
    if (*pattern == '%')
        return naive_like(text, pattern + 1) || (*text && naive_like(text + 1, pattern));
    if (!*text || !*pattern)
        return !*text && !*pattern;
    return (*pattern == '_' || *pattern == *text) && naive_like(text + 1, pattern + 1);
}

/* Appends a random filter, and returns its value: 0 is false, 1 unknown and 2 true. */
static int generate(struct rng *rng, unsigned depth, struct buf *out) {
    uint64_t kind = rng_below(rng, depth > 0 ? 6 : 3);
    int a = (int)rng_below(rng, 7), b = (int)rng_below(rng, 3) + 1;
    if (kind == 0) {
        buf_printf(out, "x < %d", a);
        return 1;
    }
    if (kind == 1) {
        buf_printf(out, "%d + n * 2 %% %d >= n", a, b);
        return 2 * (a + 10 % b >= 5);
    }
    if (kind == 2) {
        char text[8] = {0}, pattern[8] = {0};
        for (int i = 0; i < a; i++)
            text[i] = "ab"[rng_below(rng, 2)];
        for (int i = 0; i < 2 * b - a % 2; i++)
            pattern[i] = "ab%%_"[rng_below(rng, 5)];
        buf_printf(out, "'%s' LIKE '%s'", text, pattern);
        return 2 * naive_like(text, pattern);
    }
    buf_add_str(out, kind == 3 ? "NOT (" : "(");
    int left = generate(rng, depth - 1, out), right = 0;
    if (kind != 3) {
        buf_add_str(out, kind == 4 ? " AND " : " OR ");
        right = generate(rng, depth - 1, out);
    }
    buf_add_byte(out, ')');
    return kind == 3 ? 2 - left : (kind == 4) == (left < right) ? left : right;
}

static void random_filters_agree_with_their_generator(void) {
    struct rng rng;
    struct buf text;
    rng_seed(&rng, 25);
    buf_init(&text, SIZE_MAX);
    for (int i = 0; i < 5000; i++) {
        buf_clear(&text);
        int wanted = generate(&rng, 4, &text);
        buf_add_byte(&text, '\0');
        EXPECT("FUT"[wanted], (const char *)text.p);
    }
    buf_release(&text);
}

int main(void) {
    buf_init(&table, SIZE_MAX);
    RUN(operators_have_their_precedence);
    RUN(names_and_parameters_ignore_case);
    RUN(missing_values_are_unknown);
    RUN(like_matches_characters);
    RUN(errors_are_reported);
    RUN(length_depth_and_work_are_limited);
    RUN(actions_change_a_message);
    RUN(random_filters_agree_with_their_generator);
    buf_release(&table);
    return check_done();
}
