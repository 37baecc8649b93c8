#include "wire/amqp1/values.h"

#include "base/ascii.h"
#include "base/be.h"
#include "wire/amqp1/convert.h"
#include "wire/amqp1/writer.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* -- scalars --------------------------------------------------------------------------------- */

/* The nearest type of the model, and whether it converts back to the same AMQP type. */
static const struct {
    enum value_type type;
    bool is_exact;
} mappings[] = {
    [AMQP1_NULL] = {VALUE_NULL, true},
    [AMQP1_BOOLEAN] = {VALUE_BOOLEAN, true},
    [AMQP1_UBYTE] = {VALUE_INT32, false},
    [AMQP1_USHORT] = {VALUE_INT32, false},
    [AMQP1_UINT] = {VALUE_INT64, false},
    [AMQP1_ULONG] = {VALUE_INT64, false},
    [AMQP1_BYTE] = {VALUE_INT32, false},
    [AMQP1_SHORT] = {VALUE_INT32, false},
    [AMQP1_INT] = {VALUE_INT32, true},
    [AMQP1_LONG] = {VALUE_INT64, true},
    [AMQP1_FLOAT] = {VALUE_FLOAT, true},
    [AMQP1_DOUBLE] = {VALUE_DOUBLE, true},
    [AMQP1_DECIMAL] = {VALUE_BINARY, false},
    [AMQP1_CHAR] = {VALUE_INT32, false},
    [AMQP1_TIMESTAMP] = {VALUE_TIMESTAMP, false},
    [AMQP1_UUID] = {VALUE_STRING, false},
    [AMQP1_BINARY] = {VALUE_BINARY, true},
    [AMQP1_STRING] = {VALUE_STRING, true},
    [AMQP1_SYMBOL] = {VALUE_STRING, false},
};

static double real_of(const struct amqp1_value *v) {
    const union {
        uint32_t bits;
        float value;
    } narrow = {.bits = (uint32_t)v->number};
    const union {
        uint64_t bits;
        double value;
    } wide = {.bits = v->number};
    return v->type == AMQP1_FLOAT ? (double)narrow.value : wide.value;
}

static void read_number_text(struct span text, struct amqp1_scalar *s) {
    if (decimal_parse(text, &s->value))
        return;
    char *end;
    errno = 0;
    s->value = (struct value){.type = VALUE_INT64, .integer = strtoll(s->text, &end, 10)};
    if (errno == 0 && *end == '\0')
        return;
    s->value = (struct value){.type = VALUE_STRING, .bytes = text};
    s->is_wide_number = isfinite(strtod(s->text, NULL)); /* JSON readers refuse other numbers */
}

static void read_character(uint64_t c, struct amqp1_scalar *s) {
    static const uint8_t lead[] = {0x00, 0xc0, 0xe0, 0xf0};
    if (c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
        return;
    size_t more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    for (size_t i = more; i > 0; i--, c >>= 6)
        s->text[i] = (char)(0x80 | (c & 0x3f));
    s->text[0] = (char)(lead[more] | c);
    s->value = (struct value){.type = VALUE_STRING, .bytes = span_of(s->text, more + 1)};
}

static void set_time(int64_t ms, struct amqp1_scalar *s) {
    s->value = (struct value){.type = VALUE_TIMESTAMP, .integer = ms / 1000};
    s->time_ms = ms;
}

enum amqp1_dotnet_type amqp1_dotnet_type_of(const struct amqp1_value *v) {
    if (v->type != AMQP1_DESCRIBED || amqp1_unwrap(v).type != AMQP1_LONG)
        return DOTNET_NONE;
    const struct amqp1_value name = amqp1_decode(span_of(v->encoded.p + 1, v->encoded.n - 1));
    return span_equal_str(name.bytes, "com.microsoft:datetime-offset") ? DOTNET_DATE_TIME_OFFSET
           : span_equal_str(name.bytes, "com.microsoft:timespan")      ? DOTNET_TIME_SPAN
                                                                       : DOTNET_NONE;
}

static void read_ticks(enum amqp1_dotnet_type type, int64_t ticks, struct amqp1_scalar *s) {
    if (type == DOTNET_DATE_TIME_OFFSET)
        set_time(ticks / DOTNET_TICKS_PER_MS - DOTNET_EPOCH_MS, s);
    else if (ticks % DOTNET_TICKS_PER_MS == 0)
        s->value.integer = ticks / DOTNET_TICKS_PER_MS;
    else
        s->value =
            (struct value){.type = VALUE_DOUBLE, .real = (double)ticks / DOTNET_TICKS_PER_MS};
}

struct amqp1_value amqp1_innermost(const struct amqp1_value *v) {
    struct amqp1_value inner = *v;
    while (inner.type == AMQP1_DESCRIBED)
        inner = amqp1_unwrap(&inner);
    return inner;
}

static bool read_scalar(const struct amqp1_value *outer, enum amqp1_conversion conversion,
                        struct amqp1_scalar *s) {
    const struct amqp1_value v = amqp1_innermost(outer);
    if (v.type >= AMQP1_LIST)
        return false;
    *s = (struct amqp1_scalar){
        .value = {.type = mappings[v.type].type, .integer = (int64_t)v.number, .bytes = v.bytes}};
    bool is_large = v.type == AMQP1_ULONG && v.number > INT64_MAX;
    if (v.type == AMQP1_FLOAT || v.type == AMQP1_DOUBLE) {
        s->value.real = real_of(&v);
    } else if (v.type == AMQP1_TIMESTAMP) {
        set_time((int64_t)v.number, s);
    } else if (v.type == AMQP1_UUID) {
        amqp1_uuid_format(v.bytes.p, s->text);
        s->value.bytes = span_of(s->text, AMQP1_UUID_TEXT_BYTES);
    } else if (conversion == CONVERSION_LEGACY) {
        if (is_large)
            s->value = (struct value){.type = VALUE_DOUBLE, .real = (double)v.number};
    } else if (is_large) {
        snprintf(s->text, sizeof s->text, "%" PRIu64, v.number);
        read_number_text(span_str(s->text), s);
    } else if (v.type == AMQP1_DECIMAL) {
        read_number_text(amqp1_decimal_format(v.bytes, s->text), s);
    } else if (v.type == AMQP1_CHAR) {
        read_character(v.number, s);
    } else if (amqp1_dotnet_type_of(outer) != DOTNET_NONE) {
        read_ticks(amqp1_dotnet_type_of(outer), (int64_t)v.number, s);
    }
    return true;
}

bool amqp1_scalar_read(const struct amqp1_value *v, struct amqp1_scalar *ret) {
    return read_scalar(v, CONVERSION_CURRENT, ret);
}

struct value amqp1_scalar_operand(const struct amqp1_scalar *s) {
    if (s->is_wide_number)
        return (struct value){.type = VALUE_DOUBLE, .real = strtod(s->text, NULL)};
    if (s->value.type == VALUE_TIMESTAMP)
        return (struct value){.type = VALUE_TIMESTAMP, .integer = s->time_ms};
    return s->value;
}

void amqp1_scalar_to_json(const struct amqp1_scalar *s, struct buf *out) {
    if (s->is_wide_number)
        buf_add_span(out, s->value.bytes);
    else
        value_to_json(&s->value, out);
}

/* -- to the model ---------------------------------------------------------------------------- */

struct span amqp1_key_name(const struct amqp1_value *key, struct buf *memory) {
    struct amqp1_scalar s;
    if (!amqp1_scalar_read(key, &s))
        s.value = (struct value){.type = VALUE_BINARY, .bytes = key->encoded};
    buf_clear(memory);
    if (s.value.type == VALUE_STRING)
        buf_add_span(memory, s.value.bytes);
    else if (s.value.type == VALUE_BINARY)
        base64_encode(s.value.bytes, memory);
    else
        value_to_json(&s.value, memory);
    return buf_span(memory);
}

/* A table has no place for a map entry with a long name. */
static void convert(const struct amqp1_value *v, enum amqp1_conversion conversion,
                    struct buf *out) {
    struct amqp1_scalar s;
    if (read_scalar(v, conversion, &s)) {
        value_encode(&s.value, out);
        return;
    }
    const struct amqp1_value container = amqp1_innermost(v);
    bool is_map = container.type == AMQP1_MAP;
    value_encode(&(struct value){.type = is_map ? VALUE_TABLE : VALUE_ARRAY}, out);
    size_t start = out->n;
    struct buf name = {.max = SIZE_MAX};
    struct amqp1_items items = amqp1_items_of(&container);
    struct amqp1_value key, item;
    while (is_map ? amqp1_next_entry(&items, &key, &item) : amqp1_next(&items, &item)) {
        if (is_map && (amqp1_key_name(&key, &name).n > NESTED_NAME_MAX ||
                       (conversion == CONVERSION_LEGACY && !amqp1_is_text(&key))))
            continue;
        if (is_map)
            table_add_name(buf_span(&name), out);
        convert(&item, conversion, out);
    }
    buf_release(&name);
    be_put32(out->p + start - 4, (uint32_t)(out->n - start));
}

bool amqp1_value_to_model(const struct amqp1_value *v, struct buf *out) {
    convert(v, CONVERSION_CURRENT, out);
    return v->type < AMQP1_LIST && mappings[v->type].is_exact &&
           (v->type != AMQP1_STRING || span_is_utf8(v->bytes));
}

bool amqp1_converts_to(const struct amqp1_value *v, enum amqp1_conversion conversion,
                       const struct table_item *item) {
    struct buf converted = {.max = SIZE_MAX};
    convert(v, conversion, &converted);
    bool is_same = converted.p[0] == item->letter &&
                   span_equal(span_of(converted.p + 1, converted.n - 1), item->value);
    buf_release(&converted);
    return is_same;
}

enum amqp1_conversion amqp1_conversion_of(const struct amqp1_value *original,
                                          const struct table_item *header) {
    return amqp1_converts_to(original, CONVERSION_CURRENT, header)  ? CONVERSION_CURRENT
           : amqp1_converts_to(original, CONVERSION_LEGACY, header) ? CONVERSION_LEGACY
                                                                    : CONVERSION_NONE;
}

/* -- from the model -------------------------------------------------------------------------- */

static void put_container(const struct value *v, unsigned depth, struct buf *out) {
    bool is_map = v->type == VALUE_TABLE;
    size_t mark = is_map ? amqp1_begin_map(out) : amqp1_begin_list(out);
    uint32_t count = 0;
    struct typed_header h;
    for (struct span rest = v->bytes;
         is_map ? typed_header_next(&rest, &h) : value_next(&rest, &h.value);) {
        if (is_map)
            amqp1_put_string(out, h.name);
        amqp1_value_from_model(&h.value, depth + 1, out);
        count += is_map ? 2 : 1;
    }
    amqp1_end_counted(out, mark, count);
}

static void put_json_text(const struct value *v, struct buf *out) {
    struct buf text;
    buf_init(&text, SIZE_MAX);
    value_to_json(v, &text);
    amqp1_put_string(out, buf_span(&text));
    buf_release(&text);
}

void amqp1_value_from_model(const struct value *v, unsigned depth, struct buf *out) {
    switch (v->type) {
    case VALUE_NULL:
        amqp1_put_null(out);
        break;
    case VALUE_BOOLEAN:
        amqp1_put_bool(out, v->integer != 0);
        break;
    case VALUE_INT32:
        amqp1_put_int(out, (int32_t)v->integer);
        break;
    case VALUE_INT64:
        amqp1_put_long(out, v->integer);
        break;
    case VALUE_FLOAT:
        amqp1_put_float(out, (float)v->real);
        break;
    case VALUE_DOUBLE:
        amqp1_put_double(out, v->real);
        break;
    case VALUE_DECIMAL:
        put_json_text(v, out);
        break;
    case VALUE_TIMESTAMP:
        amqp1_put_timestamp(out, (int64_t)((uint64_t)v->integer * 1000));
        break;
    case VALUE_STRING:
    case VALUE_BINARY:
        if (v->type == VALUE_STRING && span_is_utf8(v->bytes))
            amqp1_put_string(out, v->bytes);
        else
            amqp1_put_binary(out, v->bytes);
        break;
    case VALUE_ARRAY:
    case VALUE_TABLE:
        if (depth < AMQP1_DEPTH_MAX)
            put_container(v, depth, out);
        else
            put_json_text(v, out);
        break;
    }
}
