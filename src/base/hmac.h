/* HMAC-SHA-256, by OpenSSL. Any thread. */
#pragma once

#include "base/bytes.h"

#define HMAC_BYTES 32

/* Authenticates the concatenation of `parts`. `ret` may overlap the key. */
void hmac_sha256(struct span key, const struct span *parts, size_t count,
                 uint8_t ret[static HMAC_BYTES]);
