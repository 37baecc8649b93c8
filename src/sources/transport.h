/* libcurl handles for connectors: verified TLS, no proxy, no redirects, and cancellation when the source
 * stops. One thread at a time. */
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

/* Appends the reply to `out`. A reply over its maximum fails with CURLE_WRITE_ERROR. */
void transport_set_output(CURL *curl, struct buf *out);
/* Calls source_fail() with libcurl's message. */
bool transport_fail(struct source_context *context, CURLcode code, const char *error);
