#include "push/signature.h"

#include "base/hmac.h"

void push_sign(const struct push_key *key, const char *id, const char *timestamp, struct span body,
               struct buf *out) {
    const struct span parts[] = {span_str(id), span_str("."), span_str(timestamp), span_str("."),
                                 body};
    uint8_t digest[HMAC_BYTES];
    hmac_sha256(span_of(key->bytes, key->count), parts, sizeof parts / sizeof *parts, digest);
    buf_add_str(out, "v1,");
    base64_encode(span_of(digest, sizeof digest), out);
}
