#include "model/predicate/predicate.h"

#include "base/hash.h"
#include "base/mem.h"
#include "model/metadata/envelope.h"
#include "model/predicate/equalities.h"
#include "model/predicate/operators.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

struct node {
    enum predicate_op op;
    uint32_t left, right;
    uint32_t text_at, text_bytes; /* in `texts`, followed by NUL */
    enum value_type type;         /* of a constant */
    union {
        int64_t integer;
        double real;
    };
};

struct predicate {
    struct node *nodes;
    uint32_t count, cap;
    struct buf texts;
};

/* -- building ---------------------------------------------------------------------------------- */

struct predicate *predicate_new(void) {
    struct predicate *p = mem_alloc(sizeof *p);
    buf_init(&p->texts, UINT32_MAX);
    return p;
}

void predicate_free(struct predicate *p) {
    if (p == NULL)
        return;
    buf_release(&p->texts);
    free(p->nodes);
    free(p);
}

static uint32_t add_node(struct predicate *p, struct node n) {
    if (p->count == p->cap) {
        p->cap = p->cap > 0 ? 2 * p->cap : 4;
        p->nodes = mem_grow(p->nodes, p->cap * sizeof n);
    }
    p->nodes[p->count] = n;
    return p->count++;
}

uint32_t predicate_add_leaf(struct predicate *p, enum predicate_op op, struct span text) {
    assert(op < PREDICATE_NOT);
    const struct node n = {
        .op = op, .text_at = (uint32_t)p->texts.n, .text_bytes = (uint32_t)text.n};
    buf_add_span(&p->texts, text);
    buf_add_byte(&p->texts, '\0');
    return add_node(p, n);
}

uint32_t predicate_add_constant(struct predicate *p, struct value v) {
    assert(v.type != VALUE_FLOAT && v.type != VALUE_DECIMAL);
    uint32_t index = predicate_add_leaf(p, PREDICATE_CONSTANT, v.bytes);
    p->nodes[index].type = v.type;
    if (v.type == VALUE_DOUBLE)
        p->nodes[index].real = v.real;
    else
        p->nodes[index].integer = v.integer;
    return index;
}

uint32_t predicate_add_unary(struct predicate *p, enum predicate_op op, uint32_t operand) {
    assert(op >= PREDICATE_NOT && op < PREDICATE_AND && operand < p->count);
    return add_node(p, (struct node){.op = op, .left = operand});
}

uint32_t predicate_add_binary(struct predicate *p, enum predicate_op op, uint32_t left,
                              uint32_t right) {
    assert(op >= PREDICATE_AND && left < p->count && right < p->count);
    return add_node(p, (struct node){.op = op, .left = left, .right = right});
}

/* -- evaluation -------------------------------------------------------------------------------- */

void evaluation_release(struct evaluation *ev) {
    for (size_t at = 0; at < ev->texts.n; at += sizeof(void *)) {
        void *text;
        memcpy(&text, ev->texts.p + at, sizeof text);
        free(text);
    }
    buf_release(&ev->texts);
}

static bool is_boolean(struct value v, bool b) {
    return v.type == VALUE_BOOLEAN && (v.integer != 0) == b;
}

static struct span text_of(const struct predicate *p, const struct node *n) {
    return span_of(p->texts.p + n->text_at, n->text_bytes);
}

static struct value header_text(struct evaluation *ev, struct span name, bool needs_text) {
    struct span death;
    if (ev->input->deaths != NULL && envelope_death_header(ev->input->deaths, name, &death))
        return value_string(death);
    struct typed_header h;
    if (message_header_find(ev->input->attributes, name, &h) && span_equal(h.name, name))
        return h.value;
    const struct json *header = json_get(ev->input->headers, (const char *)name.p);
    if (header == NULL)
        return value_unknown();
    const struct json *binary = json_count(header) == 1 ? json_get(header, "base64") : NULL;
    if (json_is(header, JSON_STRING) || json_is(binary, JSON_STRING))
        return value_string(json_string(binary != NULL ? binary : header));
    if (!needs_text)
        return value_boolean(true);
    struct buf text;
    buf_init(&text, SIZE_MAX);
    json_dump_exact(header, &text);
    return value_string(evaluation_keep(ev, &text));
}

/* A version 4 UUID. */
static struct value new_id(struct evaluation *ev) {
    uint64_t input[] = {ev->input->message->seed, ev->new_ids++};
    uint64_t a = hash64(span_of(input, sizeof input), 1),
             b = hash64(span_of(input, sizeof input), 2);
    struct buf text;
    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%08" PRIx64 "-%04" PRIx64 "-4%03" PRIx64 "-%04" PRIx64 "-%012" PRIx64,
               a >> 32, a >> 16 & 0xffff, a & 0xfff, b >> 50 | 0x8000, b & 0xffffffffffff);
    return value_string(evaluation_keep(ev, &text));
}

static struct value literal_value(const struct predicate *p, const struct node *n) {
    if (n->op == PREDICATE_STRING)
        return value_string(text_of(p, n));
    if (n->type == VALUE_DOUBLE)
        return (struct value){.type = n->type, .real = n->real};
    return (struct value){.type = n->type, .integer = n->integer, .bytes = text_of(p, n)};
}

static struct value evaluate_leaf(const struct predicate *p, const struct node *n,
                                  struct evaluation *ev) {
    if (n->op == PREDICATE_HEADER_EXISTS)
        return value_boolean(header_text(ev, text_of(p, n), false).type != VALUE_NULL);
    if (n->op == PREDICATE_HEADER_TEXT)
        return header_text(ev, text_of(p, n), true);
    if (n->op == PREDICATE_NEW_ID)
        return new_id(ev);
    return literal_value(p, n);
}

static bool find_property(struct evaluation *ev, struct value name, struct value *ret) {
    const struct message_fields *m = ev->input->message;
    struct typed_header h;
    if (name.type != VALUE_STRING && name.type != VALUE_NULL)
        (void)evaluation_fail(ev, "the name of a property must be a string");
    if (name.type != VALUE_STRING || !evaluation_spend(ev, m->headers.n / BYTES_PER_STEP) ||
        !(message_header_find(ev->input->attributes, name.bytes, &h) ||
          message_property_find(m, name.bytes, &h)))
        return false;
    *ret = h.value;
    return true;
}

static struct value evaluate_unary(enum predicate_op op, struct value v, struct evaluation *ev) {
    if (op == PREDICATE_NOT)
        return v.type == VALUE_BOOLEAN ? value_boolean(v.integer == 0) : value_unknown();
    if (op == PREDICATE_IS_TRUE)
        return value_boolean(is_boolean(v, true));
    if (op == PREDICATE_IS_NULL)
        return value_boolean(v.type == VALUE_NULL);
    if (op == PREDICATE_FIELD)
        return ev->input->message->fields[v.integer];
    struct value property = value_unknown();
    bool exists = find_property(ev, v, &property);
    return op == PREDICATE_PROPERTY ? property : value_boolean(exists);
}

/* AND and OR. One operand with the `decisive` value settles the result, even if the other is unknown. */
static struct value connect(const struct predicate *p, const struct node *n, struct value left,
                            struct evaluation *ev) {
    bool decisive = n->op == PREDICATE_OR;
    if (is_boolean(left, decisive))
        return left;
    struct value right = predicate_evaluate(p, n->right, ev);
    if (is_boolean(right, decisive))
        return right;
    return is_boolean(left, !decisive) && is_boolean(right, !decisive) ? left : value_unknown();
}

static struct value is_in(const struct predicate *p, uint32_t list, struct value v,
                          struct evaluation *ev) {
    struct value result = value_boolean(false);
    for (bool has_more = true; has_more; list = p->nodes[list].left) {
        has_more = p->nodes[list].op == PREDICATE_PAIR;
        struct value item = predicate_evaluate(p, has_more ? p->nodes[list].right : list, ev);
        struct value equal = operator_compare(ev, PREDICATE_EQUAL, v, item);
        if (is_boolean(equal, true))
            return equal;
        if (equal.type == VALUE_NULL)
            result = equal;
    }
    return result;
}

static struct value evaluate_binary(const struct predicate *p, const struct node *n,
                                    struct value left, struct evaluation *ev) {
    assert(n->op != PREDICATE_PAIR);
    if (n->op == PREDICATE_AND || n->op == PREDICATE_OR)
        return connect(p, n, left, ev);
    if (n->op == PREDICATE_IN)
        return is_in(p, n->right, left, ev);
    if (n->op == PREDICATE_LIKE) {
        struct value pattern = predicate_evaluate(p, p->nodes[n->right].left, ev);
        return operator_like(ev, left, pattern,
                             predicate_evaluate(p, p->nodes[n->right].right, ev));
    }
    struct value right = predicate_evaluate(p, n->right, ev);
    if (n->op >= PREDICATE_ADD)
        return operator_calculate(ev, n->op, left, right);
    if (n->op == PREDICATE_HAS_PREFIX && left.bytes.n > right.bytes.n)
        left.bytes.n = right.bytes.n;
    return operator_compare(ev, n->op == PREDICATE_HAS_PREFIX ? PREDICATE_EQUAL : n->op, left,
                            right);
}

struct value predicate_evaluate(const struct predicate *p, uint32_t node, struct evaluation *ev) {
    const struct node *n = &p->nodes[node];
    ev->steps++;
    if (n->op < PREDICATE_NOT)
        return evaluate_leaf(p, n, ev);
    struct value left = predicate_evaluate(p, n->left, ev);
    return n->op < PREDICATE_AND ? evaluate_unary(n->op, left, ev)
                                 : evaluate_binary(p, n, left, ev);
}

bool predicate_test(const struct predicate *p, const struct predicate_input *input, uint64_t *steps,
                    const char **ret_error) {
    assert(p->count > 0);
    struct evaluation ev = {.input = input};
    bool is_true = is_boolean(predicate_evaluate(p, p->count - 1, &ev), true);
    *steps += ev.steps;
    *ret_error = ev.error;
    evaluation_release(&ev);
    return is_true && *ret_error == NULL;
}

bool predicate_matches(const struct predicate *p, const struct predicate_input *input) {
    const char *error;
    uint64_t steps = 0;
    return predicate_test(p, input, &steps, &error);
}

/* -- required equalities ----------------------------------------------------------------------- */

/* Values that compare as equal have the same hash. */
static uint64_t value_hash(struct value v, uint64_t seed) {
    if (v.type == VALUE_STRING)
        return hash64(v.bytes, seed);
    const double number = value_is_number(v) ? value_real(v) + 0.0 : 0.0; /* -0 becomes 0 */
    return hash64(span_of(&number, sizeof number), seed);
}

static bool is_literal(const struct node *n) {
    return n->op == PREDICATE_STRING || n->op == PREDICATE_CONSTANT;
}

/* A run-time error sends a copy to the subscription, so such a predicate must always be evaluated. */
static bool may_fail(const struct predicate *p) {
    enum { NODES_MAX = 64, LOOKUPS_MAX = 6 }; /* too few to reach PREDICATE_STEPS_MAX */
    unsigned lookups = 0;
    for (const struct node *n = p->nodes; n < p->nodes + p->count; n++) {
        if ((n->op >= PREDICATE_ADD && n->op <= PREDICATE_REMAINDER) || n->op == PREDICATE_LIKE)
            return true;
        if (n->op != PREDICATE_PROPERTY && n->op != PREDICATE_HAS_PROPERTY)
            continue;
        const struct node *name = &p->nodes[n->left];
        if (!is_literal(name) || literal_value(p, name).type != VALUE_STRING)
            return true;
        lookups++;
    }
    return p->count > NODES_MAX || lookups > LOOKUPS_MAX;
}

static void add_equality(const struct predicate *p, const struct node *variable,
                         const struct node *literal, uint64_t seed, struct equalities *all) {
    struct predicate_operand operand = {.op = variable->op};
    if (!is_literal(literal) || all->count == EQUALITIES_MAX)
        return;
    if (variable->op == PREDICATE_HEADER_TEXT)
        operand.name = text_of(p, variable);
    else if (variable->op == PREDICATE_PROPERTY)
        operand.name = text_of(p, &p->nodes[variable->left]);
    else if (variable->op == PREDICATE_FIELD)
        operand.field = (enum message_field)p->nodes[variable->left].integer;
    else
        return;
    all->items[all->count++] =
        (struct equality){operand, value_hash(literal_value(p, literal), seed)};
}

static void find_equalities(const struct predicate *p, const struct node *n, uint64_t seed,
                            struct equalities *all) {
    const struct node *a = &p->nodes[n->left], *b = &p->nodes[n->right];
    if (n->op == PREDICATE_AND || n->op == PREDICATE_IS_TRUE)
        find_equalities(p, a, seed, all);
    if (n->op == PREDICATE_AND)
        find_equalities(p, b, seed, all);
    if (n->op == PREDICATE_EQUAL) {
        add_equality(p, a, b, seed, all);
        add_equality(p, b, a, seed, all);
    }
}

struct equalities predicate_equalities(const struct predicate *p, uint64_t seed) {
    struct equalities all = {0};
    if (!may_fail(p))
        find_equalities(p, &p->nodes[p->count - 1], seed, &all);
    return all;
}

uint64_t predicate_operand_hash(const struct predicate_operand *operand,
                                const struct predicate_input *input, uint64_t seed) {
    struct evaluation ev = {.input = input};
    struct value v = value_unknown();
    if (operand->op == PREDICATE_HEADER_TEXT)
        v = header_text(&ev, operand->name, true);
    else if (operand->op == PREDICATE_FIELD)
        v = input->message->fields[operand->field];
    else
        (void)find_property(&ev, value_string(operand->name), &v);
    const uint64_t hash = value_hash(v, seed);
    evaluation_release(&ev);
    return hash;
}
