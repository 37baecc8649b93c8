#include "outbound/url.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool url_origin_parse(const char *url, struct url_origin *ret) {
    CURLU *parsed = curl_url();
    char *scheme = NULL, *host = NULL, *port = NULL;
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
    }
    curl_free(scheme);
    curl_free(host);
    curl_free(port);
    curl_url_cleanup(parsed);
    return ok;
}
