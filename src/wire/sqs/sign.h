/* The secret half of a signature (protocols/sqs/signature.h): SHA-256 and HMAC, by OpenSSL. Any thread. */
#pragma once

#include "base/bytes.h"

#define SIGN_KEY_BYTES 32
#define SIGN_HEX_BYTES 64

struct hex_digest {
    char text[SIGN_HEX_BYTES + 1];
};

struct hex_digest sign_hash(struct span bytes);
/* What signs within a scope ("20261224/eu-west-1/sqs/aws4_request"), of the secret access key. */
void sign_key(struct span secret, struct span scope, uint8_t ret[static SIGN_KEY_BYTES]);
/* The signature of a canonical request. */
struct hex_digest sign_request(const uint8_t key[static SIGN_KEY_BYTES], const char *stamp,
                               struct span scope, struct span canonical);
/* Its time tells nothing of where they differ. */
bool sign_is_same(struct span given, const struct hex_digest *wanted);
