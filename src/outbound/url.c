#include "outbound/url.h"

#include "base/json.h"

#include <curl/curl.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

bool url_origin_parse(const char *url, struct url_origin *ret) {
    CURLU *parsed = curl_url();
    char *scheme = NULL, *host = NULL, *port = NULL, *zone = NULL;
    bool ok = curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
              curl_url_get(parsed, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
              (strcmp(scheme, "http") == 0 || strcmp(scheme, "https") == 0) &&
              curl_url_get(parsed, CURLUPART_HOST, &host, CURLU_PUNYCODE) == CURLUE_OK &&
              curl_url_get(parsed, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
              strlen(host) < URL_HOST_SIZE;
    if (ok) {
        *ret = (struct url_origin){.is_tls = strcmp(scheme, "https") == 0};
        const char *bare = host + (host[0] == '[');
        snprintf(ret->host, sizeof ret->host, "%.*s", (int)strcspn(bare, "]"), bare);
        ret->is_literal = ip_address_parse(ret->host, &ret->address);
        ret->address.port = (uint16_t)strtoul(port, NULL, 10);
        if (curl_url_get(parsed, CURLUPART_ZONEID, &zone, 0) == CURLUE_OK)
            ret->zone = zone[0] <= '9' ? (uint32_t)strtoul(zone, NULL, 10) : if_nametoindex(zone);
    }
    curl_free(scheme);
    curl_free(host);
    curl_free(port);
    curl_free(zone);
    curl_url_cleanup(parsed);
    return ok;
}

bool url_origin_equal(const struct url_origin *a, const struct url_origin *b) {
    return a->is_tls == b->is_tls && a->address.port == b->address.port && a->zone == b->zone &&
           strcasecmp(a->host, b->host) == 0;
}

bool url_host_is_in(const struct url_origin *o, const char *domain) {
    size_t n = strlen(o->host), suffix = strlen(domain);
    n -= n > 0 && o->host[n - 1] == '.';
    return n >= suffix && strncasecmp(o->host + n - suffix, domain, suffix) == 0 &&
           (n == suffix || o->host[n - suffix - 1] == '.');
}

void url_add_authority(const struct url_origin *o, bool needs_port, struct buf *out) {
    bool is_v6 = strchr(o->host, ':') != NULL;
    buf_add_str(out, is_v6 ? "[" : "");
    buf_add_str(out, o->host);
    buf_add_str(out, is_v6 ? "]" : "");
    if (needs_port || o->address.port != (o->is_tls ? 443 : 80)) {
        buf_add_byte(out, ':');
        buf_add_u64(out, o->address.port);
    }
}

struct span url_target(const char *url) {
    url += strcspn(url, "/");
    url += strspn(url, "/");
    url += strcspn(url, "/?#");
    return span_of(url, strcspn(url, "#"));
}

void url_add_authorization(const char *url, struct buf *out) {
    CURLU *parsed = curl_url();
    char *user = NULL, *password = NULL;
    if (curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_USER, &user, CURLU_URLDECODE) == CURLUE_OK) {
        (void)curl_url_get(parsed, CURLUPART_PASSWORD, &password, CURLU_URLDECODE);
        struct buf pair;
        buf_init(&pair, SIZE_MAX);
        buf_printf(&pair, "%s:%s", user, password != NULL ? password : "");
        buf_add_str(out, "Basic ");
        base64_encode(buf_span(&pair), out);
        buf_release(&pair);
    }
    curl_free(user);
    curl_free(password);
    curl_url_cleanup(parsed);
}
