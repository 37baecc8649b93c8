#include "sources/pubsub/client.h"

#include "base/json_member.h"
#include "base/percent.h"
#include "sources/bearer.h"

#include <stdio.h>
#include <stdlib.h>

#define DEFAULT_ENDPOINT "https://pubsub.googleapis.com"
#define DEFAULT_MONITORING_ENDPOINT "https://monitoring.googleapis.com"
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]"

enum {
    REPLY_BYTES_MAX = 32 * 1024 * 1024, /* Pub/Sub returns up to 10 MB, before JSON encoding */
    SILENCE_SECONDS_MAX = 30,
    PULL_SILENCE_SECONDS_MAX = 110, /* the server chooses how long a Pull waits */
    PAGES_MAX = 200,
};

/* -- configuration --------------------------------------------------------------------------- */

static bool set_host(char endpoint[static PUBSUB_ENDPOINT_SIZE], bool uses_tls, const char *host) {
    size_t n = strspn(host, HOST_CHARACTERS);
    if (n == 0 || n > PUBSUB_ENDPOINT_SIZE - 16 || (host[n] != '\0' && strcmp(host + n, "/") != 0))
        return false;
    snprintf(endpoint, PUBSUB_ENDPOINT_SIZE, "%s://%.*s", uses_tls ? "https" : "http", (int)n,
             host);
    return true;
}

static bool is_https(const char *url) {
    return strncmp(url, "https://", 8) == 0;
}

static bool set_url(char endpoint[static PUBSUB_ENDPOINT_SIZE], struct source_context *context,
                    const char *option, const char *url) {
    return ((is_https(url) || strncmp(url, "http://", 7) == 0) &&
            set_host(endpoint, is_https(url), strstr(url, "://") + 3)) ||
           source_fail(context, "the option %s must be https://HOST[:PORT] or http://HOST[:PORT]",
                       option);
}

static bool read_endpoint(struct pubsub_client *c, struct source_context *context,
                          bool has_credentials) {
    const char *url = source_option(context->config, "endpoint"),
               *emulator = getenv("PUBSUB_EMULATOR_HOST");
    c->uses_emulator_host = url == NULL && emulator != NULL && emulator[0] != '\0';
    if (c->uses_emulator_host)
        return set_host(c->endpoint, false, emulator) ||
               source_fail(context, "the server's variable PUBSUB_EMULATOR_HOST must be HOST:PORT");
    if (url == NULL && !has_credentials)
        return source_fail(
            context,
            "the option credentials or token must name a secret, or auth must be google; for an emulator, set the option endpoint");
    url = url != NULL ? url : DEFAULT_ENDPOINT;
    c->uses_tls = is_https(url);
    return set_url(c->endpoint, context, "endpoint", url);
}

/* The credentials of another endpoint are not meant for Google's Cloud Monitoring. */
static bool read_monitoring_endpoint(struct pubsub_client *c, struct source_context *context) {
    const char *url = source_option(context->config, "monitoring-endpoint");
    if (url == NULL && strcmp(c->endpoint, DEFAULT_ENDPOINT) != 0)
        return true;
    url = url != NULL ? url : DEFAULT_MONITORING_ENDPOINT;
    if (c->uses_tls && !is_https(url))
        return source_fail(
            context, "the option monitoring-endpoint must use HTTPS, because the endpoint does");
    return set_url(c->monitoring_endpoint, context, "monitoring-endpoint", url);
}

static bool check_host(struct source_context *context, const char *endpoint) {
    const struct credential_provider *provider = context->config->credentials;
    return provider == NULL || endpoint[0] == '\0' ||
           credential_provider_allows(provider, endpoint, context->error);
}

static bool configure(struct pubsub_client *c, struct source_context *context) {
    const struct source_config *config = context->config;
    bool has_key = source_option(config, "credentials") != NULL,
         has_token = source_option(config, "token") != NULL;
    *c = (struct pubsub_client){.project = strstr(config->url, "://") + 3};
    if (!pubsub_project_is_valid(span_str(c->project)))
        return source_fail(context,
                           "the URL must be pubsub://PROJECT, without a topic or subscription");
    if (has_key && has_token)
        return source_fail(context, "set only one of the options credentials and token");
    if (source_option(config, "auth") != NULL && (has_key || has_token))
        return source_fail(context, "set only one of the options auth, credentials and token");
    return read_endpoint(c, context, config->credentials != NULL || has_token) &&
           read_monitoring_endpoint(c, context) && transport_check(context, c->uses_tls);
}

bool pubsub_client_check(struct source_context *context) {
    struct pubsub_client c;
    return configure(&c, context) &&
           (c.uses_emulator_host ||
            (check_host(context, c.endpoint) && check_host(context, c.monitoring_endpoint)));
}

bool pubsub_client_init(struct pubsub_client *c, struct source_context *context) {
    return configure(c, context) && rest_client_init(&c->rest, context);
}

void pubsub_client_release(struct pubsub_client *c) {
    rest_client_release(&c->rest);
}

/* -- requests -------------------------------------------------------------------------------- */

struct rest_request *pubsub_request_new(struct pubsub_client *c, const char *action) {
    return rest_request_new(&c->rest, action, REPLY_BYTES_MAX);
}

static void start(struct pubsub_client *c, struct rest_request *r, const char *url,
                  long silence_seconds) {
    if (!c->uses_emulator_host && !source_bearer_authorize(r, url, &c->generation)) {
        rest_request_fail(r);
        return;
    }
    if (r->body.n > 0)
        rest_request_add_header(r, "Content-Type: ", span_str("application/json"));
    rest_request_start(r, url, silence_seconds);
}

void pubsub_request_start_url(struct pubsub_client *c, struct rest_request *r, const char *url) {
    start(c, r, url, SILENCE_SECONDS_MAX);
}

void pubsub_request_start(struct pubsub_client *c, struct rest_request *r, const char *collection,
                          const struct resource_name *name, const char *suffix) {
    struct buf url;
    buf_init(&url, SIZE_MAX);
    buf_printf(&url, "%s/v1/", c->endpoint);
    if (name != NULL) {
        pubsub_name_add_path(c->project, collection, name, &url);
    } else {
        buf_add_str(&url, "projects/");
        percent_encode(span_str(c->project), &url);
        buf_printf(&url, "/%s", collection);
    }
    buf_add(&url, suffix, strlen(suffix) + 1);
    start(c, r, (const char *)url.p,
          strcmp(suffix, ":pull") == 0 ? PULL_SILENCE_SECONDS_MAX : SILENCE_SECONDS_MAX);
    buf_release(&url);
}

bool pubsub_request_finish(struct rest_request *r) {
    struct source_context *context = r->client->context;
    rest_request_wait(r);
    if (r->status == 200 && json_is(r->reply, JSON_OBJECT))
        return true;
    if (r->status == 0)
        return transport_fail(context, r->code, r->error);
    if (r->status == 401)
        source_bearer_refused(context->config->credentials,
                              ((const struct pubsub_client *)r->client)->generation);
    if (r->status < 400 || member_text(json_get(r->reply, "error"), "status").n == 0)
        return source_fail(context, "%s: HTTP status %ld without a valid Pub/Sub reply%s",
                           r->action, r->status, r->quote.text);
    return source_fail(context, "%s%s", r->action, r->quote.text);
}

/* An error page from a proxy or another kind of server says nothing about the resource. */
bool pubsub_request_is_rejected(const struct rest_request *r) {
    return r->status == 413 || ((r->status == 400 || r->status == 403 || r->status == 404) &&
                                member_text(json_get(r->reply, "error"), "status").n > 0);
}

bool pubsub_client_list(struct pubsub_client *c, const struct resource_name *topic,
                        bool (*visit)(void *ctx, const struct json *item), void *ctx,
                        long *ret_rejection) {
    struct buf suffix;
    buf_init(&suffix, SIZE_MAX);
    buf_printf(&suffix, "%s?pageSize=1000", topic != NULL ? "/" PUBSUB_SUBSCRIPTIONS : "");
    const size_t fixed_bytes = suffix.n;
    bool ok = true, has_more = true;
    *ret_rejection = 0;
    for (int page = 0; ok && has_more && page < PAGES_MAX; page++) {
        struct rest_request *r =
            pubsub_request_new(c, topic != NULL ? "ListTopicSubscriptions" : "ListSubscriptions");
        buf_add_byte(&suffix, '\0');
        pubsub_request_start(c, r, topic != NULL ? PUBSUB_TOPICS : PUBSUB_SUBSCRIPTIONS, topic,
                             (const char *)suffix.p);
        ok = pubsub_request_finish(r) || pubsub_request_is_rejected(r);
        if (pubsub_request_is_rejected(r))
            *ret_rejection = r->status;
        const struct json *items = member_array(r->reply, PUBSUB_SUBSCRIPTIONS);
        for (size_t i = 0; ok && i < json_count(items); i++)
            ok = visit(ctx, json_at(items, i));
        struct span token = member_text(r->reply, "nextPageToken");
        has_more = token.n > 0;
        suffix.n = fixed_bytes;
        buf_add_str(&suffix, "&pageToken=");
        percent_encode(token, &suffix);
        rest_request_free(r);
    }
    buf_release(&suffix);
    return ok && (!has_more || source_fail(c->rest.context, "too many subscriptions to list"));
}
