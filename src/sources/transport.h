/* libcurl handles for connectors: verified TLS, no redirects, and cancellation when the source stops. A new
 * handle connects directly; HTTP requests use the proxy through transport_perform() or sources/rest.h. One thread at a time. */
#pragma once

#include "outbound/answer.h"
#include "sources/connector.h"

#include <curl/curl.h>

/* Rows for the option table of a connector that uses these handles. */
/* clang-format off */
#define TRANSPORT_OPTIONS                                                                \
    {"tls-ca", "CA certificates in PEM format, instead of the system's", true},          \
    {"tls-cert", "client certificate in PEM format", true},                              \
    {"tls-key", "private key of the client certificate in PEM format", true}
/* clang-format on */

/* Rejects TLS options for a connection without TLS. */
bool transport_check(struct source_context *context, bool uses_tls);

/* libcurl writes its messages to `error`, which must outlive the handle. NULL after source_fail(). */
CURL *transport_new(struct source_context *context, const char *url,
                    char error[static CURL_ERROR_SIZE]);
/* The same for a server whose CA certificates are named by another option. */
CURL *transport_new_with_ca(struct source_context *context, const char *url, const char *ca_option,
                            char error[static CURL_ERROR_SIZE]);
void transport_free(CURL *curl); /* accepts NULL */

struct transport_reply {
    CURLcode
        code; /* CURLE_PROXY if the proxy caused a failure; CURLE_WRITE_ERROR if the body is too large */
    long status;              /* of a complete reply, else 0 */
    struct buf body;          /* the caller sets its maximum, and releases it */
    struct answer_text quote; /* if the status is not 200 */
};

/* Makes an HTTP request, through the proxy if one applies, and not during a wait that the server has asked for. Fails unless
 * the status is 200. `server` is for error texts: "the schema registry". `error` is the handle's. */
bool transport_perform(struct source_context *context, CURL *curl, const char *server,
                       const char *url, char error[static CURL_ERROR_SIZE],
                       struct transport_reply *reply);
/* As answer_quote(), without the source's credentials. */
struct answer_text transport_quote(const struct source_context *context, const struct json *json,
                                   struct span body);
/* Calls source_fail() with libcurl's message. */
bool transport_fail(struct source_context *context, CURLcode code, const char *error);
