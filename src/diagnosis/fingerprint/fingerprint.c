#include "diagnosis/fingerprint/fingerprint.h"

#include "base/hash.h"
#include "base/le.h"

#include <stdio.h>
#include <string.h>

/* Part of the keys, like all that is hashed. */
#define SEED UINT64_C(0x6e697869652d7631)

enum { KEY_PREFIX = 3, KEY_DIGITS = 16, KEY_DIGITS_V2 = 11 };

/* Each part counts with its length, so that ("ab", "c") is not ("a", "bc"). */
uint64_t fingerprint_key(struct span queue, struct span fingerprint) {
    const uint64_t words[] = {1, queue.n, hash64(queue, SEED), fingerprint.n,
                              hash64(fingerprint, SEED)};
    uint8_t digest[sizeof words];
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        le_put64(digest + 8 * i, words[i]);
    const uint64_t key = hash64(span_of(digest, sizeof digest), SEED);
    return key != 0 ? key : 1;
}

void group_key_write(uint64_t key, char out[static GROUP_KEY_SIZE]) {
    if (key >= GROUP_KEY_V3_END)
        snprintf(out, GROUP_KEY_SIZE, "v1:%0*llx", KEY_DIGITS, (unsigned long long)key);
    else
        snprintf(out, GROUP_KEY_SIZE, "v%d:%0*llx", key < GROUP_KEY_V2_END ? 2 : 3, KEY_DIGITS_V2,
                 (unsigned long long)(key % GROUP_KEY_V2_END));
}

bool group_key_parse(struct span text, uint64_t *ret_key) {
    bool is_v1 = text.n == KEY_PREFIX + KEY_DIGITS && memcmp(text.p, "v1:", KEY_PREFIX) == 0;
    bool is_v2 = text.n == KEY_PREFIX + KEY_DIGITS_V2 && memcmp(text.p, "v2:", KEY_PREFIX) == 0;
    bool is_v3 = text.n == KEY_PREFIX + KEY_DIGITS_V2 && memcmp(text.p, "v3:", KEY_PREFIX) == 0;
    if (!is_v1 && !is_v2 && !is_v3)
        return false;
    uint64_t key = 0;
    for (size_t i = KEY_PREFIX; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c >= '0' && c <= '9')
            key = key << 4 | (uint64_t)(c - '0');
        else if (c >= 'a' && c <= 'f')
            key = key << 4 | (uint64_t)(c - 'a' + 10);
        else
            return false;
    }
    key += is_v3 ? GROUP_KEY_V2_END : 0;
    if (key == 0)
        return false;
    *ret_key = key;
    return true;
}
