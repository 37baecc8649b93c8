#include "sources/pulsar/admin.h"

#include "base/percent.h"
#include "sources/bearer.h"

#include <stdio.h>

enum { REPLY_BYTES_MAX = 1024 * 1024, SILENCE_SECONDS = 20, REDIRECTS_MAX = 5 };

static bool is_https(const char *url) {
    return strncmp(url, "https://", strlen("https://")) == 0;
}

bool pulsar_admin_check(struct source_context *context, bool uses_tls) {
    const char *url = source_option(context->config, "admin-url");
    if (url == NULL)
        return true;
    if ((!is_https(url) && strncmp(url, "http://", strlen("http://")) != 0) ||
        strpbrk(url, "@?#") != NULL || !rest_is_visible_ascii(span_str(url)))
        return source_fail(context, "the option admin-url must be http[s]://HOST[:PORT]");
    return is_https(url) || !uses_tls ||
           source_fail(context, "the option admin-url must use https, as the URL uses TLS");
}

bool pulsar_admin_init(struct pulsar_admin *a, struct source_context *context) {
    *a = (struct pulsar_admin){.url = source_option(context->config, "admin-url")};
    if (a->url == NULL)
        return true;
    if (!rest_client_init(&a->rest, context))
        return false;
    /* A broker redirects to the topic's owner, which needs the token just as it does after a lookup. */
    curl_easy_setopt(a->rest.prototype, CURLOPT_FOLLOWLOCATION, 1L);
    curl_easy_setopt(a->rest.prototype, CURLOPT_MAXREDIRS, (long)REDIRECTS_MAX);
    curl_easy_setopt(a->rest.prototype, CURLOPT_UNRESTRICTED_AUTH, 1L);
    curl_easy_setopt(a->rest.prototype, CURLOPT_REDIR_PROTOCOLS_STR,
                     is_https(a->url) ? "https" : "http,https");
    return true;
}

void pulsar_admin_release(struct pulsar_admin *a) {
    if (a->rest.prototype != NULL)
        rest_client_release(&a->rest);
}

/* Uses the topic's name up to `end`. */
static struct rest_request *start(struct pulsar_admin *a, const char *kind, const char *topic,
                                  const char *end, const char *resource) {
    struct buf url = {.max = SIZE_MAX};
    const size_t n = strlen(a->url);
    buf_add(&url, a->url, n - (a->url[n - 1] == '/'));
    buf_printf(&url, "/admin/v2/%s/", kind);
    for (const char *c = topic + strlen("persistent://"); c < end; c++) {
        if (*c == '/')
            buf_add_byte(&url, '/');
        else
            percent_put((uint8_t)*c, &url);
    }
    buf_printf(&url, "/%s", resource);
    buf_add_byte(&url, '\0');
    struct rest_request *r = rest_request_new(&a->rest, resource, REPLY_BYTES_MAX);
    uint64_t generation;
    if (source_bearer_authorize(r, a->url, &generation))
        rest_request_start(r, (const char *)url.p, SILENCE_SECONDS);
    else
        rest_request_fail(r);
    buf_release(&url);
    return r;
}

struct rest_request *pulsar_admin_start(struct pulsar_admin *a, const char *topic,
                                        const char *resource) {
    return start(a, "persistent", topic, topic + strlen(topic), resource);
}

struct rest_request *pulsar_admin_start_for_namespace(struct pulsar_admin *a, const char *topic,
                                                      const char *resource) {
    return start(a, "namespaces", topic, strrchr(topic, '/'), resource);
}

bool pulsar_admin_is_refusal(const struct rest_request *r) {
    return r->status / 100 == 4 && r->status != 408 && r->status != 429;
}

const struct json *pulsar_admin_wait(struct rest_request *r) {
    rest_request_wait(r);
    if (r->status == 200 && json_is(r->reply, JSON_OBJECT))
        return r->reply;
    if (r->status == 401 || r->status == 403)
        snprintf(r->error, sizeof r->error, "the role may not read the topic's statistics%s",
                 r->quote.text);
    else if (r->status != 0)
        snprintf(r->error, sizeof r->error, "the admin API answered HTTP %ld without statistics%s",
                 r->status, r->quote.text);
    return NULL;
}
