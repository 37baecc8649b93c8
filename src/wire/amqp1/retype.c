#include "wire/amqp1/retype.h"

#include "base/be.h"
#include "base/number.h"
#include "wire/amqp1/convert.h"
#include "wire/amqp1/writer.h"

#include <ctype.h>
#include <math.h>

/* -- scalars --------------------------------------------------------------------------------- */

/* The format code that holds every value of the type. */
static uint8_t widest_code(const struct amqp1_value *v) {
    static const uint8_t codes[] = {
        [AMQP1_NULL] = 0x40,   [AMQP1_BOOLEAN] = 0x56, [AMQP1_UBYTE] = 0x50,
        [AMQP1_USHORT] = 0x60, [AMQP1_UINT] = 0x70,    [AMQP1_ULONG] = 0x80,
        [AMQP1_BYTE] = 0x51,   [AMQP1_SHORT] = 0x61,   [AMQP1_INT] = 0x71,
        [AMQP1_LONG] = 0x81,   [AMQP1_FLOAT] = 0x72,   [AMQP1_DOUBLE] = 0x82,
        [AMQP1_CHAR] = 0x73,   [AMQP1_UUID] = 0x98,    [AMQP1_TIMESTAMP] = 0x83,
        [AMQP1_BINARY] = 0xb0, [AMQP1_STRING] = 0xb1,  [AMQP1_SYMBOL] = 0xb3,
    };
    if (v->type == AMQP1_DECIMAL)
        return v->bytes.n == 4 ? 0x74 : v->bytes.n == 8 ? 0x84 : 0x94;
    return codes[v->type];
}

/* Of the codes from 0x50 to 0x9f. */
static size_t width_of(uint8_t code) {
    return (size_t)1 << ((code >> 4) - 5);
}

static void add_integer(uint64_t n, size_t width, struct buf *out) {
    while (width-- > 0)
        buf_add_byte(out, (uint8_t)(n >> 8 * width));
}

static bool is_integer(const struct value *v) {
    return v->type == VALUE_INT32 || v->type == VALUE_INT64 || v->type == VALUE_TIMESTAMP;
}

static bool add_whole_number(const struct amqp1_value *original, const struct value *v,
                             struct span digits, struct buf *out) {
    size_t width = width_of(widest_code(original));
    uint64_t max = UINT64_MAX >> (64 - 8 * width), n = (uint64_t)v->integer;
    bool fits = original->type <= AMQP1_ULONG
                    ? number_parse(digits, max, &n)
                    : is_integer(v) && (v->integer < 0 ? ~n : n) <= max / 2;
    if (fits)
        add_integer(n, width, out);
    return fits;
}

/* Appends (v + offset) * factor. */
static bool add_scaled(const struct value *v, int64_t offset, int64_t factor, struct buf *out) {
    int64_t n;
    if (!is_integer(v) || __builtin_add_overflow(v->integer, offset, &n) ||
        __builtin_mul_overflow(n, factor, &n))
        return false;
    be_add64(out, (uint64_t)n);
    return true;
}

static bool add_ticks(enum amqp1_dotnet_type type, const struct value *v, struct buf *out) {
    if (type == DOTNET_DATE_TIME_OFFSET)
        return add_scaled(v, DOTNET_EPOCH_MS / 1000, INT64_C(1000) * DOTNET_TICKS_PER_MS, out);
    double ticks = v->real * DOTNET_TICKS_PER_MS;
    if (v->type != VALUE_DOUBLE || !(fabs(ticks) < (double)INT64_MAX))
        return add_scaled(v, 0, DOTNET_TICKS_PER_MS, out);
    be_add64(out, (uint64_t)llround(ticks));
    return true;
}

static bool add_character(struct span utf8, struct buf *out) {
    size_t length = utf8.n == 0 || utf8.p[0] < 0x80 ? 1
                    : utf8.p[0] < 0xe0              ? 2
                    : utf8.p[0] < 0xf0              ? 3
                                                    : 4;
    if (utf8.n != length)
        return false;
    uint32_t c = length == 1 ? utf8.p[0] : utf8.p[0] & 0x7fU >> length;
    for (size_t i = 1; i < length; i++)
        c = c << 6 | (utf8.p[i] & 0x3fU);
    be_add32(out, c);
    return true;
}

static bool add_uuid(struct span text, struct buf *out) {
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    uint8_t uuid[AMQP1_UUID_BYTES] = {0};
    if (text.n != AMQP1_UUID_TEXT_BYTES)
        return false;
    for (size_t i = 0, n = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (form[i] == '-' ? c != '-' : !isxdigit(c))
            return false;
        if (c != '-')
            uuid[n / 2] =
                (uint8_t)(uuid[n / 2] << 4 | (c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10));
        n += c != '-';
    }
    buf_add(out, uuid, sizeof uuid);
    return true;
}

static bool is_ascii(struct span text) {
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] >= 0x80)
            return false;
    return true;
}

/* The content that follows the widest code of the original's type. */
static bool add_content(const struct amqp1_value *original, const struct table_item *item,
                        const struct value *v, struct span digits, struct buf *out) {
    enum amqp1_type type = original->type;
    bool is_text = v->type == VALUE_STRING && span_is_utf8(v->bytes);
    if (type >= AMQP1_UBYTE && type <= AMQP1_LONG)
        return add_whole_number(original, v, digits, out);
    if (type == AMQP1_DECIMAL)
        return digits.n > 0 && amqp1_decimal_encode(digits, original->bytes.n, out);
    if (type == AMQP1_TIMESTAMP)
        return add_scaled(v, 0, 1000, out);
    if (type == AMQP1_CHAR || type == AMQP1_UUID)
        return is_text && (type == AMQP1_CHAR ? add_character : add_uuid)(v->bytes, out);
    /* The remaining types have the same content in a field table. */
    bool fits = type == AMQP1_STRING    ? is_text
                : type == AMQP1_SYMBOL  ? is_text && is_ascii(v->bytes)
                : type == AMQP1_BINARY  ? v->type == VALUE_BINARY
                : type == AMQP1_FLOAT   ? v->type == VALUE_FLOAT
                : type == AMQP1_DOUBLE  ? v->type == VALUE_DOUBLE
                : type == AMQP1_BOOLEAN ? v->type == VALUE_BOOLEAN
                                        : v->type == VALUE_NULL;
    if (fits)
        buf_add_span(out, item->value);
    return fits;
}

static bool put_content(const struct amqp1_retyping *r, const struct amqp1_value *original,
                        const struct table_item *item) {
    const struct value v = value_decode(item);
    struct buf digits = {.max = SIZE_MAX};
    if (r->digits.n > 0)
        buf_add_span(&digits, r->digits);
    else if (v.type >= VALUE_INT32 && v.type <= VALUE_DECIMAL && isfinite(v.real))
        value_to_json(&v, &digits);
    bool fits = add_content(original, item, &v, buf_span(&digits), r->out);
    buf_release(&digits);
    return fits;
}

/* -- containers ------------------------------------------------------------------------------ */

static bool put_typed(const struct amqp1_retyping *r, const struct amqp1_value *original,
                      const struct table_item *item, unsigned depth);

/* `original` is NULL for a new item. */
static void put_item(const struct amqp1_retyping *r, const struct amqp1_value *original,
                     const struct table_item *item, unsigned depth) {
    const struct value v = value_decode(item);
    if (original != NULL && original->encoded.n > 0 &&
        amqp1_converts_to(original, r->conversion, item))
        buf_add_span(r->out, original->encoded);
    else if (original == NULL || !put_typed(r, original, item, depth))
        amqp1_value_from_model(&v, depth, r->out);
}

static void put_list(const struct amqp1_retyping *r, const struct amqp1_value *original,
                     struct span values, unsigned depth) {
    size_t mark = amqp1_begin_list(r->out);
    struct amqp1_items items = amqp1_items_of(original);
    struct amqp1_value old;
    for (struct table_item item; array_next(&values, &item);)
        put_item(r, amqp1_next(&items, &old) ? &old : NULL, &item, depth + 1);
    amqp1_end(r->out, mark);
}

/* False unless all values fit the scalar type of the elements. */
static bool put_array(const struct amqp1_retyping *r, const struct amqp1_value *original,
                      struct span values) {
    struct amqp1_items items = amqp1_items_of(original), first = items;
    struct amqp1_value element, old;
    if (!amqp1_next(&first, &element) || element.type == AMQP1_NULL || element.type >= AMQP1_LIST)
        return false;
    uint8_t code = widest_code(&element);
    size_t mark = amqp1_begin_array(r->out, (enum amqp1_code)code);
    uint32_t count = 0;
    for (struct table_item item; array_next(&values, &item); count++) {
        if (amqp1_next(&items, &old) && code < AMQP1_CODE_BINARY8 &&
            old.bytes.n == width_of(code) && amqp1_converts_to(&old, r->conversion, &item)) {
            buf_add_span(r->out, old.bytes);
        } else if (!put_content(r, &element, &item)) {
            r->out->n = mark;
            return false;
        }
    }
    amqp1_end_counted(r->out, mark, count);
    return true;
}

/* An edit keeps the order of a table and appends new members, so one pass pairs them with the map's entries. */
static void put_map(const struct amqp1_retyping *r, const struct amqp1_value *original,
                    struct span members, unsigned depth) {
    size_t mark = amqp1_begin_map(r->out);
    struct buf name = {.max = SIZE_MAX};
    struct amqp1_items entries = amqp1_items_of(original);
    for (struct table_item item; table_next(&members, &item);) {
        struct amqp1_value key, old;
        bool is_found = false;
        while (!is_found && amqp1_next_entry(&entries, &key, &old))
            is_found = span_equal(amqp1_key_name(&key, &name), item.key);
        if (is_found)
            buf_add_span(r->out, key.encoded);
        else
            amqp1_put_string(r->out, item.key);
        put_item(r, is_found ? &old : NULL, &item, depth + 1);
    }
    buf_release(&name);
    amqp1_end(r->out, mark);
}

static bool put_container(const struct amqp1_retyping *r, const struct amqp1_value *original,
                          const struct value *v, unsigned depth) {
    const struct amqp1_retyping nested = {.conversion = r->conversion, .out = r->out};
    if (v->type != (original->type == AMQP1_MAP ? VALUE_TABLE : VALUE_ARRAY))
        return false;
    if (original->type == AMQP1_MAP)
        put_map(&nested, original, v->bytes, depth);
    else if (original->type == AMQP1_LIST || !put_array(&nested, original, v->bytes))
        put_list(&nested, original, v->bytes, depth);
    return true;
}

static bool put_typed(const struct amqp1_retyping *r, const struct amqp1_value *original,
                      const struct table_item *item, unsigned depth) {
    const struct value v = value_decode(item);
    size_t start = r->out->n;
    bool fits;
    if (original->type == AMQP1_DESCRIBED) {
        const struct amqp1_value inner = amqp1_unwrap(original);
        enum amqp1_dotnet_type dotnet = amqp1_dotnet_type_of(original);
        buf_add(r->out, original->encoded.p, original->encoded.n - original->bytes.n);
        if (dotnet != DOTNET_NONE && r->conversion == CONVERSION_CURRENT) {
            buf_add_byte(r->out, AMQP1_CODE_LONG);
            fits = add_ticks(dotnet, &v, r->out);
        } else {
            fits = put_typed(r, &inner, item, depth + 1);
        }
    } else if (original->type >= AMQP1_LIST) {
        fits = put_container(r, original, &v, depth);
    } else {
        buf_add_byte(r->out, widest_code(original));
        fits = put_content(r, original, item);
    }
    if (fits)
        return true;
    r->out->n = start;
    /* The default type of a decimal is a string, so a wider decimal is closer to the original. */
    const struct amqp1_value decimal128 = {.type = AMQP1_DECIMAL, .bytes.n = 16};
    return original->type == AMQP1_DECIMAL && original->bytes.n < decimal128.bytes.n &&
           put_typed(r, &decimal128, item, depth);
}

bool amqp1_retype(const struct amqp1_retyping *r, const struct amqp1_value *original,
                  const struct table_item *changed) {
    return put_typed(r, original, changed, 1);
}
