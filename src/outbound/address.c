#include "outbound/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { V4_OFFSET = 12, V4_PREFIX_BITS = 96, ADDRESS_BITS = 128 };

/* clang-format off */
#define V4(length, ...) {{.bytes = {[10] = 0xff, 0xff, __VA_ARGS__}}, V4_PREFIX_BITS + (length)}
#define V6(length, ...) {{.bytes = {__VA_ARGS__}}, (length)}
/* clang-format on */
#define IS_IN(networks, a) is_in_any(networks, sizeof(networks) / sizeof *(networks), a)

static const struct ip_network private_networks[] = {
    V4(8, 0),                          /* this network */
    V4(8, 10),                         /* private */
    V4(10, 100, 64),                   /* carrier-grade NAT */
    V4(8, 127),                        /* loopback */
    V4(16, 169, 254),                  /* link-local */
    V4(12, 172, 16),                   /* private */
    V4(24, 192, 0, 0),                 /* protocol assignments */
    V4(16, 192, 168),                  /* private */
    V4(15, 198, 18),                   /* benchmarking */
    V4(3, 224),                        /* multicast, reserved, broadcast */
    V6(96, 0),                         /* unspecified, loopback, IPv4-compatible */
    V6(48, 0, 0x64, 0xff, 0x9b, 0, 1), /* local NAT64 */
    V6(7, 0xfc),                       /* unique local */
    V6(9, 0xfe, 0x80),                 /* link-local, site-local */
    V6(8, 0xff),                       /* multicast */
};
static const struct ip_network special_networks[] = {
    V4(32, 168, 63, 129, 16),       /* Azure's platform services */
    V4(24, 192, 0, 2),              /* documentation */
    V4(24, 192, 88, 99),            /* 6to4 relays */
    V4(24, 198, 51, 100),           /* documentation */
    V4(24, 203, 0, 113),            /* documentation */
    V6(23, 0x20, 0x01),             /* protocol assignments, including Teredo */
    V6(32, 0x20, 0x01, 0x0d, 0xb8), /* documentation */
    V6(20, 0x3f, 0xff),             /* documentation */
};
static const struct ip_network unicast_networks[] = {V4(0, 0), V6(3, 0x20)};
static const struct ip_network loopback_networks[] = {V4(8, 0), V4(8, 127), V6(127, 0)};
static const struct ip_network all_v4 = V4(0, 0), nat64 = V6(96, 0, 0x64, 0xff, 0x9b),
                               six_to_four = V6(16, 0x20, 0x02);

static struct ip_address from_v4(const void *bytes) {
    struct ip_address a = all_v4.address;
    memcpy(a.bytes + V4_OFFSET, bytes, 4);
    return a;
}

static bool is_v4(const struct ip_address *a) {
    return memcmp(a->bytes, all_v4.address.bytes, V4_OFFSET) == 0;
}

bool ip_network_contains(const struct ip_network *n, const struct ip_address *a) {
    unsigned whole = n->bits / 8U, rest = n->bits % 8U;
    return is_v4(&n->address) == is_v4(a) && memcmp(n->address.bytes, a->bytes, whole) == 0 &&
           (rest == 0 || (n->address.bytes[whole] ^ a->bytes[whole]) >> (8 - rest) == 0) &&
           (n->address.port == 0 || n->address.port == a->port);
}

static bool is_in_any(const struct ip_network *networks, size_t count, const struct ip_address *a) {
    for (size_t i = 0; i < count; i++) {
        if (ip_network_contains(&networks[i], a))
            return true;
    }
    return false;
}

/* -- parsing ---------------------------------------------------------------------------------- */

bool ip_address_parse(const char *text, struct ip_address *ret) {
    struct ip_address a = all_v4.address;
    if (inet_pton(AF_INET, text, a.bytes + V4_OFFSET) != 1 &&
        inet_pton(AF_INET6, text, a.bytes) != 1)
        return false;
    *ret = a;
    return true;
}

bool ip_address_of(const struct sockaddr *socket_address, struct ip_address *ret) {
    if (socket_address->sa_family == AF_INET) {
        struct sockaddr_in v4;
        memcpy(&v4, socket_address, sizeof v4);
        *ret = from_v4(&v4.sin_addr);
        ret->port = ntohs(v4.sin_port);
        return true;
    }
    if (socket_address->sa_family != AF_INET6)
        return false;
    struct sockaddr_in6 v6;
    memcpy(&v6, socket_address, sizeof v6);
    memcpy(ret->bytes, &v6.sin6_addr, sizeof ret->bytes);
    ret->port = ntohs(v6.sin6_port);
    return true;
}

socklen_t ip_address_to_socket(const struct ip_address *a, uint32_t zone,
                               struct sockaddr_storage *ret) {
    if (is_v4(a)) {
        struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(a->port)};
        memcpy(&v4.sin_addr, a->bytes + V4_OFFSET, sizeof v4.sin_addr);
        memcpy(ret, &v4, sizeof v4);
        return sizeof v4;
    }
    struct sockaddr_in6 v6 = {
        .sin6_family = AF_INET6, .sin6_port = htons(a->port), .sin6_scope_id = zone};
    memcpy(&v6.sin6_addr, a->bytes, sizeof v6.sin6_addr);
    memcpy(ret, &v6, sizeof v6);
    return sizeof v6;
}

/* Consumes `mark` and a decimal number, if they are next and the number is in range. */
static void take_number(const char **text, char mark, unsigned min, unsigned max, uint16_t *ret) {
    const char *p = *text;
    if (p[0] != mark || p[1] < '0' || p[1] > '9')
        return;
    char *end;
    unsigned long n = strtoul(p + 1, &end, 10);
    if (n < min || n > max)
        return;
    *ret = (uint16_t)n;
    *text = end;
}

bool ip_network_parse(const char *text, struct ip_network *ret) {
    bool has_brackets = text[0] == '[', is_v6 = strchr(text, ':') != strrchr(text, ':');
    text += has_brackets;
    size_t length = strcspn(text, has_brackets ? "]" : is_v6 ? "/" : "/:");
    char host[INET6_ADDRSTRLEN];
    if (length >= sizeof host || (has_brackets && text[length] != ']'))
        return false;
    snprintf(host, sizeof host, "%.*s", (int)length, text);
    text += length + has_brackets;
    uint16_t bits_max = is_v6 ? ADDRESS_BITS : ADDRESS_BITS - V4_PREFIX_BITS;
    struct ip_network n = {.bits = bits_max};
    if (!ip_address_parse(host, &n.address))
        return false;
    take_number(&text, '/', 0, bits_max, &n.bits);
    take_number(&text, ':', 1, UINT16_MAX, &n.address.port);
    if (*text != '\0')
        return false;
    n.bits = (uint16_t)(n.bits + ADDRESS_BITS - bits_max);
    *ret = n;
    return true;
}

/* -- the rules -------------------------------------------------------------------------------- */

/* Only a local address can be bound. Listing the interfaces needs netlink, which the systemd unit forbids. */
static bool is_this_machine(struct ip_address a) {
    struct sockaddr_storage local;
    a.port = 0;
    socklen_t size = ip_address_to_socket(&a, 0, &local);
    int fd = socket(local.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return true;
    bool is_remote = bind(fd, (struct sockaddr *)&local, size) != 0 && errno == EADDRNOTAVAIL;
    close(fd);
    return !is_remote;
}

/* NAT64 and 6to4 addresses lead to the IPv4 address that they contain. */
static struct ip_address final_address(const struct ip_address *a) {
    if (ip_network_contains(&nat64, a))
        return from_v4(a->bytes + V4_OFFSET);
    return ip_network_contains(&six_to_four, a) ? from_v4(a->bytes + 2) : *a;
}

enum address_result address_check(const struct address_rules *rules, const struct ip_address *a,
                                  bool is_tls) {
    for (size_t i = 0; i < ADDRESS_OWN_PORTS_MAX && rules->own_ports[i] != 0; i++) {
        if (rules->own_ports[i] == a->port && (IS_IN(loopback_networks, a) || is_this_machine(*a)))
            return ADDRESS_OWN_PORT;
    }
    if (rules->level == ADDRESSES_ANY || is_in_any(rules->allowed, rules->allowed_count, a))
        return ADDRESS_ALLOWED;
    const struct ip_address final = final_address(a);
    if (IS_IN(private_networks, &final))
        return ADDRESS_INTERNAL;
    if (rules->level == ADDRESSES_NOT_PRIVATE)
        return ADDRESS_ALLOWED;
    if (IS_IN(special_networks, &final) || !IS_IN(unicast_networks, &final))
        return ADDRESS_INTERNAL;
    return is_tls ? ADDRESS_ALLOWED : ADDRESS_NEEDS_TLS;
}
