/* A recursive-descent parser. After an error every function returns quickly, and its result is meaningless. */
#include "model/predicate/sql.h"

#include "base/ascii.h"
#include "base/mem.h"
#include "model/predicate/operators.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

struct parser {
    struct span text;
    size_t at; /* never at white space */
    unsigned depth;
    bool has_new_id;
    const struct json *parameters;
    struct predicate *nodes;
    struct buf token;
    struct predicate_error error;
};

struct operand {
    uint32_t node;
    bool is_value; /* it can be neither true nor false */
};

/* -- tokens ------------------------------------------------------------------------------------ */

static struct operand fail_at(struct parser *p, size_t at, const char *text) {
    if (p->error.text == NULL)
        p->error = (struct predicate_error){.at = at, .text = text};
    p->at = p->text.n;
    return (struct operand){.node = predicate_add_constant(p->nodes, value_unknown())};
}

static struct operand fail(struct parser *p, const char *text) {
    return fail_at(p, p->at, text);
}

static uint8_t peek(const struct parser *p, size_t ahead) {
    return p->at + ahead < p->text.n ? p->text.p[p->at + ahead] : 0;
}

static void advance(struct parser *p, size_t n) {
    p->at += n;
    while (peek(p, 0) == ' ' || (peek(p, 0) >= '\t' && peek(p, 0) <= '\r'))
        p->at++;
}

static struct span next_word(const struct parser *p) {
    size_t n = 0;
    while (is_word(peek(p, n)) || peek(p, n) == '_')
        n++;
    return span_of(p->text.p + p->at, n);
}

/* Takes a keyword or a symbol, if it is next. */
static bool take(struct parser *p, const char *token) {
    struct span wanted = span_str(token);
    if (wanted.n > p->text.n - p->at ||
        !names_match(wanted,
                     is_letter(wanted.p[0]) ? next_word(p) : span_of(p->text.p + p->at, wanted.n)))
        return false;
    advance(p, wanted.n);
    return true;
}

/* Takes both tokens, or neither. */
static bool take_two(struct parser *p, const char *first, const char *second) {
    size_t start = p->at;
    if (take(p, first) && take(p, second))
        return true;
    p->at = start;
    return false;
}

static void close_parenthesis(struct parser *p) {
    if (!take(p, ")"))
        (void)fail(p, "expected )");
}

/* The text up to `closer`, which stands for itself if it is doubled. Valid until the next token is read. */
static struct span read_quoted(struct parser *p, uint8_t closer) {
    buf_clear(&p->token);
    for (size_t n = 1; p->at + n < p->text.n; n++) {
        if (peek(p, n) == closer && peek(p, ++n) != closer) {
            advance(p, n);
            return buf_span(&p->token);
        }
        buf_add_byte(&p->token, peek(p, n));
    }
    (void)fail(p, "the closing quote or bracket is missing");
    return span_of(NULL, 0);
}

/* -- values ------------------------------------------------------------------------------------ */

static struct operand constant(struct parser *p, struct value v) {
    return (struct operand){predicate_add_constant(p->nodes, v),
                            v.type != VALUE_BOOLEAN && v.type != VALUE_NULL};
}

static struct operand integer(struct parser *p, int64_t n) {
    return constant(p, (struct value){.type = VALUE_INT64, .integer = n});
}

static struct operand unary(struct parser *p, enum predicate_op op, struct operand a) {
    return (struct operand){.node = predicate_add_unary(p->nodes, op, a.node)};
}

static struct operand binary(struct parser *p, enum predicate_op op, struct operand a,
                             struct operand b) {
    return (struct operand){predicate_add_binary(p->nodes, op, a.node, b.node),
                            op >= PREDICATE_ADD && op <= PREDICATE_REMAINDER};
}

static struct operand new_id(struct parser *p) {
    p->has_new_id = true;
    return (struct operand){predicate_add_leaf(p->nodes, PREDICATE_NEW_ID, span_str("")), true};
}

static size_t skip_digits(const struct parser *p, size_t n) {
    while (is_digit(peek(p, n)))
        n++;
    return n;
}

static struct operand parse_number(struct parser *p) {
    size_t whole = skip_digits(p, peek(p, 0) == '-'), n = whole;
    if (peek(p, n) == '.')
        n = skip_digits(p, n + 1);
    size_t exponent = n + 1 + (peek(p, n + 1) == '+' || peek(p, n + 1) == '-');
    if ((peek(p, n) == 'e' || peek(p, n) == 'E') && is_digit(peek(p, exponent)))
        n = skip_digits(p, exponent);
    if (is_word(peek(p, n)) || peek(p, n) == '_')
        return fail(p, "invalid number");
    buf_clear(&p->token);
    buf_add(&p->token, p->text.p + p->at, n);
    buf_add_byte(&p->token, '\0');
    struct value v = {.type = n == whole ? VALUE_INT64 : VALUE_DOUBLE};
    errno = 0;
    if (n == whole)
        v.integer = strtoll((const char *)p->token.p, NULL, 10);
    else
        v.real = strtod((const char *)p->token.p, NULL);
    if (n == whole ? errno != 0 : !isfinite(v.real))
        return fail(p, "the number is out of range");
    advance(p, n);
    return constant(p, v);
}

bool sql_value_read(const struct json *v, struct value *ret) {
    const struct json *time = json_get(v, "timestamp_ms"), *duration = json_get(v, "duration_ms");
    if (json_count(v) == 1 && json_is(time ? time : duration, JSON_INTEGER))
        *ret = (struct value){.type = time ? VALUE_TIMESTAMP : VALUE_INT64,
                              .integer = json_integer(time ? time : duration)};
    else if (json_is(v, JSON_STRING))
        *ret = value_string(json_string(v));
    else if (json_is(v, JSON_INTEGER))
        *ret = (struct value){.type = VALUE_INT64, .integer = json_integer(v)};
    else if (json_is(v, JSON_REAL))
        *ret = (struct value){.type = VALUE_DOUBLE, .real = json_number(v)};
    else if (json_is(v, JSON_BOOL))
        *ret = value_boolean(json_bool(v));
    else if (json_is(v, JSON_NULL))
        *ret = value_unknown();
    else
        return false;
    return true;
}

/* The @ is optional in the names of `parameters`. */
static struct operand parse_parameter(struct parser *p) {
    size_t start = p->at++;
    struct span wanted = next_word(p);
    advance(p, wanted.n);
    for (size_t i = 0; wanted.n > 0 && i < json_count(p->parameters); i++) {
        struct span name = json_name_at(p->parameters, i);
        size_t prefix = name.n > 0 && name.p[0] == '@';
        struct value v;
        if (!names_match(span_of(name.p + prefix, name.n - prefix), wanted))
            continue;
        if (!sql_value_read(json_member_at(p->parameters, i), &v))
            return fail_at(p, start, "the parameter has an unsupported type");
        return constant(p, v);
    }
    return fail_at(p, start, "the parameter has no value");
}

/* -- names ------------------------------------------------------------------------------------- */

static struct operand parse_or(struct parser *p);

static struct operand nested(struct parser *p, struct operand (*parse)(struct parser *)) {
    if (p->depth == SQL_DEPTH_MAX)
        return fail(p, "the expression is nested more than 32 levels deep");
    p->depth++;
    struct operand result = parse(p);
    p->depth--;
    return result;
}

static bool is_keyword(struct span word) {
    static const char *const keywords[] = {"AND",  "OR",     "NOT",  "IS",    "NULL",  "IN",
                                           "LIKE", "ESCAPE", "TRUE", "FALSE", "EXISTS"};
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++)
        if (names_match(word, span_str(keywords[i])))
            return true;
    return false;
}

/* Sets `field`, or else `name`. */
static struct sql_statement parse_name(struct parser *p) {
    if (take_two(p, "property", "(") || take_two(p, "p", "(")) {
        uint32_t name = nested(p, parse_or).node;
        close_parenthesis(p);
        return (struct sql_statement){.field = -1, .name = name};
    }
    size_t start = p->at;
    bool is_system = take_two(p, "sys", "."), has_scope = is_system || take_two(p, "user", ".");
    struct span name = next_word(p);
    if (peek(p, 0) == '[' || peek(p, 0) == '"')
        name = read_quoted(p, peek(p, 0) == '[' ? ']' : '"');
    else if (name.n == 0 || is_digit(name.p[0]) || (!has_scope && is_keyword(name)))
        (void)fail(p, "expected a name or a value");
    else
        advance(p, name.n);
    int field = is_system ? message_field_parse(name) : -1;
    if (is_system && field < 0)
        (void)fail_at(p, start, "unknown system property");
    if (peek(p, 0) == '(' || peek(p, 0) == '.')
        (void)fail_at(p, start, "unknown function or scope");
    return (struct sql_statement){.field = field, .name = constant(p, value_string(name)).node};
}

static struct operand parse_property(struct parser *p, enum predicate_op op) {
    const struct sql_statement name = parse_name(p);
    if (name.field < 0)
        return unary(p, op, (struct operand){.node = name.name});
    struct operand field = unary(p, PREDICATE_FIELD, integer(p, name.field));
    field.is_value = true;
    return op == PREDICATE_PROPERTY ? field
                                    : unary(p, PREDICATE_NOT, unary(p, PREDICATE_IS_NULL, field));
}

/* -- expressions ------------------------------------------------------------------------------- */

static struct operand parse_factor(struct parser *p) {
    uint8_t c = peek(p, 0);
    if (is_digit(c) || ((c == '.' || c == '-') && is_digit(peek(p, 1))))
        return parse_number(p);
    if (c == '\'')
        return constant(p, value_string(read_quoted(p, c)));
    if (c == '@')
        return parse_parameter(p);
    if (take(p, "+") || take(p, "-")) {
        struct operand sign = integer(p, c == '-' ? -1 : 1);
        return binary(p, PREDICATE_MULTIPLY, sign, nested(p, parse_factor));
    }
    if (take(p, "TRUE") || take(p, "FALSE"))
        return constant(p, value_boolean(c == 't' || c == 'T'));
    if (take(p, "NULL"))
        return constant(p, value_unknown());
    struct operand inner;
    if (take(p, "("))
        inner = nested(p, parse_or);
    else if (take_two(p, "EXISTS", "("))
        inner = parse_property(p, PREDICATE_HAS_PROPERTY);
    else if (take_two(p, "newid", "("))
        inner = new_id(p);
    else
        return parse_property(p, PREDICATE_PROPERTY);
    close_parenthesis(p);
    return inner;
}

static struct operand parse_product(struct parser *p) {
    struct operand left = parse_factor(p);
    for (uint8_t c; (c = peek(p, 0)) == '*' || c == '/' || c == '%';) {
        advance(p, 1);
        left = binary(p,
                      c == '*'   ? PREDICATE_MULTIPLY
                      : c == '/' ? PREDICATE_DIVIDE
                                 : PREDICATE_REMAINDER,
                      left, parse_factor(p));
    }
    return left;
}

static struct operand parse_sum(struct parser *p) {
    struct operand left = parse_product(p);
    for (uint8_t c; (c = peek(p, 0)) == '+' || c == '-';) {
        advance(p, 1);
        left = binary(p, c == '+' ? PREDICATE_ADD : PREDICATE_SUBTRACT, left, parse_product(p));
    }
    return left;
}

static struct operand parse_in(struct parser *p, struct operand left) {
    if (!take(p, "("))
        return fail(p, "expected (");
    struct operand list = parse_sum(p);
    while (take(p, ","))
        list = binary(p, PREDICATE_PAIR, list, parse_sum(p));
    close_parenthesis(p);
    return binary(p, PREDICATE_IN, left, list);
}

static struct operand parse_like(struct parser *p, struct operand left) {
    struct operand pattern = parse_sum(p);
    struct operand escape =
        take(p, "ESCAPE") ? parse_sum(p) : constant(p, value_string(span_str("")));
    return binary(p, PREDICATE_LIKE, left, binary(p, PREDICATE_PAIR, pattern, escape));
}

static struct operand negate_if(struct parser *p, bool is_negated, struct operand a) {
    return is_negated ? unary(p, PREDICATE_NOT, a) : a;
}

static struct operand parse_comparison(struct parser *p) {
    static const struct {
        const char *symbol;
        enum predicate_op op;
        bool is_swapped, is_negated;
    } comparisons[] = {
        {"<>", PREDICATE_EQUAL, false, true},          {"!=", PREDICATE_EQUAL, false, true},
        {"<=", PREDICATE_LESS_OR_EQUAL, false, false}, {">=", PREDICATE_LESS_OR_EQUAL, true, false},
        {"<", PREDICATE_LESS, false, false},           {">", PREDICATE_LESS, true, false},
        {"=", PREDICATE_EQUAL, false, false},
    };
    struct operand left = parse_sum(p);
    for (size_t i = 0; i < sizeof comparisons / sizeof comparisons[0]; i++) {
        if (!take(p, comparisons[i].symbol))
            continue;
        struct operand right = parse_sum(p);
        bool is_swapped = comparisons[i].is_swapped;
        return negate_if(
            p, comparisons[i].is_negated,
            binary(p, comparisons[i].op, is_swapped ? right : left, is_swapped ? left : right));
    }
    bool is_null_test = take(p, "IS"), is_negated = take(p, "NOT");
    if (is_null_test)
        return take(p, "NULL") ? negate_if(p, is_negated, unary(p, PREDICATE_IS_NULL, left))
                               : fail(p, "expected NULL");
    if (take(p, "IN"))
        return negate_if(p, is_negated, parse_in(p, left));
    if (take(p, "LIKE"))
        return negate_if(p, is_negated, parse_like(p, left));
    return is_negated ? fail(p, "expected IN or LIKE") : left;
}

static struct operand condition(struct parser *p, struct operand a) {
    return a.is_value ? fail(p, "expected a comparison") : a;
}

static struct operand parse_not(struct parser *p) {
    return take(p, "NOT") ? unary(p, PREDICATE_NOT, condition(p, nested(p, parse_not)))
                          : parse_comparison(p);
}

static struct operand parse_chain(struct parser *p, const char *keyword, enum predicate_op op,
                                  struct operand (*parse)(struct parser *)) {
    struct operand left = parse(p);
    while (take(p, keyword)) {
        left = condition(p, left);
        left = binary(p, op, left, condition(p, parse(p)));
    }
    return left;
}

static struct operand parse_and(struct parser *p) {
    return parse_chain(p, "AND", PREDICATE_AND, parse_not);
}

static struct operand parse_or(struct parser *p) {
    return parse_chain(p, "OR", PREDICATE_OR, parse_and);
}

/* -- filters and actions ----------------------------------------------------------------------- */

static struct parser parser_begin(struct span text, const struct json *parameters) {
    struct parser p = {.text = text.n > 0 ? text : span_str(""),
                       .parameters = parameters,
                       .nodes = predicate_new()};
    buf_init(&p.token, SIZE_MAX);
    size_t characters = 0;
    for (size_t i = 0; i < text.n; i++)
        characters += (text.p[i] & 0xc0) != 0x80;
    if (!span_is_utf8(text))
        (void)fail(&p, "the text is not UTF-8");
    if (characters > SQL_CHARACTERS_MAX)
        (void)fail(&p, "the text is longer than 1024 characters");
    advance(&p, 0);
    return p;
}

static struct predicate *parser_end(struct parser *p, struct predicate_error *ret_error) {
    if (p->at < p->text.n)
        (void)fail(p, "expected an operator or the end");
    buf_release(&p->token);
    if (p->error.text == NULL)
        return p->nodes;
    *ret_error = p->error;
    predicate_free(p->nodes);
    return NULL;
}

struct predicate *sql_filter_parse(struct span text, const struct json *parameters,
                                   struct predicate_error *ret_error) {
    struct parser p = parser_begin(text, parameters);
    const struct operand root = parse_or(&p);
    if (p.at == p.text.n)
        (void)condition(&p, root);
    return parser_end(&p, ret_error);
}

static struct sql_statement parse_statement(struct parser *p) {
    bool is_set = take(p, "SET");
    if (!is_set && !take(p, "REMOVE"))
        (void)fail(p, "expected SET or REMOVE");
    size_t start = p->at;
    struct sql_statement s = parse_name(p);
    if (s.field > FIELD_TIME_TO_LIVE)
        (void)fail_at(p, start, "this system property cannot be changed");
    if (is_set && !take(p, "="))
        (void)fail(p, "expected =");
    s.value = is_set ? parse_or(p).node : SQL_REMOVE;
    while (take(p, ";")) {}
    return s;
}

struct sql_action *sql_action_parse(struct span text, const struct json *parameters,
                                    struct predicate_error *ret_error) {
    struct parser p = parser_begin(text, parameters);
    struct sql_action *action = mem_alloc(sizeof *action);
    do {
        action->statements =
            mem_grow(action->statements, (action->count + 1) * sizeof *action->statements);
        action->statements[action->count++] = parse_statement(&p);
    } while (p.at < p.text.n);
    action->has_new_id = p.has_new_id;
    action->nodes = parser_end(&p, ret_error);
    if (action->nodes != NULL)
        return action;
    sql_action_free(action);
    return NULL;
}

void sql_action_free(struct sql_action *action) {
    if (action == NULL)
        return;
    predicate_free(action->nodes);
    free(action->statements);
    free(action);
}
