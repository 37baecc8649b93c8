#include "wire/sqs/text.h"

#include "base/byte_block.h"

/* True if the block has no forbidden control character, and no byte that may begin U+FFFE or U+FFFF. */
static bool is_plain_block(const uint8_t *p) {
    byte_block b = block_load(p);
    byte_block spaces = (byte_block)((b == '\t') | (b == '\n') | (b == '\r'));
    return block_first((byte_block)((b < 0x20) | (b == 0xef)) & ~spaces) == BLOCK_BYTES;
}

bool text_is_plain(struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        while (text.n - i > BLOCK_BYTES && is_plain_block(text.p + i))
            i += BLOCK_BYTES;
        uint8_t c = text.p[i];
        if (c < 0x20 && c != '\t' && c != '\n' && c != '\r')
            return false;
        /* U+FFFE and U+FFFF */
        if (c == 0xef && i + 2 < text.n && text.p[i + 1] == 0xbf && text.p[i + 2] >= 0xbe)
            return false;
    }
    return span_is_utf8(text);
}
