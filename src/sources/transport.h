/* libcurl handles for connectors: verified TLS, no redirects, and cancellation when the source stops. A new
 * handle connects directly; HTTP requests use the proxy through transport_perform() or sources/rest.h. One thread at a time. */
#pragma once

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

/* Makes an HTTP request, through the proxy if one applies. `error` is the handle's. Returns CURLE_PROXY if the proxy
 * caused a failure. The status is 0 unless the result is CURLE_OK. */
CURLcode transport_perform(CURL *curl, const char *url, char error[static CURL_ERROR_SIZE],
                           long *ret_status);
/* Appends the reply to `out`. A reply over its maximum fails with CURLE_WRITE_ERROR. */
void transport_set_output(CURL *curl, struct buf *out);
/* Calls source_fail() with libcurl's message. */
bool transport_fail(struct source_context *context, CURLcode code, const char *error);
