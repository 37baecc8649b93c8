#include "engine/checkpoint/rows.h"

#include <assert.h>

#define VARINT_BYTES_MAX ((size_t)10)

static_assert(COLUMN_COUNT < 64, "the mask is one integer");

static const struct {
    unsigned columns, texts;
} SHAPES[BLOCK_KIND_END] = {
    [BLOCK_BEGIN] = {2, 0},
    [BLOCK_DESTINATION] = {2, 2},
    [BLOCK_RECORD] = {3, 2},
    [BLOCK_AUDIT] = {3, 0},
    [BLOCK_PAYLOAD] = {3, 0},
    [BLOCK_KEY_STATE] = {5, 0},
    [BLOCK_MESSAGE] = {COLUMN_COUNT, 0},
    [BLOCK_KEY] = {5, 0},
    [BLOCK_RENUMBERED] = {2, 0},
};

static void varint_put(struct buf *out, uint64_t value) {
    uint8_t *p = buf_reserve(out, VARINT_BYTES_MAX);
    for (; value >= 0x80; value >>= 7)
        *p++ = (uint8_t)(value | 0x80);
    *p++ = (uint8_t)value;
    out->n = (size_t)(p - out->p);
}

static inline bool varint_get(struct span *in, uint64_t *ret) {
    uint64_t value = 0;
    for (size_t i = 0; i < in->n && i < VARINT_BYTES_MAX; i++) {
        value |= (uint64_t)(in->p[i] & 0x7f) << 7 * i;
        if (in->p[i] < 0x80) {
            *in = span_of(in->p + i + 1, in->n - i - 1);
            *ret = value;
            return true;
        }
    }
    return false;
}

void row_put(struct buf *out, enum block_kind kind, struct row *previous, const struct row *row) {
    uint64_t mask = 0;
    for (unsigned i = 0; i < SHAPES[kind].columns; i++)
        mask |= (uint64_t)(row->columns[i] != previous->columns[i]) << i;
    varint_put(out, mask);
    for (; mask; mask &= mask - 1) {
        int i = __builtin_ctzll(mask);
        uint64_t difference = row->columns[i] - previous->columns[i];
        varint_put(out, difference << 1 ^ -(difference >> 63));
        previous->columns[i] = row->columns[i];
    }
    for (unsigned i = 0; i < SHAPES[kind].texts; i++) {
        varint_put(out, row->texts[i].n);
        buf_add_span(out, row->texts[i]);
    }
}

bool row_get(struct span *in, enum block_kind kind, struct row *row) {
    uint64_t mask, value;
    if (!varint_get(in, &mask) || mask >> SHAPES[kind].columns)
        return false;
    for (; mask; mask &= mask - 1) {
        if (!varint_get(in, &value))
            return false;
        row->columns[__builtin_ctzll(mask)] += value >> 1 ^ -(value & 1);
    }
    for (unsigned i = 0; i < SHAPES[kind].texts; i++) {
        if (!varint_get(in, &value) || value > in->n)
            return false;
        row->texts[i] = span_of(in->p, value);
        *in = span_of(in->p + value, in->n - value);
    }
    return true;
}
