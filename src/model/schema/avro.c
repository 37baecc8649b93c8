#include "model/schema/avro.h"

#include "base/le.h"
#include "base/varint.h"
#include "model/schema/decode_limits.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

struct decoder {
    struct span in;
    struct buf *out;
    struct span field; /* the innermost field that is being read */
    const char *error;
};

static bool decode(struct decoder *d, const struct avro_type *t, unsigned depth);

static bool fail(struct decoder *d, const char *error) {
    d->error = error;
    return false;
}

static bool read_long(struct decoder *d, int64_t *ret) {
    return take_zigzag(&d->in, ret) || fail(d, "truncated or invalid integer");
}

static bool read_fixed(struct decoder *d, uint64_t n, struct span *ret) {
    return take_bytes(&d->in, n, ret) || fail(d, "unexpected end of data");
}

static bool read_bytes(struct decoder *d, struct span *ret) {
    int64_t n;
    return read_long(d, &n) && read_fixed(d, (uint64_t)n, ret);
}

static void write_string(struct buf *out, struct span text) {
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, text);
}

/* Divides a big-endian number by 10 in place and returns the remainder. */
static unsigned divide_by_ten(uint8_t *number, size_t n) {
    unsigned rest = 0;
    for (size_t i = 0; i < n; i++) {
        rest = rest << 8 | number[i];
        number[i] = (uint8_t)(rest / 10);
        rest %= 10;
    }
    return rest;
}

/* `bytes` is a big-endian two's complement number. */
static void write_decimal(struct buf *out, struct span bytes, size_t scale) {
    uint8_t magnitude[AVRO_DECIMAL_BYTES_MAX], digits[3 * AVRO_DECIMAL_BYTES_MAX + AVRO_SCALE_MAX];
    bool is_negative = bytes.n > 0 && bytes.p[0] >= 0x80;
    unsigned carry = is_negative;
    for (size_t i = bytes.n; i-- > 0; carry >>= 8) {
        carry += is_negative ? 0xffU - bytes.p[i] : bytes.p[i];
        magnitude[i] = (uint8_t)carry;
    }
    size_t count = 0, first = 0;
    do {
        digits[count++] = (uint8_t)('0' + divide_by_ten(magnitude + first, bytes.n - first));
        while (first < bytes.n && magnitude[first] == 0)
            first++;
    } while (first < bytes.n || count <= scale);
    if (is_negative)
        buf_add_byte(out, '-');
    for (; count > 0; count--) {
        if (count == scale)
            buf_add_byte(out, '.');
        buf_add_byte(out, digits[count - 1]);
    }
}

static bool decode_bytes(struct decoder *d, const struct avro_type *t) {
    struct span bytes;
    if (!(t->kind == AVRO_FIXED ? read_fixed(d, t->size, &bytes) : read_bytes(d, &bytes)))
        return false;
    struct json_writer w;
    json_writer_init(&w, d->out);
    if (t->is_decimal && bytes.n <= AVRO_DECIMAL_BYTES_MAX)
        write_decimal(d->out, bytes, t->scale);
    else
        json_put_base64(&w, bytes);
    return true;
}

static bool decode_string(struct decoder *d) {
    struct span text;
    if (!read_bytes(d, &text))
        return false;
    if (!span_is_utf8(text))
        return fail(d, "invalid UTF-8");
    write_string(d->out, text);
    return true;
}

/* Widens a float by its decimal digits, so that 0.1f does not become 0.10000000149. */
static double widen(float value) {
    char text[32];
    for (int digits = FLT_DIG; digits <= FLT_DECIMAL_DIG; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, (double)value);
        if (strtof(text, NULL) == value)
            break;
    }
    return strtod(text, NULL);
}

static bool decode_real(struct decoder *d, size_t size) {
    struct span bytes;
    if (!read_fixed(d, size, &bytes))
        return false;
    double value;
    if (size == sizeof(float)) {
        float narrow;
        uint32_t bits = le_get32(bytes.p);
        memcpy(&narrow, &bits, sizeof narrow);
        value = widen(narrow);
    } else {
        uint64_t bits = le_get64(bytes.p);
        memcpy(&value, &bits, sizeof value);
    }
    struct json_writer w;
    json_writer_init(&w, d->out);
    if (isfinite(value))
        json_put_double(&w, value);
    else
        json_put_str(&w, isnan(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity");
    return true;
}

static bool decode_boolean(struct decoder *d) {
    struct span byte;
    if (!read_fixed(d, 1, &byte))
        return false;
    buf_add_str(d->out, *byte.p ? "true" : "false");
    return *byte.p <= 1 || fail(d, "invalid boolean");
}

static bool decode_integer(struct decoder *d, enum avro_kind kind) {
    int64_t value;
    if (!read_long(d, &value))
        return false;
    buf_add_i64(d->out, value);
    return kind == AVRO_LONG || (value >= INT32_MIN && value <= INT32_MAX) ||
           fail(d, "int out of range");
}

static bool decode_record(struct decoder *d, const struct avro_type *t, unsigned depth) {
    struct span outer = d->field;
    buf_add_byte(d->out, '{');
    for (size_t i = 0; i < t->count; i++) {
        if (i > 0)
            buf_add_byte(d->out, ',');
        d->field = t->members[i].name;
        write_string(d->out, d->field);
        buf_add_byte(d->out, ':');
        if (!decode(d, t->members[i].type, depth + 1))
            return false;
    }
    buf_add_byte(d->out, '}');
    d->field = outer;
    return true;
}

/* An enum or a union. */
static bool decode_choice(struct decoder *d, const struct avro_type *t, unsigned depth) {
    int64_t index;
    if (!read_long(d, &index))
        return false;
    if ((uint64_t)index >= t->count)
        return fail(d,
                    t->kind == AVRO_ENUM ? "enum index out of range" : "union index out of range");
    if (t->kind == AVRO_UNION)
        return decode(d, t->members[index].type, depth);
    write_string(d->out, t->members[index].name);
    return true;
}

/* An array or a map: blocks of items, ended by an empty block. */
static bool decode_blocks(struct decoder *d, const struct avro_type *t, unsigned depth) {
    bool is_map = t->kind == AVRO_MAP;
    buf_add_byte(d->out, is_map ? '{' : '[');
    size_t start = d->out->n;
    int64_t count, block_bytes;
    do {
        if (!read_long(d, &count) || (count < 0 && !read_long(d, &block_bytes)))
            return false;
        for (uint64_t left = count < 0 ? -(uint64_t)count : (uint64_t)count; left > 0; left--) {
            if (d->out->n > start)
                buf_add_byte(d->out, ',');
            if (is_map) {
                if (!decode_string(d))
                    return false;
                buf_add_byte(d->out, ':');
            }
            if (!decode(d, t->members->type, depth + 1))
                return false;
        }
    } while (count != 0);
    buf_add_byte(d->out, is_map ? '}' : ']');
    return true;
}

static bool decode(struct decoder *d, const struct avro_type *t, unsigned depth) {
    if (depth > DECODE_DEPTH_MAX)
        return fail(d, "nested too deeply");
    if (d->out->n > DECODE_JSON_BYTES_MAX)
        return fail(d, "decoded value too large");
    switch (t->kind) {
    case AVRO_NULL:
        break;
    case AVRO_BOOLEAN:
        return decode_boolean(d);
    case AVRO_INT:
    case AVRO_LONG:
        return decode_integer(d, t->kind);
    case AVRO_FLOAT:
        return decode_real(d, sizeof(float));
    case AVRO_DOUBLE:
        return decode_real(d, sizeof(double));
    case AVRO_BYTES:
    case AVRO_FIXED:
        return decode_bytes(d, t);
    case AVRO_STRING:
        return decode_string(d);
    case AVRO_RECORD:
        return decode_record(d, t, depth);
    case AVRO_ENUM:
    case AVRO_UNION:
        return decode_choice(d, t, depth);
    case AVRO_ARRAY:
    case AVRO_MAP:
        return decode_blocks(d, t, depth);
    }
    buf_add_str(d->out, "null");
    return true;
}

bool avro_to_json(const struct avro_schema *schema, struct span data, struct buf *out) {
    struct decoder d = {.in = data, .out = out, .error = "extra bytes after the value"};
    buf_clear(out);
    if (decode(&d, schema->root, 0) && d.in.n == 0)
        return true;
    buf_clear(out);
    buf_add_str(out, d.error);
    if (d.field.n > 0) {
        buf_add_str(out, " in field ");
        buf_add_span(out, d.field);
    }
    return false;
}

struct span avro_take(const struct avro_type *t, struct span *data) {
    struct buf ignored;
    buf_init(&ignored, SIZE_MAX);
    struct decoder d = {.in = *data, .out = &ignored};
    (void)decode(&d, t, 0);
    buf_release(&ignored);
    struct span value = span_of(data->p, data->n - d.in.n);
    *data = d.in;
    return value;
}
