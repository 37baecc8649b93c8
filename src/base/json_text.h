/* What the JSON reader and the writer share. Private to them. */
#pragma once

#include "base/byte_block.h"

#include <stdbool.h>

/* Plain bytes stand for themselves in a JSON string: all but control characters, quote and backslash. */
static inline bool json_is_plain(uint8_t c) {
    return c >= 0x20 && c != '"' && c != '\\';
}

static inline byte_block json_match_special(byte_block b) {
    return (byte_block)((b < 0x20) | (b == '"') | (b == '\\'));
}

/* Text with many escapes, such as JSON inside a string, is scanned one chunk at a time. Each plain run is copied with a
 * fixed length and partly overwritten by the next, so the length of a run causes no branch. */
enum { JSON_CHUNK_BYTES = 2 * BLOCK_BYTES };

/* One bit for each byte of a chunk that is not plain. */
static inline uint32_t json_chunk_mask(const uint8_t *chunk) {
    return block_mask(json_match_special(block_load(chunk))) |
           block_mask(json_match_special(block_load(chunk + BLOCK_BYTES))) << BLOCK_BYTES;
}

/* Copies one block; returns the number of plain bytes at its start. */
static inline size_t json_copy_block(uint8_t *to, const uint8_t *from) {
    byte_block b = block_load(from);
    memcpy(to, &b, BLOCK_BYTES);
    return block_first(json_match_special(b));
}

/* Copies the plain bytes at the start of `from` and returns their number. May overwrite all n bytes of `to`. */
static inline size_t json_copy_plain(uint8_t *to, const uint8_t *from, size_t n) {
    size_t i = 0;
    for (; n - i >= BLOCK_BYTES; i += BLOCK_BYTES) {
        size_t run = json_copy_block(to + i, from + i);
        if (run < BLOCK_BYTES)
            return i + run;
    }
    if (i > 0) /* the last block overlaps the previous one */
        return n - BLOCK_BYTES + json_copy_block(to + n - BLOCK_BYTES, from + n - BLOCK_BYTES);
    for (; i < n && json_is_plain(from[i]); i++)
        to[i] = from[i];
    return i;
}
