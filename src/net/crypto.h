/* Message authentication and key agreement between the nodes of a cluster. Keys and tags are NUL-terminated
 * hexadecimal text, as they appear in node reports. Any thread. */
#pragma once

#include "base/bytes.h"

#define CRYPTO_KEY_DIGITS 64

/* `digits` is at most CRYPTO_KEY_DIGITS; `ret` has room for one more byte. */
void crypto_random(size_t digits, char *ret);
/* HMAC-SHA-256, truncated to `digits`. */
void crypto_tag(const char *key, struct span message, size_t digits, char *ret);
/* Compares in constant time. */
bool crypto_tag_is_valid(const char *key, struct span message, struct span tag);

/* X25519. */
struct key_pair {
    char private_key[CRYPTO_KEY_DIGITS + 1], public_key[CRYPTO_KEY_DIGITS + 1];
};
void key_pair_init(struct key_pair *k);
/* Derives the secret shared with the owner of `public_key`. Returns false if that is not a valid key. */
bool key_pair_agree(const struct key_pair *k, const char *public_key,
                    char ret[static CRYPTO_KEY_DIGITS + 1]);
