/* The HTTP requests of an attempt (credentials/fetch.h). */
#include "credentials/fetch.h"

#include "base/clock.h"
#include "outbound/answer.h"
#include "outbound/proxy.h"

#include <assert.h>
#include <curl/curl.h>
#include <stdlib.h>

/* A probe of a source has 25 seconds, and should report the cause. */
#define CONNECT_MS 8000L
#define REQUEST_MS 15000L
#define METADATA_CONNECT_MS 2000L
#define METADATA_REQUEST_MS 8000L
#define STOP_CHECK_MS 10  /* the event loop may be waiting for the thread */
#define SKEW_MIN_MS 10000 /* a Date header is less precise than a clock that is nearly right */

static size_t receive_bytes(char *bytes, size_t size, size_t count, void *body) {
    struct buf *b = body;
    if (size * count > b->max - b->n)
        return 0;
    buf_add(b, bytes, size * count);
    return size * count;
}

static bool set_ca(struct credential_fetch *f, CURL *curl, const char *option) {
    if (option == NULL || credential_option(f->config, option) == NULL)
        return true;
    const char *pem = credential_secret(f, option);
    if (pem == NULL)
        return false;
    struct curl_blob blob = {(void *)(uintptr_t)pem, strlen(pem), CURL_BLOB_NOCOPY};
    curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    return curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob) == CURLE_OK ||
           credential_fail(f, "this libcurl does not support the option %s", option);
}

static bool add_headers(struct credential_fetch *f, const struct credential_request *request,
                        struct curl_slist **list) {
    *list = curl_slist_append(*list, "Expect:");
    for (size_t i = 0; i < CREDENTIAL_HEADERS_MAX; i++) {
        const char *header = request->headers[i];
        if (header != NULL && strpbrk(header, "\r\n") != NULL)
            return credential_fail(f, "the header %.*s for %s contains a line break",
                                   (int)strcspn(header, ":"), header, request->server);
        if (header != NULL)
            *list = curl_slist_append(*list, header);
    }
    return true;
}

static void configure(CURL *curl, const struct credential_request *request) {
    curl_easy_setopt(curl, CURLOPT_URL, request->url);
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request->method);
    if (request->body != NULL)
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request->body);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    if (!request->is_metadata)
        proxy_apply(curl, request->url);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L); /* do not wait for a cancelled name lookup */
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS,
                     request->is_metadata ? METADATA_CONNECT_MS : CONNECT_MS);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS,
                     request->is_metadata ? METADATA_REQUEST_MS : REQUEST_MS);
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "nixie/" NIXIE_VERSION);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_bytes);
}

/* Like curl_easy_perform(), which would notice a stop only once a second. */
static CURLcode perform(CURL *curl, const atomic_bool *stopping) {
    CURLM *multi = curl_multi_init();
    assert(multi != NULL);
    curl_multi_add_handle(multi, curl);
    int count;
    while (curl_multi_perform(multi, &count) == CURLM_OK && count > 0 && !atomic_load(stopping))
        curl_multi_poll(multi, NULL, 0, STOP_CHECK_MS, NULL);
    const CURLMsg *message = curl_multi_info_read(multi, &count);
    const CURLcode code = message != NULL ? message->data.result : CURLE_ABORTED_BY_CALLBACK;
    curl_multi_remove_handle(multi, curl);
    curl_multi_cleanup(multi);
    return code;
}

static int64_t server_time(CURL *curl) {
    const int64_t now = clock_now_ms(), date = answer_date(curl);
    return date > 0 && llabs(date - now) > SKEW_MIN_MS ? date : now;
}

static bool exchange(struct credential_fetch *f, const struct credential_request *request,
                     CURL *curl, struct credential_reply *ret) {
    char error[CURL_ERROR_SIZE] = "";
    struct buf body = {.max = CREDENTIAL_REPLY_BYTES_MAX};
    configure(curl, request);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
    const CURLcode code = perform(curl, f->stopping);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    const size_t size = body.n;
    const struct span text = span_of(credential_keep_buffer(f, &body), size);
    if (!request->is_metadata && proxy_has_failed(curl, code, error, sizeof error))
        return credential_fail(f, "cannot reach %s: %s", request->server, error);
    if (code == CURLE_WRITE_ERROR)
        return credential_fail(f, "the reply of %s is larger than %d KiB", request->server,
                               CREDENTIAL_REPLY_BYTES_MAX / 1024);
    if (code != CURLE_OK)
        return credential_fail(f, "cannot reach %s: %s", request->server,
                               error[0] != '\0' ? error : curl_easy_strerror(code));
    *ret = (struct credential_reply){.body = text, .json = credential_json(f, text)};
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &ret->status);
    f->server_now = server_time(curl);
    f->wait_ms = answer_wait_ms(curl);
    return true;
}

bool credential_http(struct credential_fetch *f, const struct credential_request *request,
                     struct credential_reply *ret) {
    const CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    CURL *curl = curl_easy_init();
    assert(code == CURLE_OK && curl != NULL);
    struct curl_slist *headers = NULL;
    bool ok = add_headers(f, request, &headers) && set_ca(f, curl, request->ca_option);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    ok = ok && exchange(f, request, curl, ret);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    curl_global_cleanup();
    return ok;
}

bool credential_http_ok(struct credential_fetch *f, const struct credential_request *request,
                        struct credential_reply *ret) {
    return credential_http(f, request, ret) &&
           (ret->status == 200 || credential_fail_reply(f, request->server, ret));
}
