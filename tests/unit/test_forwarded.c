#include "net/forwarded.h"

#include "check.h"
#include "net/crypto.h"

static bool is_seen_as(const char *client, const char *standby, const char *expected) {
    struct forwarded h;
    char peer[FORWARDED_ADDRESS_BYTES];
    snprintf(peer, sizeof peer, "%s", standby);
    forwarded_init(&h, "key", client);
    return forwarded_apply(&h, "key", peer) && strcmp(peer, expected) == 0;
}

static void loopback_is_not_forwarded_between_machines(void) {
    CHECK(is_seen_as("[2001:db8::7]:7", "192.0.2.1:1", "[2001:db8::7]:7"));
    CHECK(is_seen_as("127.0.0.7:7", "127.0.0.1:1", "127.0.0.7:7"));
    CHECK(is_seen_as("127.0.0.1:7", "127.0.0.6:1", "127.0.0.6:1"));
    CHECK(is_seen_as("127.0.0.7:7", "192.0.2.1:1", "192.0.2.1:1"));
    CHECK(is_seen_as("[::1]:7", "192.0.2.1:1", "192.0.2.1:1"));
}

static void altered_headers_are_refused(void) {
    struct forwarded h;
    char peer[FORWARDED_ADDRESS_BYTES] = "192.0.2.1:1";
    for (size_t i = 0; i < sizeof h; i++) {
        forwarded_init(&h, "key", "192.0.2.7:7");
        ((uint8_t *)&h)[i] ^= 1;
        CHECK(!forwarded_apply(&h, "key", peer));
    }
    forwarded_init(&h, "another key", "192.0.2.7:7");
    CHECK(!forwarded_apply(&h, "key", peer));
    CHECK(strcmp(peer, "192.0.2.1:1") == 0);
}

static void only_two_nodes_share_a_secret(void) {
    struct key_pair a, b, c;
    char ab[CRYPTO_KEY_DIGITS + 1], other[CRYPTO_KEY_DIGITS + 1];
    key_pair_init(&a);
    key_pair_init(&b);
    key_pair_init(&c);
    CHECK(key_pair_agree(&a, b.public_key, ab));
    CHECK(key_pair_agree(&b, a.public_key, other) && strcmp(ab, other) == 0);
    CHECK(key_pair_agree(&c, a.public_key, other) && strcmp(ab, other) != 0);
    CHECK(!key_pair_agree(&a, "", other));
    memset(c.public_key, '0', CRYPTO_KEY_DIGITS); /* would make the secret predictable */
    CHECK(!key_pair_agree(&a, c.public_key, other));
}

int main(void) {
    RUN(loopback_is_not_forwarded_between_machines);
    RUN(altered_headers_are_refused);
    RUN(only_two_nodes_share_a_secret);
    return check_done();
}
