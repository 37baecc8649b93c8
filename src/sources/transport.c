#include "sources/transport.h"

#include "base/redact.h"
#include "base/secrets.h"
#include "credentials/provider.h"
#include "outbound/proxy.h"
#include "sources/throttle.h"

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

static size_t receive_bytes(char *bytes, size_t size, size_t count, void *ctx) {
    struct buf *received = ctx;
    if (size * count > received->max - received->n)
        return 0;
    buf_add(received, bytes, size * count);
    return size * count;
}

struct answer_text transport_quote(const struct source_context *context, const struct json *json,
                                   struct span body) {
    static const char *const sent_secrets[] = {"token", "password", "schema-registry-auth"};
    struct answer_text quote = answer_quote(json, body);
    struct redactor secrets = {0};
    for (size_t i = 0; i < sizeof sent_secrets / sizeof sent_secrets[0]; i++) {
        const char *name = source_option(context->config, sent_secrets[i]);
        struct secret_error unused;
        char *value = name != NULL ? secret_read(span_str(name), &unused) : NULL;
        const char *colon = value != NULL ? strchr(value, ':') : NULL; /* USER:PASSWORD */
        redactor_add(&secrets, span_str(value));
        redactor_add(&secrets, span_str(colon != NULL ? colon + 1 : NULL));
        secret_free(value);
    }
    redactor_overwrite(&secrets, (uint8_t *)quote.text, strlen(quote.text));
    redactor_release(&secrets);
    credential_redact(context->config->credentials, quote.text);
    return quote;
}

static bool fail_with_answer(struct source_context *context, CURL *curl, const char *server,
                             struct transport_reply *reply) {
    struct json_error unused;
    struct json *json = json_parse_lossy(buf_span(&reply->body), &unused);
    reply->quote = transport_quote(context, json, buf_span(&reply->body));
    json_free(json);
    source_fail(context, "%s returned status %ld%s", server, reply->status, reply->quote.text);
    const int64_t wait_ms = answer_wait_ms(curl);
    if (wait_ms > 0)
        source_throttle_start(context, server, wait_ms, context->error);
    return false;
}

bool transport_perform(struct source_context *context, CURL *curl, const char *server,
                       const char *url, char error[static CURL_ERROR_SIZE],
                       struct transport_reply *reply) {
    buf_clear(&reply->body);
    *reply = (struct transport_reply){.body = reply->body};
    if (!source_throttle_check(context, server))
        return false;
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_bytes);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &reply->body);
    proxy_apply(curl, url);
    reply->code = curl_easy_perform(curl);
    if (proxy_has_failed(curl, reply->code, error, CURL_ERROR_SIZE))
        reply->code = CURLE_PROXY;
    if (reply->code != CURLE_OK)
        return transport_fail(context, reply->code, error);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &reply->status);
    return reply->status == 200 || fail_with_answer(context, curl, server, reply);
}

bool transport_fail(struct source_context *context, CURLcode code, const char *error) {
    return source_fail(context, "%s", error[0] != '\0' ? error : curl_easy_strerror(code));
}
