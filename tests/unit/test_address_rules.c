/* The address rules of webhook push, as a function. Nothing here opens a socket. */
#include "check.h"

#include "outbound/url.h"

#define EXPECT(result, ...) expect(result, (const char *const[]){__VA_ARGS__, NULL})

static struct address_rules rules;

static void expect(enum address_result result, const char *const *urls) {
    for (; *urls != NULL; urls++) {
        struct url_origin o;
        bool ok = url_origin_parse(*urls, &o) && o.is_literal &&
                  address_check(&rules, &o.address, o.is_tls) == result;
        if (!ok)
            printf("# %s\n", *urls);
        CHECK(ok);
    }
}

static void allow(const char *network) {
    CHECK(ip_network_parse(network, &rules.allowed[rules.allowed_count++]));
}

static void only_public_addresses_with_tls_are_allowed_by_default(void) {
    rules = (struct address_rules){.level = ADDRESSES_STRICT};
    EXPECT(ADDRESS_INTERNAL, "https://127.0.0.1", "https://0x7f.1", "https://10.0.0.1",
           "https://169.254.169.254", "https://168.63.129.16", "https://192.0.2.255",
           "https://198.51.100.0", "https://203.0.113.7", "https://[::1]", "https://[2001::1]",
           "https://[2001:db8::1]", "https://[3fff::1]", "https://[1fff::1]", "https://[4000::]",
           "https://[::ffff:168.63.129.16]", "https://[64:ff9b::10.0.0.1]",
           "https://[2002:c000:201::]");
    EXPECT(ADDRESS_ALLOWED, "https://168.63.129.17", "https://192.0.3.0", "https://[2001:200::1]",
           "https://[2a00::1]", "https://[64:ff9b::11.0.0.1]");
    EXPECT(ADDRESS_NEEDS_TLS, "http://11.0.0.1", "http://[2a00::1]:443");
}

static void allowed_networks_match_by_prefix_and_port(void) {
    rules = (struct address_rules){.level = ADDRESSES_STRICT};
    allow("10.1.128.0/17");
    allow("192.168.0.0/16:80");
    allow("127.0.0.1:9000");
    allow("fd00::/8:443");
    allow("[::1]:81");
    EXPECT(ADDRESS_ALLOWED, "http://10.1.128.0:1", "http://[::ffff:10.1.255.255]",
           "http://192.168.9.9", "http://127.0.0.1:9000", "https://[fd12::1]", "http://[::1]:81");
    EXPECT(ADDRESS_INTERNAL, "http://10.1.127.255", "http://10.2.128.0", "https://192.168.9.9",
           "http://127.0.0.2:9000", "http://[fd12::1]", "http://[::1]:82");
    allow("::/0");
    EXPECT(ADDRESS_INTERNAL, "http://10.0.0.1");
}

static void the_servers_own_ports_stay_refused(void) {
    rules = (struct address_rules){.level = ADDRESSES_STRICT, .own_ports = {8072, 5672}};
    allow("0.0.0.0/0");
    allow("::/0");
    EXPECT(ADDRESS_OWN_PORT, "http://127.0.0.1:8072", "http://127.9.9.9:5672",
           "http://0.0.0.0:8072", "http://[::1]:8072", "http://[::]:8072",
           "http://[::ffff:127.0.0.1]:8072");
    EXPECT(ADDRESS_ALLOWED, "http://127.0.0.1:8073");
}

static void invalid_networks_are_rejected(void) {
    const char *const texts[] = {"",
                                 "[",
                                 "[::1",
                                 "host",
                                 "10.0.0/8",
                                 "10.0.0.0/",
                                 "10.0.0.0/33",
                                 "10.0.0.0/-1",
                                 "10.0.0.0/8:",
                                 "10.0.0.0/8:0",
                                 "10.0.0.0:65536",
                                 "::/129",
                                 "10.0.0.0/8 ",
                                 "10.0.0.0/8:1:2"};
    struct ip_network n;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        CHECK(!ip_network_parse(texts[i], &n));
}

int main(void) {
    RUN(only_public_addresses_with_tls_are_allowed_by_default);
    RUN(allowed_networks_match_by_prefix_and_port);
    RUN(the_servers_own_ports_stay_refused);
    RUN(invalid_networks_are_rejected);
    return check_done();
}
