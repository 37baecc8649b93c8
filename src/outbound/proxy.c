#include "outbound/proxy.h"

#include "base/setting.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SEPARATORS ", \t\r\n"
#define DIGITS "0123456789"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_." DIGITS

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct proxy current;

void proxy_set_current(const struct proxy *p) {
    pthread_mutex_lock(&mutex);
    current = *p;
    pthread_mutex_unlock(&mutex);
}

void proxy_get_current(struct proxy *ret) {
    pthread_mutex_lock(&mutex);
    *ret = current;
    pthread_mutex_unlock(&mutex);
}

/* -- the URL ---------------------------------------------------------------------------------- */

const char *proxy_parse_url(struct proxy *p, const char *text) {
    memset(p, 0, offsetof(struct proxy, exceptions));
    if (text[0] == '\0' || strcasecmp(text, "none") == 0 || setting_switch(span_str(text)) == 0)
        return NULL;
    if (strlen(text) > PROXY_URL_MAX)
        return "must be at most 1024 bytes";
    bool has_scheme = strstr(text, "://") != NULL;
    if (has_scheme && strncasecmp(text, "http://", strlen("http://")) != 0)
        return "must begin with http://, also for https targets; SOCKS and TLS to the proxy are not supported";
    snprintf(p->url, sizeof p->url, "%s%s", has_scheme ? "" : "http://", text);
    /* With an unencoded delimiter in the password, the user would be taken for the host and appear in errors. */
    const char *rest = (const char *)url_target(p->url).p;
    if (!url_origin_parse(p->url, &p->origin) || (rest[0] != '\0' && strcmp(rest, "/") != 0))
        return "must be http://[USER:PASSWORD@]HOST:PORT, with special characters in the credentials percent-encoded";
    struct buf name = {.p = (uint8_t *)p->name, .cap = sizeof p->name, .max = sizeof p->name};
    url_add_authority(&p->origin, true, &name);
    struct buf value = {.p = (uint8_t *)p->authorization,
                        .cap = sizeof p->authorization,
                        .max = sizeof p->authorization};
    url_add_authorization(p->url, &value);
    return NULL;
}

/* -- exceptions ------------------------------------------------------------------------------- */

struct exception {
    enum { EXCEPT_ALL, EXCEPT_NETWORK, EXCEPT_DOMAIN } kind;
    struct ip_network network;
    char domain[URL_HOST_SIZE];
    unsigned long port; /* of a domain; 0: any */
};

/* Reads the entry at the start of `list`, and advances past it and the following separators. */
static bool take_exception(const char **list, struct exception *ret) {
    char text[URL_HOST_SIZE];
    size_t n = strcspn(*list, SEPARATORS);
    snprintf(text, sizeof text, "%.*s", (int)n, *list);
    *list += n + strspn(*list + n, SEPARATORS);
    *ret = (struct exception){.kind = strcmp(text, "*") == 0 ? EXCEPT_ALL : EXCEPT_NETWORK};
    if (n >= sizeof text)
        return false;
    if (ret->kind == EXCEPT_ALL || ip_network_parse(text, &ret->network))
        return true;
    ret->kind = EXCEPT_DOMAIN;
    char *name = text + (strncmp(text, "*.", 2) == 0 ? 2 : text[0] == '.');
    n = strspn(name, NAME_CHARACTERS);
    snprintf(ret->domain, sizeof ret->domain, "%.*s", (int)n - (n > 0 && name[n - 1] == '.'), name);
    char *end = name + n;
    if (end[0] == ':' && strspn(end + 1, DIGITS) > 0)
        ret->port = strtoul(end + 1, &end, 10);
    return ret->domain[0] != '\0' && end[0] == '\0' && ret->port <= UINT16_MAX;
}

const char *proxy_parse_exceptions(struct proxy *p, const char *text) {
    text += strspn(text, SEPARATORS);
    if (strlen(text) > PROXY_EXCEPTIONS_MAX)
        return "must be at most 8192 bytes";
    struct exception unused;
    for (const char *rest = text; *rest != '\0';)
        if (!take_exception(&rest, &unused))
            return "must be domains, addresses or networks, separated by commas, such as .example.com,10.0.0.0/8";
    memset(p->exceptions, 0, sizeof p->exceptions);
    memcpy(p->exceptions, text, strlen(text));
    return NULL;
}

static bool is_listed(const char *list, const struct url_origin *o) {
    for (struct exception e; *list != '\0' && take_exception(&list, &e);) {
        if (e.kind == EXCEPT_ALL ||
            (e.kind == EXCEPT_NETWORK && o->is_literal &&
             ip_network_contains(&e.network, &o->address)) ||
            (e.kind == EXCEPT_DOMAIN && !o->is_literal && url_host_is_in(o, e.domain) &&
             (e.port == 0 || e.port == o->address.port)))
            return true;
    }
    return false;
}

/* These addresses would mean another host to a proxy on another machine. Link-local ones include metadata services. */
bool proxy_is_used_for(const struct proxy *p, const struct url_origin *target) {
    static const char loopback[] = "localhost,127.0.0.0/8,::1",
                      link_local[] = "169.254.0.0/16,fe80::/10";
    return p->name[0] != '\0' && !is_listed(p->exceptions, target) &&
           !is_listed(link_local, target) &&
           (!is_listed(loopback, target) || is_listed(loopback, &p->origin));
}

/* -- responses -------------------------------------------------------------------------------- */

void proxy_evidence_add_header(struct proxy_evidence *e, const char *name, const char *value) {
    e->has_via |= strcasecmp(name, "Via") == 0;
    e->has_proxy_error |=
        strcasecmp(name, "X-Squid-Error") == 0 ||
        (strcasecmp(name, "Proxy-Status") == 0 && strstr(value, "error=") != NULL) ||
        (strcasecmp(name, "Server") == 0 && strncmp(value, "tinyproxy", strlen("tinyproxy")) == 0);
}

/* RFC 9110 requires a Via header in every response that a proxy forwards. */
bool proxy_is_author(const struct proxy_evidence *e, int status) {
    return status == 407 || (status >= 400 && e->has_proxy_error) || (status == 403 && !e->has_via);
}

bool proxy_status_is_denial(int status) {
    return status == 401 || status == 403 || status == 407;
}

void proxy_describe_status(const struct proxy *p, const struct url_origin *target, int status,
                           char *text, size_t size) {
    const char *hint = !proxy_status_is_denial(status) ? ""
                       : status == 403                 ? ": it does not allow this destination"
                       : p->authorization[0] != '\0'   ? ": it did not accept the credentials"
                                                       : ": it requires credentials";
    snprintf(text, size, "the proxy %.80s answered %d for %.80s port %d%s", p->name, status,
             target->host, target->address.port, hint);
}

/* -- libcurl ---------------------------------------------------------------------------------- */

static bool is_proxied(const char *url, struct proxy *ret_proxy, struct url_origin *ret_target) {
    proxy_get_current(ret_proxy);
    return ret_proxy->name[0] != '\0' && url != NULL && url_origin_parse(url, ret_target) &&
           proxy_is_used_for(ret_proxy, ret_target);
}

void proxy_apply(CURL *curl, const char *url) {
    struct proxy p;
    struct url_origin target;
    curl_easy_setopt(curl, CURLOPT_PROXY, is_proxied(url, &p, &target) ? p.url : "");
    curl_easy_setopt(curl, CURLOPT_PROXYPORT, (long)p.origin.address.port);
    curl_easy_setopt(curl, CURLOPT_NOPROXY, ""); /* or libcurl reads the variable */
}

/* Returns 0 unless the final response is the proxy's own. */
static int status_of_proxy(CURL *curl, bool is_tunnel) {
    long status = 0;
    curl_easy_getinfo(curl, is_tunnel ? CURLINFO_HTTP_CONNECTCODE : CURLINFO_RESPONSE_CODE,
                      &status);
    if (is_tunnel || status < 300)
        return status >= 300 ? (int)status : 0;
    struct proxy_evidence evidence = {0};
    for (struct curl_header *h = NULL; (h = curl_easy_nextheader(curl, CURLH_HEADER, -1, h));)
        proxy_evidence_add_header(&evidence, h->name, h->value);
    return proxy_is_author(&evidence, (int)status) ? (int)status : 0;
}

/* A reused connection has neither a CONNECT status nor a new socket, but a request was sent on it. */
static bool was_established(CURL *curl, bool is_tunnel) {
    long connect_status = 0, sockets = 0, request_bytes = 0;
    curl_easy_getinfo(curl, CURLINFO_HTTP_CONNECTCODE, &connect_status);
    curl_easy_getinfo(curl, CURLINFO_NUM_CONNECTS, &sockets);
    curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_bytes);
    return is_tunnel && sockets > 0 ? connect_status != 0 : request_bytes > 0;
}

bool proxy_has_failed(CURL *curl, CURLcode code, char *error, size_t size) {
    struct proxy p;
    struct url_origin target;
    char *url = NULL;
    curl_easy_getinfo(curl, CURLINFO_EFFECTIVE_URL, &url);
    if (code == CURLE_ABORTED_BY_CALLBACK || !is_proxied(url, &p, &target))
        return false;
    const int status = status_of_proxy(curl, target.is_tls);
    if (status != 0)
        proxy_describe_status(&p, &target, status, error, size);
    else if (code == CURLE_COULDNT_CONNECT ||
             (code != CURLE_OK && !was_established(curl, target.is_tls)))
        snprintf(error, size, "cannot connect through the proxy %.80s: %s", p.name,
                 curl_easy_strerror(code));
    else
        return false;
    return true;
}
