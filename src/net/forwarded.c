#include "net/forwarded.h"

#include "net/crypto.h"

#include <stddef.h>
#include <string.h>

static struct span signed_part(const struct forwarded *h) {
    return span_of(h, offsetof(struct forwarded, tag));
}

static void init(struct forwarded *h, char kind, const char *key, const char *client) {
    char tag[sizeof h->tag + 1];
    *h = (struct forwarded){.magic = {0, 'N', 'X', kind}};
    memcpy(h->address, client, strnlen(client, sizeof h->address - 1));
    crypto_tag(key, signed_part(h), sizeof h->tag, tag);
    memcpy(h->tag, tag, sizeof h->tag);
}

void forwarded_init(struct forwarded *h, const char *key, const char *client) {
    init(h, FORWARDED_CLIENT, key, client);
}

void forwarded_init_probe(struct forwarded *h, const char *key, const char *client) {
    init(h, FORWARDED_PROBE_ONLY, key, client);
}

bool forwarded_apply(const struct forwarded *h, const char *key,
                     char peer[static FORWARDED_ADDRESS_BYTES]) {
    if (!crypto_tag_is_valid(key, signed_part(h), span_of(h->tag, sizeof h->tag)) ||
        h->address[sizeof h->address - 1] != '\0' ||
        h->address[strspn(h->address, "0123456789abcdef.:[]")] != '\0')
        return false;
    if (address_is_localhost(peer) || !address_is_loopback(h->address))
        memcpy(peer, h->address, sizeof h->address);
    return true;
}

bool address_is_loopback(const char *address) {
    return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]", 5) == 0 ||
           strncmp(address, "[::ffff:127.", 12) == 0;
}

bool address_is_localhost(const char *address) {
    return strncmp(address, "127.0.0.1:", 10) == 0 || strncmp(address, "[::1]:", 6) == 0;
}
