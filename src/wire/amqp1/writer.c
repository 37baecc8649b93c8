#include "wire/amqp1/writer.h"

#include "base/be.h"
#include "wire/amqp1/reader.h"

#include <assert.h>

enum { CONTAINER_HEAD_BYTES = 9 }; /* code, size, count */

static inline void put8(struct buf *out, uint8_t code, uint8_t v) {
    be_add16(out, (uint16_t)(code << 8 | v));
}

static inline void put32(struct buf *out, uint8_t code, uint32_t v) {
    buf_add_byte(out, code);
    be_add32(out, v);
}

static inline void put64(struct buf *out, uint8_t code, uint64_t v) {
    buf_add_byte(out, code);
    be_add64(out, v);
}

static void put_bytes(struct buf *out, uint8_t short_code, uint8_t long_code, struct span v) {
    if (v.n <= UINT8_MAX)
        put8(out, short_code, (uint8_t)v.n);
    else
        put32(out, long_code, (uint32_t)v.n);
    buf_add_span(out, v);
}

void amqp1_put_null(struct buf *out) {
    buf_add_byte(out, AMQP1_CODE_NULL);
}

void amqp1_put_bool(struct buf *out, bool v) {
    buf_add_byte(out, v ? AMQP1_CODE_TRUE : AMQP1_CODE_FALSE);
}

void amqp1_put_ubyte(struct buf *out, uint8_t v) {
    put8(out, AMQP1_CODE_UBYTE, v);
}

void amqp1_put_ushort(struct buf *out, uint16_t v) {
    buf_add_byte(out, AMQP1_CODE_USHORT);
    be_add16(out, v);
}

void amqp1_put_uint(struct buf *out, uint32_t v) {
    if (v == 0)
        buf_add_byte(out, AMQP1_CODE_UINT0);
    else if (v <= UINT8_MAX)
        put8(out, AMQP1_CODE_UINT8, (uint8_t)v);
    else
        put32(out, AMQP1_CODE_UINT, v);
}

void amqp1_put_ulong(struct buf *out, uint64_t v) {
    if (v <= UINT8_MAX)
        put8(out, AMQP1_CODE_ULONG8, (uint8_t)v);
    else
        put64(out, AMQP1_CODE_ULONG, v);
}

void amqp1_put_int(struct buf *out, int32_t v) {
    put32(out, AMQP1_CODE_INT, (uint32_t)v);
}

void amqp1_put_long(struct buf *out, int64_t v) {
    put64(out, AMQP1_CODE_LONG, (uint64_t)v);
}

void amqp1_put_float(struct buf *out, float v) {
    uint32_t bits;
    memcpy(&bits, &v, sizeof bits);
    put32(out, AMQP1_CODE_FLOAT, bits);
}

void amqp1_put_double(struct buf *out, double v) {
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    put64(out, AMQP1_CODE_DOUBLE, bits);
}

void amqp1_put_timestamp(struct buf *out, int64_t ms) {
    put64(out, AMQP1_CODE_TIMESTAMP, (uint64_t)ms);
}

void amqp1_put_uuid(struct buf *out, const uint8_t uuid[static AMQP1_UUID_BYTES]) {
    buf_add_byte(out, AMQP1_CODE_UUID);
    buf_add(out, uuid, AMQP1_UUID_BYTES);
}

void amqp1_put_binary(struct buf *out, struct span v) {
    put_bytes(out, AMQP1_CODE_BINARY8, AMQP1_CODE_BINARY32, v);
}

void amqp1_put_string(struct buf *out, struct span v) {
    put_bytes(out, AMQP1_CODE_STRING8, AMQP1_CODE_STRING32, v);
}

void amqp1_put_symbol(struct buf *out, struct span v) {
    put_bytes(out, AMQP1_CODE_SYMBOL8, AMQP1_CODE_SYMBOL32, v);
}

void amqp1_put_encoded(struct buf *out, struct span encoded) {
    if (encoded.n == 0)
        amqp1_put_null(out);
    else
        buf_add_span(out, encoded);
}

void amqp1_put_descriptor(struct buf *out, uint64_t descriptor) {
    buf_add_byte(out, AMQP1_CODE_DESCRIBED);
    amqp1_put_ulong(out, descriptor);
}

static size_t begin(struct buf *out, uint8_t code) {
    put64(out, code, 0);
    return out->n - CONTAINER_HEAD_BYTES;
}

size_t amqp1_begin_list(struct buf *out) {
    return begin(out, AMQP1_CODE_LIST32);
}

size_t amqp1_begin_map(struct buf *out) {
    return begin(out, AMQP1_CODE_MAP32);
}

size_t amqp1_begin_array(struct buf *out, enum amqp1_code element) {
    size_t mark = begin(out, AMQP1_CODE_ARRAY32);
    buf_add_byte(out, (uint8_t)element);
    return mark;
}

void amqp1_end_counted(struct buf *out, size_t mark, uint32_t count) {
    be_put32(out->p + mark + 1, (uint32_t)(out->n - mark - 5));
    be_put32(out->p + mark + 5, count);
}

void amqp1_end(struct buf *out, size_t mark) {
    size_t first = mark + CONTAINER_HEAD_BYTES;
    struct span items = span_of(out->p + first, out->n - first);
    uint32_t count = 0;
    for (struct amqp1_value item; amqp1_read(&items, &item);)
        count++;
    assert(items.n == 0);
    amqp1_end_counted(out, mark, count);
}
