/* SHA-256 and HMAC-SHA-256, by OpenSSL. Any thread. */
#pragma once

#include "base/bytes.h"

#define SHA256_BYTES 32
#define HMAC_BYTES SHA256_BYTES

void sha256_digest(struct span data, uint8_t ret[static SHA256_BYTES]);

/* Authenticates the concatenation of `parts`. `ret` may overlap the key. */
void hmac_sha256(struct span key, const struct span *parts, size_t count,
                 uint8_t ret[static HMAC_BYTES]);
