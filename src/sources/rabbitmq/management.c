#include "sources/rabbitmq/management.h"

#include "base/json_member.h"
#include "base/percent.h"
#include "sources/bearer.h"
#include "sources/transport.h"

#define NAMES_BYTES_MAX (4 * 1024 * 1024)
#define DETAILS_BYTES_MAX (2 * 1024 * 1024) /* three such listings are in memory together */
#define LISTING_SECONDS_MAX 20L

bool rabbit_has_management(const struct source_config *config) {
    return source_option(config, "management-url") != NULL;
}

bool rabbit_management_check(struct source_context *context) {
    const char *url = source_option(context->config, "management-url");
    if (url != NULL && ((strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) ||
                        strpbrk(url, "@?#") != NULL))
        return source_fail(
            context, "management-url must be http[s]://HOST[:PORT][/PREFIX], without credentials");
    return true;
}

static struct json *read_listing(struct source_context *context, CURL *curl, const char *url,
                                 const char *kind, bool is_single, size_t bytes_max,
                                 char error[static CURL_ERROR_SIZE], long *ret_status) {
    struct transport_reply reply = {.body.max = bytes_max};
    struct json_error ignored;
    const bool ok = transport_perform(context, curl, "the management API", url, error, &reply);
    struct json *listing = ok ? json_parse_lossy(buf_span(&reply.body), &ignored) : NULL;
    buf_release(&reply.body);
    *ret_status = reply.status;
    if (json_is(listing, is_single ? JSON_OBJECT : JSON_ARRAY))
        return listing;
    json_free(listing);
    if (reply.code == CURLE_WRITE_ERROR)
        source_fail(context, "the list of %s exceeds %zu bytes", kind, bytes_max);
    else if (reply.status != 0)
        source_fail(context, "the management API did not list the %s (HTTP status %ld)%s", kind,
                    reply.status, reply.quote.text);
    return NULL;
}

static bool set_credentials(const struct rabbit_client *c, CURL *curl, const char *url) {
    if (c->context->config->credentials != NULL) {
        struct credential credential;
        if (!source_bearer_token(c->context, url, &credential))
            return false;
        curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, credential.token);
        credential_release(&credential);
        return true;
    }
    struct buf password = {.max = SIZE_MAX};
    const bool ok = rabbit_password(c->context, &password);
    buf_add_byte(&password, '\0');
    curl_easy_setopt(curl, CURLOPT_USERNAME, c->url.user);
    curl_easy_setopt(curl, CURLOPT_PASSWORD, (const char *)password.p);
    buf_release(&password);
    return ok;
}

/* Without a name, it lists all objects of the kind. A queue's policy is current only without its statistics. */
static struct json *request(const struct rabbit_client *c, const char *kind, struct span name,
                            const char *columns, bool has_statistics, long *ret_status) {
    *ret_status = 0;
    struct buf url;
    buf_init(&url, SIZE_MAX);
    buf_add_str(&url, source_option(c->context->config, "management-url"));
    buf_printf(&url, "%sapi/%s/", url.p[url.n - 1] == '/' ? "" : "/", kind);
    percent_encode(span_str(c->url.vhost), &url);
    if (name.n > 0) {
        buf_add_byte(&url, '/');
        percent_encode(name, &url);
    }
    buf_printf(&url, "?columns=%s%s", columns, has_statistics ? "" : "&disable_stats=true");
    buf_add_byte(&url, '\0');
    char error[CURL_ERROR_SIZE];
    struct json *listing = NULL;
    CURL *curl = transport_new(c->context, (const char *)url.p, error);
    if (curl != NULL && set_credentials(c, curl, (const char *)url.p)) {
        curl_easy_setopt(curl, CURLOPT_TIMEOUT, LISTING_SECONDS_MAX);
        listing = read_listing(c->context, curl, (const char *)url.p, kind, name.n > 0,
                               strcmp(columns, "name") == 0 ? NAMES_BYTES_MAX : DETAILS_BYTES_MAX,
                               error, ret_status);
    }
    transport_free(curl);
    buf_release(&url);
    return listing;
}

struct json *rabbit_management_list(const struct rabbit_client *c, const char *kind,
                                    const char *columns) {
    return request(c, kind, (struct span){0}, columns, false, &(long){0});
}

struct json *rabbit_management_queue(const struct rabbit_client *c, struct span name,
                                     const char *columns) {
    return request(c, "queues", name, columns, true, &(long){0});
}

enum rabbit_answer rabbit_management_definition(const struct rabbit_client *c, struct span name,
                                                struct json **ret) {
    *ret = NULL;
    if (!rabbit_has_management(c->context->config))
        return RABBIT_UNTOLD;
    long status;
    *ret =
        request(c, "queues", name, "arguments,policy,effective_policy_definition", false, &status);
    return *ret != NULL                   ? RABBIT_ANSWERED
           : status == 0 || status >= 500 ? RABBIT_NO_ANSWER
                                          : RABBIT_UNTOLD;
}

const struct json *rabbit_management_find(const struct json *listing, struct span name) {
    for (size_t i = 0; i < json_count(listing); i++)
        if (span_equal(member_text(json_at(listing, i), "name"), name))
            return json_at(listing, i);
    return NULL;
}
