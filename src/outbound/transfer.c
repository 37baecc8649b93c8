#include "outbound/transfer.h"

#include "base/mem.h"
#include "outbound/resolver.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#define RESPONSE_BYTES_MAX (64 * 1024) /* headers and body; the connection is closed beyond it */
#define ADDRESS_CACHE_SECONDS 3600L    /* longer than any call, so that libcurl never resolves */

static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *address) {
    struct transfer *t = ctx;
    struct ip_address ip;
    (void)purpose;
    t->refusal = ip_address_of(&address->addr, &ip)
                     ? address_check(t->rules, &ip, t->call->origin.is_tls)
                     : ADDRESS_INTERNAL;
    if (t->refusal != ADDRESS_ALLOWED)
        return CURL_SOCKET_BAD;
    t->has_allowed_address = true;
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static size_t count_bytes(char *bytes, size_t size, size_t count, void *ctx) {
    struct transfer *t = ctx;
    (void)bytes;
    t->response_bytes += size * count;
    return t->response_bytes > RESPONSE_BYTES_MAX ? 0 : size * count;
}

static size_t keep_body(char *bytes, size_t size, size_t count, void *ctx) {
    struct buf *body = &((struct transfer *)ctx)->call->result.body;
    size_t room = WEBHOOK_RESPONSE_KEPT - body->n;
    buf_add(body, bytes, size * count < room ? size * count : room);
    return count_bytes(bytes, size, count, ctx);
}

struct transfer *transfer_new(const struct address_rules *rules, const char *ca_file) {
    struct transfer *t = mem_alloc(sizeof *t);
    CURL *curl = t->curl = curl_easy_init();
    assert(curl != NULL);
    t->rules = rules;
    curl_easy_setopt(curl, CURLOPT_PRIVATE, t);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_DNS_CACHE_TIMEOUT, ADDRESS_CACHE_SECONDS);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "nixie/" NIXIE_VERSION);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETDATA, t);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, count_bytes);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, t);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, keep_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, t);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, t->error);
    /* The system's certificates exist as a bundle and as a directory. With both, libcurl parses the whole bundle for
     * each connection. */
    if (ca_file != NULL)
        curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
    else
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    return t;
}

void transfer_free(struct transfer *t) {
    curl_easy_cleanup(t->curl);
    free(t);
}

static struct curl_slist *append(struct curl_slist *list, const char *line) {
    list = curl_slist_append(list, line);
    assert(list != NULL);
    return list;
}

void transfer_begin(struct transfer *t, struct webhook_call *call, const char *addresses,
                    int64_t timeout_ms) {
    t->call = call;
    t->response_bytes = 0;
    t->refusal = ADDRESS_ALLOWED;
    t->has_allowed_address = false;
    t->headers = append(NULL, "Expect:");
    const char *lines = (const char *)call->headers.p;
    for (size_t i = 0; i < call->headers.n; i += strlen(lines + i) + 1)
        t->headers = append(t->headers, lines + i);
    if (addresses != NULL) {
        char line[URL_HOST_SIZE + RESOLVER_ADDRESSES_SIZE + 16];
        snprintf(line, sizeof line, "+%s:%d:%s", call->origin.host, call->origin.address.port,
                 addresses);
        t->addresses = append(NULL, line);
    }
    const char *body = call->body.n > 0 ? (const char *)call->body.p : "";
    curl_easy_setopt(t->curl, CURLOPT_URL, call->url);
    curl_easy_setopt(t->curl, CURLOPT_RESOLVE, t->addresses);
    curl_easy_setopt(t->curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    curl_easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->headers);
    curl_easy_setopt(t->curl, CURLOPT_POSTFIELDSIZE, (long)call->body.n);
    curl_easy_setopt(t->curl, CURLOPT_POSTFIELDS, body);
}

static const char *error_class_of(CURLcode code) {
    if (code == CURLE_COULDNT_RESOLVE_HOST)
        return "Resolve";
    if (code == CURLE_COULDNT_CONNECT)
        return "Connect";
    if (code == CURLE_OPERATION_TIMEDOUT)
        return "Timeout";
    if (code == CURLE_SSL_CONNECT_ERROR || code == CURLE_PEER_FAILED_VERIFICATION ||
        code == CURLE_SSL_CERTPROBLEM || code == CURLE_SSL_CACERT_BADFILE)
        return "Tls";
    return "Transfer";
}

static void describe_response(CURL *curl, struct webhook_result *r) {
    curl_off_t seconds = 0;
    curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &seconds);
    r->retry_after_seconds = seconds > 0 ? seconds : 0;
    snprintf(r->error_class, sizeof r->error_class, "Http%d", r->status);
    struct curl_header *location;
    if (r->status < 400 &&
        curl_easy_header(curl, "Location", 0, CURLH_HEADER, -1, &location) == CURLHE_OK)
        snprintf(r->error, sizeof r->error,
                 "the receiver answered %d; redirects are not followed (Location: %.*s)", r->status,
                 (int)strcspn(location->value, "?#"), location->value);
    else
        snprintf(r->error, sizeof r->error, "the receiver answered %d", r->status);
}

void transfer_end(struct transfer *t, CURLcode code) {
    struct webhook_result *r = &t->call->result;
    long status = 0;
    if (t->response_bytes > 0) /* else the handle may still hold the previous call's status */
        curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status >= 200) { /* the status counts even if the body is incomplete */
        r->status = (int)status;
        if (status >= 300)
            describe_response(t->curl, r);
    } else if (code == CURLE_ABORTED_BY_CALLBACK) {
        r->is_cancelled = true;
    } else if (t->refusal != ADDRESS_ALLOWED && !t->has_allowed_address) {
        r->refusal = t->refusal;
        snprintf(r->error_class, sizeof r->error_class, "AddressRefused");
    } else {
        snprintf(r->error_class, sizeof r->error_class, "%s", error_class_of(code));
        snprintf(r->error, sizeof r->error, "%s",
                 t->error[0] != '\0' ? t->error : curl_easy_strerror(code));
    }
    for (char *c = r->error; *c != '\0'; c++) { /* it may quote the peer */
        if (*c < ' ' || *c > '~')
            *c = '?';
    }
    curl_slist_free_all(t->headers);
    curl_slist_free_all(t->addresses);
    t->headers = t->addresses = NULL;
}
