#include "wire/sqs/sign.h"

#include "base/be.h"
#include "base/hmac.h"
#include "base/number.h"

#include <openssl/crypto.h>

static struct hex_digest hex_of(const uint8_t digest[static SIGN_KEY_BYTES]) {
    struct hex_digest h = {0};
    for (size_t i = 0; i < SIGN_KEY_BYTES; i += 8)
        number_put_hex(be_get64(digest + i), 16, h.text + 2 * i);
    return h;
}

struct hex_digest sign_hash(struct span bytes) {
    uint8_t digest[SHA256_BYTES];
    sha256_digest(bytes, digest);
    return hex_of(digest);
}

void sign_key(struct span secret, struct span scope, uint8_t ret[static SIGN_KEY_BYTES]) {
    struct buf first;
    buf_init(&first, SIZE_MAX);
    buf_add_str(&first, "AWS4");
    buf_add_span(&first, secret);
    struct span key = buf_span(&first);
    while (scope.n > 0) {
        const uint8_t *slash = memchr(scope.p, '/', scope.n);
        size_t n = slash == NULL ? scope.n : (size_t)(slash - scope.p);
        hmac_sha256(key, &(struct span){scope.p, n}, 1, ret);
        key = span_of(ret, SIGN_KEY_BYTES);
        size_t taken = slash == NULL ? n : n + 1;
        scope = span_of(scope.p + taken, scope.n - taken);
    }
    OPENSSL_cleanse(first.p, first.n);
    buf_release(&first);
}

struct hex_digest sign_request(const uint8_t key[static SIGN_KEY_BYTES], const char *stamp,
                               struct span scope, struct span canonical) {
    const struct hex_digest hash = sign_hash(canonical);
    const struct span parts[] = {span_str("AWS4-HMAC-SHA256\n"),
                                 span_str(stamp),
                                 span_str("\n"),
                                 scope,
                                 span_str("\n"),
                                 span_str(hash.text)};
    uint8_t digest[HMAC_BYTES];
    hmac_sha256(span_of(key, SIGN_KEY_BYTES), parts, sizeof parts / sizeof *parts, digest);
    return hex_of(digest);
}

bool sign_is_same(struct span given, const struct hex_digest *wanted) {
    return given.n == SIGN_HEX_BYTES && CRYPTO_memcmp(given.p, wanted->text, SIGN_HEX_BYTES) == 0;
}
