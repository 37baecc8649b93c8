/* The proxy's settings, and the choice between it and a direct connection. Nothing here opens a socket. */
#include "check.h"

#include "outbound/proxy.h"

static bool is_proxied(const char *proxy, const char *exceptions, const char *url) {
    struct proxy p = {0};
    struct url_origin target = {0};
    CHECK(proxy_parse_exceptions(&p, exceptions) == NULL && proxy_parse_url(&p, proxy) == NULL);
    CHECK(url_origin_parse(url, &target));
    return proxy_is_used_for(&p, &target);
}

static void exceptions_match_domains_networks_and_ports(void) {
    static const struct {
        const char *list, *direct, *proxied;
    } cases[] = {
        {"example.com", "https://example.com", "https://badexample.com"},
        {".example.com", "https://EXAMPLE.com.", "https://example.com.evil.test"},
        {"*.Example.com.", "http://a.b.example.com", "http://com"},
        {" a.test, b.test:8443 ,", "https://b.test:8443", "https://b.test"},
        {"10.0.0.0/8", "http://10.1.2.3:81", "http://11.0.0.1"},
        {"10.0.0.1:80", "http://0xa.1", "https://10.0.0.1"},
        {"fd00::/8,[2001:db8::1]:443", "https://[2001:db8::1]", "http://[2001:db8::1]"},
        {"0.1", "http://a.0.1", "http://10.0.0.1"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        CHECK(!is_proxied("proxy:3128", cases[i].list, cases[i].direct));
        CHECK(is_proxied("proxy:3128", cases[i].list, cases[i].proxied));
    }
    CHECK(!is_proxied("proxy:3128", "a.test,*", "https://b.test"));
    CHECK(!is_proxied("", "", "https://b.test") && !is_proxied("off", "", "https://b.test"));
    CHECK(!is_proxied("none", "", "https://b.test"));
}

static void local_addresses_are_not_sent_to_another_machine(void) {
    CHECK(!is_proxied("proxy:3128", "", "http://localhost:15672"));
    CHECK(!is_proxied("proxy:3128", "", "http://127.0.0.2"));
    CHECK(!is_proxied("proxy:3128", "", "http://[::1]"));
    CHECK(is_proxied("localhost:3128", "", "http://127.0.0.2"));
    CHECK(!is_proxied("localhost:3128", "", "http://169.254.1.1"));
    CHECK(!is_proxied("localhost:3128", "", "http://[fe80::1]"));
}

static void credentials_are_decoded_and_kept_out_of_the_name(void) {
    struct proxy p = {0};
    CHECK(proxy_parse_url(&p, "http://a%5Cb:c%40d@[fd00::1]/") == NULL);
    CHECK(strcmp(p.name, "[fd00::1]:80") == 0);
    CHECK(strcmp(p.authorization, "Basic YVxiOmNAZA==") == 0);
}

static void invalid_settings_are_rejected(void) {
    static const char *const urls[] = {"https://p:1",         "socks5://p:1",        "http://p:x",
                                       "http://user:1/b@p:1", "http://user:1#b@p:1", "http://"};
    static const char *const lists[] = {"http://a", "10.0.0.0/33", "a:70000", "10.*", ".", "a;b"};
    struct proxy p = {0};
    for (size_t i = 0; i < sizeof urls / sizeof *urls; i++)
        CHECK(proxy_parse_url(&p, urls[i]) != NULL);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        CHECK(proxy_parse_exceptions(&p, lists[i]) != NULL);
}

int main(void) {
    RUN(exceptions_match_domains_networks_and_ports);
    RUN(local_addresses_are_not_sent_to_another_machine);
    RUN(credentials_are_decoded_and_kept_out_of_the_name);
    RUN(invalid_settings_are_rejected);
    return check_done();
}
