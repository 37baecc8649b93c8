#include "wire/amqp1/sas.h"

#include "base/hmac.h"
#include "base/json.h"
#include "base/limits.h"
#include "base/number.h"

#include <openssl/crypto.h>

#define PREFIX "SharedAccessSignature "

static struct span find_field(struct span fields, const char *name_and_sign) {
    size_t name_bytes = strlen(name_and_sign);
    for (size_t at = 0, end; at < fields.n; at = end + 1) {
        const uint8_t *separator = memchr(fields.p + at, '&', fields.n - at);
        end = separator != NULL ? (size_t)(separator - fields.p) : fields.n;
        if (end - at >= name_bytes && memcmp(fields.p + at, name_and_sign, name_bytes) == 0)
            return span_of(fields.p + at + name_bytes, end - at - name_bytes);
    }
    return span_of(NULL, 0);
}

bool sas_token_read(struct span text, struct sas_token *ret) {
    size_t prefix_bytes = strlen(PREFIX);
    if (text.n < prefix_bytes || text.n > SAS_TOKEN_BYTES_MAX ||
        memcmp(text.p, PREFIX, prefix_bytes) != 0)
        return false;
    struct span fields = span_of(text.p + prefix_bytes, text.n - prefix_bytes);
    struct sas_token t = {.resource = find_field(fields, "sr="),
                          .signature = find_field(fields, "sig="),
                          .expiry = find_field(fields, "se="),
                          .key_name = find_field(fields, "skn=")};
    uint64_t seconds;
    if (t.resource.n == 0 || t.signature.n == 0 || !number_parse(t.expiry, INT64_MAX, &seconds))
        return false;
    t.expires_at = seconds < LIMIT_TIME_MS / 1000 ? (int64_t)seconds * 1000 : LIMIT_TIME_MS;
    *ret = t;
    return true;
}

void sas_sign(struct span key, struct span resource, struct span expiry, struct buf *out) {
    uint8_t digest[HMAC_BYTES];
    hmac_sha256(key, (struct span[]){resource, span_str("\n"), expiry}, 3, digest);
    base64_encode(span_of(digest, sizeof digest), out);
}

bool sas_secret_equal(struct span a, struct span b) {
    return a.n == b.n && CRYPTO_memcmp(a.p, b.p, a.n) == 0;
}
