#include "diagnosis/fingerprint/fingerprint.h"

#include "base/hash.h"
#include "base/le.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Part of the keys, like all that is hashed. */
#define SEED UINT64_C(0x6e697869652d7631)

enum { KEY_PREFIX = 3, KEY_DIGITS = 16, KEY_DIGITS_V2 = 11, SCRATCH_BYTES = 2048 };

/* What a key is made of: hashed first, so that keys of two kinds never meet. */
enum kind { KIND_EXPLICIT = 1, KIND_FRAMES = 2, KIND_MESSAGE = 3, KIND_MESSAGE_V2 = 4 };

/* A buffer on the stack. What is written to it has a maximum that is less. */
#define SCRATCH(name)                                                                              \
    uint8_t name##_bytes[SCRATCH_BYTES];                                                           \
    struct buf name = {.p = name##_bytes, .cap = SCRATCH_BYTES, .max = SCRATCH_BYTES}

/* -- the key --------------------------------------------------------------------------------- */

/* Each part counts with its length, so that ("ab", "c") is not ("a", "bc"). */
static uint64_t key_of(enum kind kind, const struct span *parts, size_t parts_n) {
    uint8_t digest[8 + 4 * 16], *p = digest;
    assert(parts_n <= 4);
    le_put64(p, (uint64_t)kind);
    p += 8;
    for (size_t i = 0; i < parts_n; i++, p += 16) {
        le_put64(p, parts[i].n);
        le_put64(p + 8, hash64(parts[i], SEED));
    }
    uint64_t key = hash64(span_of(digest, (size_t)(p - digest)), SEED);
    return key != 0 ? key : 1;
}

static uint64_t key_of_text(enum kind kind, const struct failure_facts *f, struct span text) {
    uint8_t reason = (uint8_t)f->reason; /* its number in the log, which stays */
    return key_of(kind, (struct span[]){f->queue, span_of(&reason, 1), f->error_class, text}, 4);
}

uint64_t fingerprint_v1(const struct failure_facts *f) {
    if (f->fingerprint.n > 0)
        return key_of(KIND_EXPLICIT, (struct span[]){f->queue, f->fingerprint}, 2);

    SCRATCH(text);
    enum kind kind = KIND_FRAMES;
    detail_frames(f->detail, &text);
    if (text.n == 0) {
        kind = KIND_MESSAGE;
        message_normalise(f->error, &text);
    }
    return key_of_text(kind, f, buf_span(&text));
}

uint64_t fingerprint_v2(const struct failure_facts *f) {
    SCRATCH(frames);
    SCRATCH(text);
    if (f->fingerprint.n == 0 && message_normalise_v2(f->error, &text))
        detail_frames(f->detail, &frames);
    else
        buf_clear(&text);
    if (text.n == 0 || frames.n > 0)
        return fingerprint_v1(f);
    uint64_t key = key_of_text(KIND_MESSAGE_V2, f, buf_span(&text)) % GROUP_KEY_V2_END;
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
