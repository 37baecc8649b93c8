#include "model/metadata/header_table.h"

#include "base/be.h"
#include "model/metadata/properties.h"
#include "model/metadata/value.h"

#include <assert.h>
#include <float.h>
#include <math.h>

/* -- on the wire ----------------------------------------------------------------------------- */

/* Takes n bytes off the front; false when they are not there. */
static bool take(struct span *in, size_t n, struct span *ret) {
    if (in->n < n)
        return false;
    *ret = span_of(in->p, n);
    in->p += n;
    in->n -= n;
    return true;
}

static bool take_value(struct span *in, uint8_t *ret_letter, struct span *ret) {
    struct span letter, head;
    if (!take(in, 1, &letter))
        return false;
    int n = field_value_bytes(letter.p[0]);
    *ret_letter = letter.p[0];
    if (n == FIELD_UNKNOWN)
        return false;
    if (n != FIELD_HAS_LENGTH)
        return take(in, (size_t)n, ret);
    struct span at = *in;
    return take(&at, 4, &head) && take(in, (size_t)4 + be_get32(head.p), ret);
}

static bool take_name(struct span *in, struct span *ret) {
    struct span head;
    if (!take(in, 1, &head))
        return false;
    if (head.p[0] > 0 || in->n == 0 || in->p[0] != TABLE_LONG_NAME)
        return take(in, head.p[0], ret);
    return take(in, 5, &head) && take(in, be_get32(head.p + 1), ret) && ret->n > UINT8_MAX;
}

/* Takes nothing when there is no whole one. */
bool table_item_take(struct span *in, bool has_key, struct table_item *ret) {
    struct span at = *in;
    ret->key = (struct span){0};
    if (has_key && !take_name(&at, &ret->key))
        return false;
    if (!take_value(&at, &ret->letter, &ret->value))
        return false;
    ret->whole = span_of(in->p, (size_t)(at.p - in->p));
    *in = at;
    return true;
}

bool table_next(struct span *rest, struct table_item *ret) {
    return rest->n > 0 && table_item_take(rest, true, ret);
}

bool array_next(struct span *rest, struct table_item *ret) {
    return rest->n > 0 && table_item_take(rest, false, ret);
}

/* -- made from JSON -------------------------------------------------------------------------- */

static void add_long(uint8_t letter, struct span s, struct buf *out) {
    buf_add_byte(out, letter);
    be_add32(out, (uint32_t)s.n);
    buf_add_span(out, s);
}

void table_add_name(struct span name, struct buf *out) {
    bool is_long = name.n > UINT8_MAX;
    buf_add_byte(out, is_long ? 0 : (uint8_t)name.n);
    if (is_long)
        add_long(TABLE_LONG_NAME, name, out);
    else
        buf_add_span(out, name);
}

static size_t begin_long(struct buf *out) {
    be_add32(out, 0);
    return out->n;
}

static void end_long(struct buf *out, size_t start) {
    be_put32(out->p + start - 4, (uint32_t)(out->n - start));
}

/* True when v was bytes: then they are appended. */
static bool add_bytes(const struct json *v, struct buf *out) {
    const struct json *text = json_get(v, "base64");
    if (json_count(v) != 1 || !json_is(text, JSON_STRING))
        return false;
    size_t mark = out->n;
    buf_add_byte(out, 'x');
    size_t start = begin_long(out);
    if (base64_decode(json_string(text), out) != OK) {
        out->n = mark;
        return false;
    }
    end_long(out, start);
    return true;
}

static void add_object(const struct json *v, unsigned depth, struct buf *out);

static void add_value(const struct json *v, unsigned depth, struct buf *out) {
    switch (json_kind_of(v)) {
    case JSON_NULL:
        buf_add_byte(out, 'V');
        return;
    case JSON_BOOL:
        buf_add_byte(out, 't');
        buf_add_byte(out, json_bool(v) ? 1 : 0);
        return;
    case JSON_INTEGER:
        buf_add_byte(out, 'l');
        be_add64(out, (uint64_t)json_integer(v));
        return;
    case JSON_REAL: {
        double real = json_number(v);
        uint64_t bits;
        memcpy(&bits, &real, sizeof bits);
        buf_add_byte(out, 'd');
        be_add64(out, bits);
        return;
    }
    case JSON_STRING:
        add_long('S', json_string(v), out);
        return;
    case JSON_ARRAY:
    case JSON_OBJECT:
        break;
    }
    if (json_is(v, JSON_OBJECT) && add_bytes(v, out))
        return;
    if (depth >= PROPERTIES_DEPTH_MAX) {
        buf_add_byte(out, 'S');
        size_t text = begin_long(out);
        json_dump_exact(v, out);
        end_long(out, text);
        return;
    }
    if (json_is(v, JSON_OBJECT)) {
        buf_add_byte(out, 'F');
        add_object(v, depth + 1, out);
        return;
    }
    buf_add_byte(out, 'A');
    size_t start = begin_long(out);
    for (size_t i = 0; i < json_count(v); i++)
        add_value(json_at(v, i), depth + 1, out);
    end_long(out, start);
}

struct members {
    struct buf *out;
    unsigned depth;
};

static bool add_member(void *ctx, const char *name, const struct json *member) {
    struct members *m = ctx;
    struct span key = span_cut_utf8(span_str(name), 255);
    buf_add_byte(m->out, (uint8_t)key.n);
    buf_add_span(m->out, key);
    add_value(member, m->depth, m->out);
    return true;
}

static void add_object(const struct json *v, unsigned depth, struct buf *out) {
    struct members m = {.out = out, .depth = depth};
    size_t start = begin_long(out);
    json_each(v, add_member, &m);
    end_long(out, start);
}

void table_wire_from_json(const struct json *object, struct buf *out) {
    assert(json_is(object, JSON_OBJECT));
    add_object(object, 1, out);
}

struct span header_list_from_json(struct span text, struct buf *memory) {
    struct json_error error;
    struct json *object = json_parse(text, &error);
    buf_clear(memory);
    (void)buf_reserve(memory, 0); /* an empty list is not a missing one */
    for (size_t i = 0; i < json_count(object); i++) {
        table_add_name(json_name_at(object, i), memory);
        add_value(json_member_at(object, i), 1, memory);
    }
    json_free(object);
    return buf_span(memory);
}

/* -- changed as JSON ------------------------------------------------------------------------- */

/* Members are looked for from where the last one was found: both sides have them in one order. */
struct search {
    const struct json *object;
    size_t next;
};

static const struct json *find(struct search *s, struct span name) {
    size_t n = json_count(s->object);
    for (size_t k = 0; k < n; k++) {
        size_t i = s->next + k < n ? s->next + k : s->next + k - n;
        if (span_equal(json_name_at(s->object, i), name)) {
            s->next = i + 1 < n ? i + 1 : 0;
            return json_member_at(s->object, i);
        }
    }
    return NULL;
}

/* A number may be spelled differently, as 1.5 for 1.50, unless a double could hide a changed digit. */
static bool is_same(const struct json *a, const struct json *b) {
    if (json_is(a, JSON_REAL) && json_is(b, JSON_REAL) && json_real_text(a).n > DBL_DIG)
        return span_equal(json_real_text(a), json_real_text(b));
    struct buf texts[2];
    buf_init(&texts[0], SIZE_MAX);
    buf_init(&texts[1], SIZE_MAX);
    json_dump(a, &texts[0]);
    json_dump(b, &texts[1]);
    bool is_so = span_equal(buf_span(&texts[0]), buf_span(&texts[1]));
    buf_release(&texts[1]);
    buf_release(&texts[0]);
    return is_so;
}

static void add_double(double v, struct buf *out) {
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    buf_add_byte(out, 'd');
    be_add64(out, bits);
}

static void add_float(float v, struct buf *out) {
    uint32_t bits;
    memcpy(&bits, &v, sizeof bits);
    buf_add_byte(out, 'f');
    be_add32(out, bits);
}

static bool add_integer_as(uint8_t letter, int64_t n, struct buf *out) {
    unsigned bits = 8 * (unsigned)field_value_bytes(letter);
    bool is_unsigned = strchr("Bui", letter) != NULL;
    if (is_unsigned ? (uint64_t)n >> bits != 0 : (uint64_t)(n < 0 ? ~n : n) >> (bits - 1) != 0)
        return false;
    buf_add_byte(out, letter);
    for (; bits > 0; bits -= 8)
        buf_add_byte(out, (uint8_t)((uint64_t)n >> (bits - 8)));
    return true;
}

static bool add_decimal(const struct json *number, struct buf *out) {
    struct buf text;
    struct value decimal;
    buf_init(&text, SIZE_MAX);
    json_dump_exact(number, &text);
    bool fits = decimal_parse(buf_span(&text), &decimal);
    if (fits)
        value_encode(&decimal, out);
    buf_release(&text);
    return fits;
}

/* True when v could be appended under the letter that its entry had. */
static bool add_scalar_as(uint8_t letter, const struct json *v, struct buf *out) {
    bool is_integer = json_is(v, JSON_INTEGER);
    double real = is_integer || json_is(v, JSON_REAL) ? json_number(v) : NAN;
    if (is_integer && strchr("bBsuUIiLT", letter) != NULL)
        return add_integer_as(letter, json_integer(v), out);
    if (letter == 'D' && isfinite(real))
        return add_decimal(v, out);
    if (letter == 'd' && isfinite(real)) {
        add_double(real, out);
    } else if (letter == 'f' && fabs(real) <= (double)FLT_MAX) {
        add_float((float)real, out);
    } else {
        return false;
    }
    return true;
}

static void change_table(struct span wire, const struct json *shown, const struct json *wanted,
                         unsigned depth, struct buf *out);

static void change_array(struct span wire, const struct json *shown, const struct json *wanted,
                         unsigned depth, struct buf *out);

/* The letter and value of an entry. */
static void change_value(const struct table_item *item, const struct json *shown,
                         const struct json *wanted, unsigned depth, struct buf *out) {
    if (is_same(shown, wanted)) {
        buf_add(out, item->value.p - 1, item->value.n + 1);
    } else if (item->letter == 'F' && json_is(shown, JSON_OBJECT) && json_is(wanted, JSON_OBJECT)) {
        buf_add_byte(out, 'F');
        change_table(item->value, shown, wanted, depth + 1, out);
    } else if (item->letter == 'A' && json_is(shown, JSON_ARRAY) && json_is(wanted, JSON_ARRAY)) {
        buf_add_byte(out, 'A');
        change_array(item->value, shown, wanted, depth + 1, out);
    } else if (!add_scalar_as(item->letter, wanted, out)) {
        add_value(wanted, depth, out);
    }
}

static struct span without_length(struct span wire) {
    return wire.n > 4 ? span_of(wire.p + 4, wire.n - 4) : span_of(NULL, 0);
}

static void change_array(struct span wire, const struct json *shown, const struct json *wanted,
                         unsigned depth, struct buf *out) {
    struct span rest = without_length(wire);
    struct table_item item;
    size_t start = begin_long(out), i = 0;
    for (; i < json_count(wanted) && i < json_count(shown) && array_next(&rest, &item); i++)
        change_value(&item, json_at(shown, i), json_at(wanted, i), depth, out);
    for (; i < json_count(wanted); i++)
        add_value(json_at(wanted, i), depth, out);
    end_long(out, start);
}

static void change_table(struct span wire, const struct json *shown, const struct json *wanted,
                         unsigned depth, struct buf *out) {
    struct search old = {.object = shown}, new = {.object = wanted};
    struct span rest = without_length(wire);
    struct table_item item;
    size_t start = begin_long(out);
    while (table_next(&rest, &item)) {
        const struct json *was = find(&old, item.key);
        const struct json *is = was != NULL ? find(&new, item.key) : NULL;
        if (was == NULL) {
            buf_add_span(out, item.whole);
        } else if (is != NULL) {
            table_add_name(item.key, out);
            change_value(&item, was, is, depth, out);
        }
    }
    struct members m = {.out = out, .depth = depth};
    for (size_t i = 0; i < json_count(wanted); i++) {
        struct span name = json_name_at(wanted, i);
        if (find(&old, name) == NULL)
            add_member(&m, (const char *)name.p, json_member_at(wanted, i));
    }
    end_long(out, start);
}

void table_wire_change(struct span wire, const struct json *shown, const struct json *wanted,
                       struct buf *out) {
    assert(json_is(shown, JSON_OBJECT) && json_is(wanted, JSON_OBJECT));
    change_table(wire, shown, wanted, 1, out);
}
