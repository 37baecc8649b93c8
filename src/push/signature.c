#include "push/signature.h"

#include <assert.h>
#include <openssl/evp.h>

void push_sign(const struct push_key *key, const char *id, const char *timestamp, struct span body,
               struct buf *out) {
    const struct span parts[] = {span_str(id), span_str("."), span_str(timestamp), span_str("."),
                                 body};
    char algorithm[] = "SHA256";
    const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string("digest", algorithm, 0),
                                     OSSL_PARAM_construct_end()};
    EVP_MAC *mac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    EVP_MAC_CTX *ctx = mac != NULL ? EVP_MAC_CTX_new(mac) : NULL;
    bool ok = ctx != NULL && EVP_MAC_init(ctx, key->bytes, key->count, parameters) == 1;
    for (size_t i = 0; ok && i < sizeof parts / sizeof *parts; i++)
        ok = EVP_MAC_update(ctx, parts[i].p, parts[i].n) == 1;
    uint8_t digest[EVP_MAX_MD_SIZE];
    size_t n = 0;
    ok = ok && EVP_MAC_final(ctx, digest, &n, sizeof digest) == 1;
    assert(ok);
    EVP_MAC_CTX_free(ctx);
    EVP_MAC_free(mac);
    buf_add_str(out, "v1,");
    base64_encode(span_of(digest, n), out);
}
