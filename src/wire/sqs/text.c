#include "wire/sqs/text.h"

/* Eight bytes of ASCII without control characters. */
static bool is_plain_word(const uint8_t *p) {
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t word;
    memcpy(&word, p, sizeof word);
    return (((word - 0x20 * ones) | word) & 0x80 * ones) == 0;
}

bool text_is_plain(struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        while (text.n - i > 8 && is_plain_word(text.p + i))
            i += 8;
        uint8_t c = text.p[i];
        if (c < 0x20 && c != '\t' && c != '\n' && c != '\r')
            return false;
        /* U+FFFE and U+FFFF */
        if (c == 0xef && i + 2 < text.n && text.p[i + 1] == 0xbf && text.p[i + 2] >= 0xbe)
            return false;
    }
    return span_is_utf8(text);
}
