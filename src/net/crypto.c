#include "net/crypto.h"

#include "base/hmac.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

enum { KEY_BYTES = CRYPTO_KEY_DIGITS / 2 };

static void encode(const uint8_t bytes[static KEY_BYTES], size_t digits, char *ret) {
    assert(digits <= CRYPTO_KEY_DIGITS);
    for (size_t i = 0; i < digits; i++)
        ret[i] = "0123456789abcdef"[i % 2 == 0 ? bytes[i / 2] >> 4 : bytes[i / 2] & 15];
    ret[digits] = '\0';
}

void crypto_random(size_t digits, char *ret) {
    uint8_t bytes[KEY_BYTES];
    int ok = RAND_bytes(bytes, sizeof bytes);
    assert(ok == 1);
    encode(bytes, digits, ret);
}

void crypto_tag(const char *key, struct span message, size_t digits, char *ret) {
    uint8_t digest[HMAC_BYTES];
    hmac_sha256(span_str(key), &message, 1, digest);
    encode(digest, digits, ret);
}

bool crypto_tag_is_valid(const char *key, struct span message, struct span tag) {
    char expected[CRYPTO_KEY_DIGITS + 1];
    crypto_tag(key, message, tag.n, expected);
    return CRYPTO_memcmp(expected, tag.p, tag.n) == 0;
}

static EVP_PKEY *load_key(const char *text, bool is_private) {
    uint8_t bytes[KEY_BYTES];
    size_t n = 0;
    if (OPENSSL_hexstr2buf_ex(bytes, sizeof bytes, &n, text, '\0') != 1 || n != sizeof bytes)
        return NULL;
    return is_private ? EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, NULL, bytes, n)
                      : EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, bytes, n);
}

/* Where OpenSSL's configuration forbids X25519, the public key is empty and every agreement fails. */
void key_pair_init(struct key_pair *k) {
    uint8_t bytes[KEY_BYTES];
    size_t n = sizeof bytes;
    crypto_random(CRYPTO_KEY_DIGITS, k->private_key);
    k->public_key[0] = '\0';
    EVP_PKEY *key = load_key(k->private_key, true);
    if (key != NULL && EVP_PKEY_get_raw_public_key(key, bytes, &n) == 1)
        encode(bytes, CRYPTO_KEY_DIGITS, k->public_key);
    EVP_PKEY_free(key);
    ERR_clear_error();
}

bool key_pair_agree(const struct key_pair *k, const char *public_key,
                    char ret[static CRYPTO_KEY_DIGITS + 1]) {
    uint8_t secret[KEY_BYTES];
    size_t n = sizeof secret;
    EVP_PKEY *own = load_key(k->private_key, true), *peer = load_key(public_key, false);
    EVP_PKEY_CTX *ctx = own != NULL && peer != NULL ? EVP_PKEY_CTX_new(own, NULL) : NULL;
    bool ok = ctx != NULL && EVP_PKEY_derive_init(ctx) == 1 &&
              EVP_PKEY_derive_set_peer(ctx, peer) == 1 && EVP_PKEY_derive(ctx, secret, &n) == 1;
    if (ok)
        encode(secret, CRYPTO_KEY_DIGITS, ret);
    EVP_PKEY_CTX_free(ctx);
    EVP_PKEY_free(peer);
    EVP_PKEY_free(own);
    ERR_clear_error();
    return ok;
}
