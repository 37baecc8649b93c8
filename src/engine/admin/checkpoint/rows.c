#include "engine/admin/checkpoint/rows.h"

#include "base/varint.h"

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
    [BLOCK_UID] = {3, 0},
};

static void varint_put(struct buf *out, uint64_t value) {
    uint8_t *p = buf_reserve(out, VARINT_BYTES_MAX);
    for (; value >= 0x80; value >>= 7)
        *p++ = (uint8_t)(value | 0x80);
    *p++ = (uint8_t)value;
    out->n = (size_t)(p - out->p);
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
    uint64_t mask;
    if (!take_varint(in, &mask) || mask >> SHAPES[kind].columns)
        return false;
    for (; mask; mask &= mask - 1) {
        int64_t difference;
        if (!take_zigzag(in, &difference))
            return false;
        row->columns[__builtin_ctzll(mask)] += (uint64_t)difference;
    }
    for (unsigned i = 0; i < SHAPES[kind].texts; i++) {
        uint64_t bytes;
        if (!take_varint(in, &bytes) || !take_bytes(in, bytes, &row->texts[i]))
            return false;
    }
    return true;
}
