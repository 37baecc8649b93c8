#include "sources/servicebus/admin.h"

#include "base/clock.h"
#include "base/percent.h"
#include "credentials/ambient.h"
#include "model/xsd.h"
#include "sources/auth.h"
#include "sources/servicebus/client.h"
#include "wire/amqp1/sas.h"
#include "wire/atom/description.h"

#include <stdio.h>
#include <sys/param.h>

enum {
    TIMEOUT_MS = 10000,
    SUSPENSION_MS = 5 * 60000,       /* a firewall may allow only AMQP */
    RETRY_MS_MAX = 24 * 3600 * 1000, /* frameworks with their own retries set no real limit */
};

static bool has_prefix(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool bus_admin_check(struct source_context *context) {
    const char *url = source_option(context->config, "admin-url");
    if (url == NULL || strcmp(url, "off") == 0)
        return true;
    if ((!has_prefix(url, "https://") && !has_prefix(url, "http://")) ||
        strpbrk(url, "@?#") != NULL || !rest_is_visible_ascii(span_str(url)))
        return source_fail(context, "the option admin-url must be http[s]://HOST[:PORT] or off");
    const struct credential_provider *provider = context->config->credentials;
    if (provider != NULL && !credential_provider_allows(provider, url, context->error))
        return false;
    if (provider != NULL &&
        !ambient_is_same_or_listed_host(credential_provider_config(provider), url))
        return source_fail(
            context,
            "the machine's identity is sent to admin-url only if that has the source's host, "
            "or one in the server setting " AMBIENT_HOSTS_SETTING);
    return has_prefix(url, "https://") ||
           span_equal_str(span_str(source_option(context->config, "tls")), "off") ||
           source_fail(context, "the option admin-url must use https, unless tls is off");
}

/* The machine's token is valid for all namespaces, and a host in their domain may be another customer's Azure Relay, which shows
 * HTTP headers to its owner. The API therefore stays off unless the identity may receive from this namespace. */
static bool verify_namespace(struct bus_admin *a, const struct source_config *config,
                             struct bus_client *client) {
    for (size_t i = 0; i < bus_entity_count(config); i++) {
        const struct bus_entity entity = bus_entity_at(config, i);
        struct bus_link link = {0};
        const bool ok = bus_attach(client, &link, AMQP1_RECEIVER, span_str(entity.path));
        const bool is_verified = link.is_attached;
        bus_detach(&link);
        if (!ok || is_verified)
            return ok;
    }
    buf_clear(&a->url);
    snprintf(a->error, sizeof a->error,
             "the machine's identity cannot read any entity of the source");
    return true;
}

bool bus_admin_init(struct bus_admin *a, struct source_context *context,
                    struct bus_client *client) {
    *a = (struct bus_admin){.url.max = SIZE_MAX, .error = "the option admin-url is off or not set"};
    const struct span url = span_str(source_option(context->config, "admin-url")),
                      host = bus_service_host(context->config);
    if (url.n == 0 && host.n > 0)
        buf_printf(&a->url, "https://%.*s", (int)host.n, (const char *)host.p);
    else if (url.n > 0 && !span_equal_str(url, "off"))
        buf_add(&a->url, url.p, url.n - (url.p[url.n - 1] == '/'));
    if (a->url.n > 0 && context->config->credentials != NULL &&
        !verify_namespace(a, context->config, client))
        return false;
    return a->url.n == 0 ||
           (bus_credentials_read(context, &a->credentials) && rest_client_init(&a->rest, context));
}

void bus_admin_release(struct bus_admin *a) {
    if (a->rest.prototype != NULL)
        rest_client_release(&a->rest);
    bus_credentials_release(&a->credentials);
    buf_release(&a->url);
}

static void add_authorization(const struct bus_admin *a, struct rest_request *r,
                              struct span audience) {
    struct buf token = {.max = SIZE_MAX};
    struct sas_token sas;
    bus_token_write(&a->credentials, audience, clock_now_ms(), &token);
    if (token.n > 0)
        rest_request_add_header(r,
                                sas_token_read(buf_span(&token), &sas) ? "Authorization: "
                                                                       : "Authorization: Bearer ",
                                buf_span(&token));
    buf_release(&token);
}

struct rest_request *bus_query_start(struct bus_admin *a, struct span path) {
    if (a->url.n == 0 || clock_awake_ms() < a->resumes_at)
        return NULL;
    struct buf url = {.max = SIZE_MAX};
    buf_add_span(&url, buf_span(&a->url));
    buf_add_byte(&url, '/');
    for (size_t i = 0; i < path.n; i++) {
        if (path.p[i] == '/')
            buf_add_byte(&url, '/');
        else
            percent_put(path.p[i], &url);
    }
    struct rest_request *r = rest_request_new(&a->rest, "a request for settings", XML_BYTES_MAX);
    const size_t audience_bytes = url.n;
    buf_add_str(&url, "?api-version=2021-05");
    buf_add_byte(&url, '\0');
    if (bus_credentials_update(a->rest.context, (const char *)url.p, &a->credentials)) {
        add_authorization(a, r, span_of(url.p, audience_bytes));
        rest_request_start(r, (const char *)url.p, TIMEOUT_MS / 1000);
    } else {
        rest_request_fail(r);
    }
    buf_release(&url);
    return r;
}

struct bus_settings bus_query_finish(struct bus_admin *a, struct rest_request *r) {
    struct bus_settings settings = {0};
    if (r == NULL)
        return settings;
    rest_request_wait(r);
    a->is_unavailable = r->status == 0 || r->status == 429 || r->status >= 500;
    if (r->status == 200)
        settings = bus_settings_read(buf_span(&r->received));
    if (r->status == 0) {
        if (r->code !=
            CURLE_OK) /* otherwise it was not sent, for lack of a token or during a wait */
            a->resumes_at = clock_awake_ms() + SUSPENSION_MS;
        snprintf(a->error, sizeof a->error, "%.400s", r->error);
    } else if (r->status == 401 || r->status == 403) {
        snprintf(a->error, sizeof a->error, "the credentials lack the right Manage%s",
                 r->quote.text);
    } else if (!settings.is_known) {
        snprintf(a->error, sizeof a->error, "the reply (HTTP %ld) has no description%s", r->status,
                 r->quote.text);
    }
    rest_request_free(r);
    return settings;
}

struct bus_settings bus_settings_get(struct bus_admin *a, struct span path) {
    return bus_query_finish(a, bus_query_start(a, path));
}

static int64_t count_of(const struct xml *parent, const char *name) {
    int64_t count;
    return xsd_integer_parse(xml_child_text(parent, name), &count) && count >= 0 ? count : -1;
}

static void copy_name(struct span name, char ret[static BUS_NAME_BYTES_MAX + 1]) {
    if (bus_name_is_valid(name))
        memcpy(ret, name.p, name.n);
}

/* Unlike atom_description_read, it ignores whatever Nixie's own entities do not support. */
static struct bus_settings read_description(const struct xml *description, enum atom_kind kind) {
    struct servicebus_settings s = servicebus_settings_default();
    for (const struct xml *x = description->children; x != NULL; x = x->next) {
        const char *name = x->text.n > 0 ? atom_setting_find(kind, span_str(x->name)) : NULL;
        if (name != NULL)
            (void)atom_setting_set(&s, name, x->text);
    }
    int64_t retry_ms = MIN(s.lock_ms, RETRY_MS_MAX) * MIN(MAX(s.max_delivery_count, 1), INT32_MAX);
    struct bus_settings result = {
        .is_known = true,
        .is_topic = kind == ATOM_TOPIC,
        .refuses_receivers =
            span_equal_str(s.status, "Disabled") || span_equal_str(s.status, "ReceiveDisabled"),
        .detects_duplicates = s.requires_duplicate_detection,
        .requires_session = s.requires_session,
        .is_partitioned = s.partitioning,
        .dead_letters_expired = s.dead_letters_expired,
        .retry_ms = kind == ATOM_TOPIC ? 0 : MIN(retry_ms, RETRY_MS_MAX),
        .ttl_ms = s.ttl_ms,
        .active = count_of(xml_child(description, "CountDetails"), "ActiveMessageCount"),
        .scheduled = count_of(xml_child(description, "CountDetails"), "ScheduledMessageCount"),
        .subscriptions = count_of(description, "SubscriptionCount"),
        .bytes = count_of(description, "SizeInBytes"),
        .message_bytes_max = MIN(MAX(s.max_message_kib, 0), INT32_MAX) * 1024};
    const int64_t quota_mib = count_of(description, "MaxSizeInMegabytes");
    if (quota_mib > 0 && result.bytes >= 0)
        result.bytes_max = MIN(quota_mib, INT32_MAX) * 1024 * 1024;
    copy_name(s.forward_to, result.forward_to);
    copy_name(s.forward_dead_letters_to, result.forward_dead_letters_to);
    return result;
}

struct bus_settings bus_settings_read(struct span entry) {
    struct bus_settings settings = {0};
    struct arena arena = {0};
    struct xml_error error;
    const struct xml *root = xml_parse(entry, &arena, &error);
    for (enum atom_kind kind = ATOM_QUEUE; kind <= ATOM_SUBSCRIPTION; kind++) {
        const struct xml *description = atom_description_find(root, kind);
        if (description != NULL)
            settings = read_description(description, kind);
    }
    arena_release(&arena);
    return settings;
}
