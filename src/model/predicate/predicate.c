#include "model/predicate/predicate.h"

#include "base/mem.h"
#include "model/metadata/envelope.h"
#include "model/metadata/value.h"

#include <assert.h>
#include <stdlib.h>

struct node {
    enum predicate_op op;
    uint32_t left, right;
    uint32_t text_at, text_bytes; /* in `texts`, followed by NUL */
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

struct evaluation {
    const struct predicate *predicate;
    const struct predicate_input *input;
};

static const struct value unknown = {.type = VALUE_NULL};

static struct value boolean(bool b) {
    return (struct value){.type = VALUE_BOOLEAN, .integer = b};
}

static struct value string(struct span s) {
    return (struct value){.type = VALUE_STRING, .bytes = s};
}

static bool is_boolean(struct value v, bool b) {
    return v.type == VALUE_BOOLEAN && (v.integer != 0) == b;
}

static struct span text_of(const struct evaluation *ev, const struct node *n) {
    return span_of(ev->predicate->texts.p + n->text_at, n->text_bytes);
}

/* Without `scratch`, only reports whether the header exists: the result is unknown if not. */
static struct value header_text(const struct evaluation *ev, const struct node *n,
                                struct buf *scratch) {
    struct span name = text_of(ev, n), death;
    if (ev->input->deaths != NULL && envelope_death_header(ev->input->deaths, name, &death))
        return string(death);
    const struct json *header = json_get(ev->input->headers, (const char *)name.p);
    if (header == NULL)
        return unknown;
    if (json_is(header, JSON_STRING))
        return string(json_string(header));
    if (scratch == NULL)
        return boolean(true);
    json_dump_exact(header, scratch);
    return string(buf_span(scratch));
}

/* The result may point into `scratch`, which must be empty. Logical results do not use it. */
static struct value evaluate(const struct evaluation *ev, uint32_t index, struct buf *scratch);

/* AND and OR. One operand with the `decisive` value settles the result, even if the other is unknown. */
static struct value connect(const struct evaluation *ev, const struct node *n, bool decisive,
                            struct buf *scratch) {
    struct value left = evaluate(ev, n->left, scratch);
    if (is_boolean(left, decisive))
        return left;
    struct value right = evaluate(ev, n->right, scratch);
    if (is_boolean(right, decisive))
        return right;
    return is_boolean(left, !decisive) && is_boolean(right, !decisive) ? left : unknown;
}

static struct value compare(const struct evaluation *ev, const struct node *n) {
    struct buf scratch[2];
    buf_init(&scratch[0], SIZE_MAX);
    buf_init(&scratch[1], SIZE_MAX);
    struct value left = evaluate(ev, n->left, &scratch[0]);
    struct value right = evaluate(ev, n->right, &scratch[1]);
    struct value result = unknown;
    if (left.type == VALUE_STRING && right.type == VALUE_STRING) {
        if (n->op == PREDICATE_HAS_PREFIX && left.bytes.n > right.bytes.n)
            left.bytes.n = right.bytes.n;
        result = boolean(span_equal(left.bytes, right.bytes));
    }
    buf_release(&scratch[0]);
    buf_release(&scratch[1]);
    return result;
}

static struct value negate(struct value v) {
    return v.type == VALUE_BOOLEAN ? boolean(v.integer == 0) : unknown;
}

static struct value evaluate(const struct evaluation *ev, uint32_t index, struct buf *scratch) {
    const struct node *n = &ev->predicate->nodes[index];
    switch (n->op) {
    case PREDICATE_STRING:
        return string(text_of(ev, n));
    case PREDICATE_HEADER_EXISTS:
        return boolean(header_text(ev, n, NULL).type != VALUE_NULL);
    case PREDICATE_HEADER_TEXT:
        return header_text(ev, n, scratch);
    case PREDICATE_NOT:
        return negate(evaluate(ev, n->left, scratch));
    case PREDICATE_IS_TRUE:
        return boolean(is_boolean(evaluate(ev, n->left, scratch), true));
    case PREDICATE_AND:
    case PREDICATE_OR:
        return connect(ev, n, n->op == PREDICATE_OR, scratch);
    case PREDICATE_EQUAL:
    case PREDICATE_HAS_PREFIX:
        break;
    }
    return compare(ev, n);
}

bool predicate_matches(const struct predicate *p, const struct predicate_input *input) {
    assert(p->count > 0);
    const struct evaluation ev = {.predicate = p, .input = input};
    struct buf scratch;
    buf_init(&scratch, SIZE_MAX);
    bool matches = is_boolean(evaluate(&ev, p->count - 1, &scratch), true);
    buf_release(&scratch);
    return matches;
}
