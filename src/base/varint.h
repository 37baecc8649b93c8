/* Varints, as in Avro, Protobuf and checkpoints. Each function consumes from the front of `in` and
 * returns false if the input is truncated or malformed. Any thread. */
#pragma once

#include "base/bytes.h"

static inline bool take_bytes(struct span *in, uint64_t n, struct span *ret) {
    if (n > in->n)
        return false;
    *ret = span_of(in->p, (size_t)n);
    if (n > 0)
        *in = span_of(in->p + n, in->n - (size_t)n);
    return true;
}

static inline bool take_varint(struct span *in, uint64_t *ret) {
    uint64_t value = 0;
    struct span byte;
    for (unsigned shift = 0; take_bytes(in, 1, &byte); shift += 7) {
        if (shift == 63 && *byte.p > 1)
            return false;
        value |= (uint64_t)(*byte.p & 0x7f) << shift;
        if (*byte.p < 0x80) {
            *ret = value;
            return true;
        }
    }
    return false;
}

static inline bool take_zigzag(struct span *in, int64_t *ret) {
    uint64_t value;
    if (!take_varint(in, &value))
        return false;
    *ret = (int64_t)(value >> 1) ^ -(int64_t)(value & 1);
    return true;
}
