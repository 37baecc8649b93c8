#include "sources/transport.h"

#include "outbound/proxy.h"

#include <assert.h>

#define CONNECT_TIMEOUT_MS 20000L

bool transport_check(struct source_context *context, bool uses_tls) {
    const struct source_config *config = context->config;
    bool has_certificate = source_option(config, "tls-cert") != NULL;
    if (has_certificate != (source_option(config, "tls-key") != NULL))
        return source_fail(context, "the options tls-cert and tls-key must be set together");
    if (!uses_tls && (has_certificate || source_option(config, "tls-ca") != NULL))
        return source_fail(context, "a TLS option is set, but the URL does not use TLS");
    return true;
}

static int check_stopping(void *context, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
    (void)a, (void)b, (void)c, (void)d;
    return source_is_stopping(context);
}

static bool set_pem(struct source_context *context, CURL *curl, CURLoption setting,
                    const char *option) {
    struct buf pem;
    buf_init(&pem, SIZE_MAX);
    bool ok = source_secret(context, option, &pem);
    if (pem.n > 0) {
        struct curl_blob blob = {.data = pem.p, .len = pem.n, .flags = CURL_BLOB_COPY};
        if (curl_easy_setopt(curl, setting, &blob) != CURLE_OK)
            ok = source_fail(context, "this libcurl does not support the option %s", option);
        explicit_bzero(pem.p, pem.n);
    }
    buf_release(&pem);
    return ok;
}

CURL *transport_new(struct source_context *context, const char *url,
                    char error[static CURL_ERROR_SIZE]) {
    return transport_new_with_ca(context, url, "tls-ca", error);
}

CURL *transport_new_with_ca(struct source_context *context, const char *url, const char *ca_option,
                            char error[static CURL_ERROR_SIZE]) {
    CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    CURL *curl = curl_easy_init();
    assert(code == CURLE_OK && curl != NULL);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(curl, CURLOPT_SSL_ENABLE_ALPN, 0L);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "nixie/" NIXIE_VERSION);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, check_stopping);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, context);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    if (source_option(context->config, ca_option) != NULL)
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    if (set_pem(context, curl, CURLOPT_CAINFO_BLOB, ca_option) &&
        set_pem(context, curl, CURLOPT_SSLCERT_BLOB, "tls-cert") &&
        set_pem(context, curl, CURLOPT_SSLKEY_BLOB, "tls-key"))
        return curl;
    transport_free(curl);
    return NULL;
}

void transport_free(CURL *curl) {
    if (curl == NULL)
        return;
    curl_easy_cleanup(curl);
    curl_global_cleanup();
}

CURLcode transport_perform(CURL *curl, const char *url, char error[static CURL_ERROR_SIZE],
                           long *ret_status) {
    curl_easy_setopt(curl, CURLOPT_URL, url);
    proxy_apply(curl, url);
    const CURLcode code = curl_easy_perform(curl);
    *ret_status = 0;
    if (proxy_has_failed(curl, code, error, CURL_ERROR_SIZE))
        return CURLE_PROXY;
    if (code == CURLE_OK)
        curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, ret_status);
    return code;
}

static size_t receive_bytes(char *bytes, size_t size, size_t count, void *ctx) {
    struct buf *received = ctx;
    if (size * count > received->max - received->n)
        return 0;
    buf_add(received, bytes, size * count);
    return size * count;
}

void transport_set_output(CURL *curl, struct buf *out) {
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_bytes);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, out);
}

bool transport_fail(struct source_context *context, CURLcode code, const char *error) {
    return source_fail(context, "%s", error[0] != '\0' ? error : curl_easy_strerror(code));
}
