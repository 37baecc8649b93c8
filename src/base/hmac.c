#include "base/hmac.h"

#include <assert.h>
#include <openssl/evp.h>

void sha256_digest(struct span data, uint8_t ret[static SHA256_BYTES]) {
    const int ok = EVP_Digest(data.p, data.n, ret, NULL, EVP_sha256(), NULL);
    assert(ok == 1);
}

void hmac_sha256(struct span key, const struct span *parts, size_t count,
                 uint8_t ret[static HMAC_BYTES]) {
    char algorithm[] = "SHA256";
    const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string("digest", algorithm, 0),
                                     OSSL_PARAM_construct_end()};
    EVP_MAC *mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    EVP_MAC_CTX *ctx = mac != NULL ? EVP_MAC_CTX_new(mac) : NULL;
    /* OpenSSL takes a NULL key to mean the previous one. */
    bool ok = ctx != NULL &&
              EVP_MAC_init(ctx, key.p ? key.p : (const uint8_t *)"", key.n, parameters) == 1;
    for (size_t i = 0; ok && i < count; i++)
        ok = EVP_MAC_update(ctx, parts[i].p, parts[i].n) == 1;
    size_t n = 0;
    ok = ok && EVP_MAC_final(ctx, ret, &n, HMAC_BYTES) == 1;
    assert(ok && n == HMAC_BYTES);
    EVP_MAC_CTX_free(ctx);
    EVP_MAC_free(mac);
}
