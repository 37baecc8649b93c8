/* The addresses that webhooks may connect to. Without these rules, anyone who may set a policy could make the server
 * call hosts of its internal network. They are applied to each socket before it connects, which defeats DNS rebinding.
 * Any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

/* An IPv6 or IPv4-mapped address. */
struct ip_address {
    uint8_t bytes[16];
    uint16_t port;
};
/* Parses an IPv4 or IPv6 literal without brackets. The port is 0. */
bool ip_address_parse(const char *text, struct ip_address *ret);
/* Returns false for other address families. */
bool ip_address_of(const struct sockaddr *socket_address, struct ip_address *ret);
/* Returns the size. `zone` is the interface of a link-local IPv6 address, or 0. */
socklen_t ip_address_to_socket(const struct ip_address *a, uint32_t zone,
                               struct sockaddr_storage *ret);

struct ip_network {
    struct ip_address address; /* port 0: any */
    uint16_t bits;             /* of 128 */
};
/* Parses ADDRESS[/BITS][:PORT]. An IPv6 address needs brackets if a port follows it directly. */
bool ip_network_parse(const char *text, struct ip_network *ret);
bool ip_network_contains(const struct ip_network *n, const struct ip_address *a);

enum address_level {
    ADDRESSES_ANY,
    ADDRESSES_NOT_PRIVATE, /* for alerts */
    ADDRESSES_STRICT,      /* for push: the allowed networks, and public addresses with TLS */
};

#define ADDRESS_NETWORKS_MAX 64
#define ADDRESS_OWN_PORTS_MAX 18

struct address_rules {
    enum address_level level;
    unsigned allowed_count;
    struct ip_network allowed[ADDRESS_NETWORKS_MAX];
    uint16_t own_ports[ADDRESS_OWN_PORTS_MAX]; /* refused on this machine; unused entries are 0 */
};

enum address_result { ADDRESS_ALLOWED, ADDRESS_INTERNAL, ADDRESS_NEEDS_TLS, ADDRESS_OWN_PORT };
enum address_result address_check(const struct address_rules *rules, const struct ip_address *a,
                                  bool is_tls);
