#include "model/predicate/operators.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

struct value evaluation_fail(struct evaluation *ev, const char *error) {
    if (ev->error == NULL)
        ev->error = error;
    return value_unknown();
}

bool evaluation_spend(struct evaluation *ev, size_t steps) {
    ev->steps += steps;
    if (ev->steps > PREDICATE_STEPS_MAX)
        (void)evaluation_fail(ev, "the evaluation takes too many steps");
    return ev->steps <= PREDICATE_STEPS_MAX;
}

struct span evaluation_keep(struct evaluation *ev, struct buf *text) {
    ev->texts.max = SIZE_MAX;
    buf_add(&ev->texts, &text->p, sizeof text->p);
    return buf_span(text);
}

double value_real(struct value number) {
    if (number.type == VALUE_FLOAT || number.type == VALUE_DOUBLE)
        return number.real;
    if (number.type != VALUE_DECIMAL)
        return (double)number.integer;
    char text[32]; /* a division would round differently from a literal */
    snprintf(text, sizeof text, "%" PRId64 "e-%u", number.integer, number.scale);
    return strtod(text, NULL);
}

/* -- comparison -------------------------------------------------------------------------------- */

static struct value holds(enum predicate_op op, bool is_less, bool is_equal) {
    return value_boolean((op != PREDICATE_EQUAL && is_less) || (op != PREDICATE_LESS && is_equal));
}

struct value operator_compare(struct evaluation *ev, enum predicate_op op, struct value a,
                              struct value b) {
    if (value_is_integer(a) && value_is_integer(b))
        return holds(op, a.integer < b.integer, a.integer == b.integer);
    if (value_is_number(a) && value_is_number(b)) {
        double x = value_real(a), y = value_real(b);
        return holds(op, x < y, x <= y && x >= y);
    }
    if (a.type != b.type)
        return value_unknown();
    if (a.type == VALUE_TIMESTAMP || a.type == VALUE_BOOLEAN)
        return holds(op, a.integer < b.integer, a.integer == b.integer);
    if (a.type != VALUE_STRING && a.type != VALUE_BINARY)
        return value_unknown();
    (void)evaluation_spend(ev, (a.bytes.n < b.bytes.n ? a.bytes.n : b.bytes.n) / BYTES_PER_STEP);
    int order = span_compare(a.bytes, b.bytes);
    return holds(op, order < 0, order == 0);
}

/* -- arithmetic -------------------------------------------------------------------------------- */

static struct value calculate_integers(struct evaluation *ev, enum predicate_op op, int64_t a,
                                       int64_t b, enum value_type type) {
    struct value v = {.type = type};
    bool overflows;
    if (op == PREDICATE_ADD) {
        overflows = __builtin_add_overflow(a, b, &v.integer);
    } else if (op == PREDICATE_SUBTRACT) {
        overflows = __builtin_sub_overflow(a, b, &v.integer);
    } else if (op == PREDICATE_MULTIPLY) {
        overflows = __builtin_mul_overflow(a, b, &v.integer);
    } else if (b == 0) {
        return evaluation_fail(ev, "division by zero");
    } else {
        overflows = a == INT64_MIN && b == -1;
        v.integer = overflows ? 0 : op == PREDICATE_DIVIDE ? a / b : a % b;
    }
    return overflows ? evaluation_fail(ev, "integer overflow") : v;
}

static struct value calculate_reals(enum predicate_op op, double a, double b) {
    return (struct value){.type = VALUE_DOUBLE,
                          .real = op == PREDICATE_ADD        ? a + b
                                  : op == PREDICATE_SUBTRACT ? a - b
                                  : op == PREDICATE_MULTIPLY ? a * b
                                  : op == PREDICATE_DIVIDE   ? a / b
                                                             : fmod(a, b)};
}

static struct value concatenate(struct evaluation *ev, struct span a, struct span b) {
    if (!evaluation_spend(ev, a.n + b.n))
        return value_unknown();
    struct buf text;
    buf_init(&text, SIZE_MAX);
    (void)buf_reserve(&text, a.n + b.n);
    buf_add_span(&text, a);
    buf_add_span(&text, b);
    return value_string(evaluation_keep(ev, &text));
}

struct value operator_calculate(struct evaluation *ev, enum predicate_op op, struct value a,
                                struct value b) {
    if (a.type == VALUE_NULL || b.type == VALUE_NULL)
        return value_unknown();
    if (value_is_integer(a) && value_is_integer(b))
        return calculate_integers(ev, op, a.integer, b.integer, VALUE_INT64);
    if (value_is_number(a) && value_is_number(b))
        return calculate_reals(op, value_real(a), value_real(b));
    if (op == PREDICATE_ADD && a.type == VALUE_STRING && b.type == VALUE_STRING)
        return concatenate(ev, a.bytes, b.bytes);
    if (op == PREDICATE_SUBTRACT && a.type == VALUE_TIMESTAMP && b.type == VALUE_TIMESTAMP)
        return calculate_integers(ev, op, a.integer, b.integer, VALUE_INT64);
    if ((op == PREDICATE_ADD || op == PREDICATE_SUBTRACT) && a.type == VALUE_TIMESTAMP &&
        value_is_integer(b))
        return calculate_integers(ev, op, a.integer, b.integer, VALUE_TIMESTAMP);
    return evaluation_fail(ev, "an arithmetic operator does not apply to these types");
}

/* -- LIKE -------------------------------------------------------------------------------------- */

/* The UTF-8 sequence at an offset; empty at the end. */
static struct span character_at(struct span s, size_t at) {
    if (at >= s.n)
        return span_of(NULL, 0);
    size_t n = 1;
    while (n < 4 && at + n < s.n && (s.p[at + n] & 0xc0) == 0x80)
        n++;
    return span_of(s.p + at, n);
}

struct pattern_item {
    enum { ITEM_END, ITEM_LITERAL, ITEM_ANY_CHARACTER, ITEM_ANY_TEXT } kind;
    struct span literal;
    size_t next;
};

static struct pattern_item item_at(struct span pattern, size_t at, struct span escape) {
    struct span c = character_at(pattern, at);
    if (c.n == 0)
        return (struct pattern_item){.kind = ITEM_END};
    at += c.n;
    if (span_equal(c, escape) && at < pattern.n) {
        c = character_at(pattern, at);
        return (struct pattern_item){ITEM_LITERAL, c, at + c.n};
    }
    return (struct pattern_item){c.p[0] == '%'   ? ITEM_ANY_TEXT
                                 : c.p[0] == '_' ? ITEM_ANY_CHARACTER
                                                 : ITEM_LITERAL,
                                 c, at};
}

/* Backtracks only to the last %, so the steps are at most the product of the two lengths. */
static bool is_like(struct evaluation *ev, struct span text, struct span pattern,
                    struct span escape) {
    size_t t = 0, p = 0, retry_t = 0, retry_p = 0;
    while (evaluation_spend(ev, 1)) {
        const struct pattern_item item = item_at(pattern, p, escape);
        struct span c = character_at(text, t);
        if (item.kind == ITEM_ANY_TEXT) {
            p = retry_p = item.next;
            retry_t = t;
        } else if (c.n == 0) {
            return item.kind == ITEM_END;
        } else if (item.kind == ITEM_ANY_CHARACTER || span_equal(item.literal, c)) {
            p = item.next;
            t += c.n;
        } else if (retry_p == 0 || retry_p == pattern.n) {
            return retry_p > 0;
        } else {
            t = retry_t += character_at(text, retry_t).n;
            p = retry_p;
        }
    }
    return false;
}

struct value operator_like(struct evaluation *ev, struct value text, struct value pattern,
                           struct value escape) {
    if (text.type != VALUE_STRING || pattern.type != VALUE_STRING || escape.type == VALUE_NULL)
        return value_unknown();
    if (escape.type != VALUE_STRING || character_at(escape.bytes, 0).n != escape.bytes.n)
        return evaluation_fail(ev, "ESCAPE must be one character");
    return value_boolean(is_like(ev, text.bytes, pattern.bytes, escape.bytes));
}
