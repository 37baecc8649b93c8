/* The HTTP proxy of the settings `proxy` and `no-proxy` (docs/operations/security.md#http-proxy), which is process-wide. Proxy variables
 * in the environment are ignored. No message contains the proxy's credentials. Any thread. */
#pragma once

#include "outbound/url.h"

#include <curl/curl.h>

#define PROXY_URL_MAX 1024
#define PROXY_EXCEPTIONS_MAX 8192

/* A plain value, which can be copied. All zeros mean no proxy. */
struct proxy {
    struct url_origin origin;
    char name[URL_HOST_SIZE + sizeof "[]:65535"]; /* HOST:PORT; empty if there is no proxy */
    char authorization[2 * PROXY_URL_MAX];        /* the value of Proxy-Authorization, or empty */
    char url[PROXY_URL_MAX + sizeof "http://"];   /* includes the credentials */
    char exceptions[PROXY_EXCEPTIONS_MAX + 1];
};

/* These return NULL, or the reason why the text is invalid. */
const char *proxy_parse_url(struct proxy *p, const char *text);
const char *proxy_parse_exceptions(struct proxy *p, const char *text);

/* False if requests to that origin are made directly. */
bool proxy_is_used_for(const struct proxy *p, const struct url_origin *target);

void proxy_set_current(const struct proxy *p);
void proxy_get_current(struct proxy *ret);

/* -- responses to plain HTTP, which come from either the proxy or the target ------------------- */

struct proxy_evidence {
    bool has_via, has_proxy_error;
};
void proxy_evidence_add_header(struct proxy_evidence *e, const char *name, const char *value);
bool proxy_is_author(const struct proxy_evidence *e, int status);

/* True if the proxy's status denies access, as opposed to reporting an unreachable target. */
bool proxy_status_is_denial(int status);
/* Describes a response of the proxy itself to a request for `target`. */
void proxy_describe_status(const struct proxy *p, const struct url_origin *target, int status,
                           char *text, size_t size);

/* -- libcurl ----------------------------------------------------------------------------------- */

/* Routes the handle's next transfer, whose URL is `url`, through the current proxy or directly. */
void proxy_apply(CURL *curl, const char *url);
/* After that transfer: true if the proxy caused it to fail. `error` then names the proxy, and the transfer's status and
 * body must be ignored. */
bool proxy_has_failed(CURL *curl, CURLcode code, char *error, size_t size);
