#include "model/schema/protobuf.h"

#include "base/json.h"
#include "base/le.h"
#include "base/mem.h"
#include "base/protobuf_field.h"
#include "model/schema/decode_limits.h"

#include <math.h>
#include <stdlib.h>

static bool write_message(struct span data, unsigned depth, struct buf *out);

static int compare_fields(const void *left, const void *right) {
    const struct wire_field *a = left, *b = right;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    return (a->bytes.p > b->bytes.p) - (a->bytes.p < b->bytes.p);
}

static bool has_control_bytes(struct span bytes, bool allows_white_space) {
    for (size_t i = 0; i < bytes.n; i++)
        if (bytes.p[i] < ' ' && !(allows_white_space && memchr("\t\n\r", bytes.p[i], 3)))
            return true;
    return false;
}

/* Strings, bytes and messages share a wire type. Text without control characters takes precedence,
 * because the tags of fields 1 to 3 and all short lengths are control characters. */
static void write_bytes(struct span bytes, unsigned depth, struct buf *out) {
    bool is_text = !has_control_bytes(bytes, true) && span_is_utf8(bytes);
    if ((!is_text || has_control_bytes(bytes, false)) && write_message(bytes, depth + 1, out))
        return;
    struct json_writer w;
    json_writer_init(&w, out);
    if (is_text)
        json_put_string(&w, bytes);
    else
        json_put_base64(&w, bytes);
}

/* Integers and floats share the fixed-width types. Read as a float, a usual integer is extreme. */
static void write_fixed(struct span bytes, struct buf *out) {
    int64_t integer = bytes.n == 8 ? (int64_t)le_get64(bytes.p) : (int32_t)le_get32(bytes.p);
    double real;
    float narrow;
    memcpy(&real, &integer, sizeof real);
    memcpy(&narrow, &(int32_t){(int32_t)integer}, sizeof narrow);
    if (bytes.n == 4)
        real = narrow;
    struct json_writer w;
    json_writer_init(&w, out);
    if (!(fabs(real) >= 1e-9 && fabs(real) <= 1e15))
        json_put_i64(&w, integer);
    else if (bytes.n == 8)
        json_put_double(&w, real);
    else
        buf_printf(out, "%.7g", real);
}

static void write_value(const struct wire_field *f, unsigned depth, struct buf *out) {
    if (f->type == WIRE_VARINT)
        buf_add_i64(out, (int64_t)f->varint);
    else if (f->type == WIRE_BYTES)
        write_bytes(f->bytes, depth, out);
    else
        write_fixed(f->bytes, out);
}

/* Validates a level before it writes, so no output is ever discarded. */
static bool write_message(struct span data, unsigned depth, struct buf *out) {
    size_t count = 0;
    struct wire_field ignored;
    for (struct span rest = data; rest.n > 0; count++)
        if (depth > DECODE_DEPTH_MAX || !take_wire_field(&rest, &ignored))
            return false;
    struct wire_field *fields = mem_alloc((count + 1) * sizeof *fields); /* ends with number 0 */
    for (size_t i = 0; i < count; i++)
        (void)take_wire_field(&data, &fields[i]);
    qsort(fields, count, sizeof *fields, compare_fields);
    buf_add_byte(out, '{');
    for (size_t i = 0; i < count; i++) {
        bool is_first = i == 0 || fields[i - 1].number != fields[i].number;
        bool is_last = fields[i + 1].number != fields[i].number;
        if (i > 0)
            buf_add_byte(out, ',');
        if (is_first)
            buf_printf(out, "\"%u\":%s", fields[i].number, is_last ? "" : "[");
        write_value(&fields[i], depth, out);
        if (is_last && !is_first)
            buf_add_byte(out, ']');
    }
    buf_add_byte(out, '}');
    free(fields);
    return true;
}

bool protobuf_to_json(struct span data, struct buf *out) {
    return write_message(data, 0, out);
}
