/* Sixteen bytes in a vector register, for scanning text. A comparison of a block yields 0xff or 0 per byte. */
#pragma once

#include <endian.h>
#include <stdint.h>
#include <string.h>

#define BLOCK_BYTES 16
typedef uint8_t byte_block __attribute__((vector_size(BLOCK_BYTES)));

static inline byte_block block_load(const uint8_t *p) {
    byte_block b;
    memcpy(&b, p, BLOCK_BYTES);
    return b;
}

/* The index of the first match in the result of a comparison, or BLOCK_BYTES. */
static inline size_t block_first(byte_block matches) {
#ifdef __SSE2__
    typedef char char_block __attribute__((vector_size(BLOCK_BYTES)));
    unsigned bits = (unsigned)__builtin_ia32_pmovmskb128((char_block)matches);
    return (size_t)__builtin_ctz(bits | 1U << BLOCK_BYTES);
#else
    uint64_t halves[2];
    memcpy(halves, &matches, BLOCK_BYTES);
    if (halves[0] != 0)
        return (size_t)__builtin_ctzll(le64toh(halves[0])) / 8;
    return halves[1] != 0 ? 8 + (size_t)__builtin_ctzll(le64toh(halves[1])) / 8 : BLOCK_BYTES;
#endif
}

/* One bit for each byte of the result of a comparison; the first byte has the lowest. */
static inline uint32_t block_mask(byte_block matches) {
#ifdef __SSE2__
    typedef char char_block __attribute__((vector_size(BLOCK_BYTES)));
    return (uint32_t)__builtin_ia32_pmovmskb128((char_block)matches);
#else
    uint64_t halves[2];
    memcpy(halves, &matches, BLOCK_BYTES);
    uint32_t mask = 0;
    for (unsigned i = 0; i < 2; i++) { /* the product has all eight bits in its top byte */
        uint64_t bits = le64toh(halves[i]) & UINT64_C(0x8040201008040201);
        mask |= (uint32_t)(bits * UINT64_C(0x0101010101010101) >> 56) << 8 * i;
    }
    return mask;
#endif
}
