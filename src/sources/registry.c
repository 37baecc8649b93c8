#include "sources/registry.h"

#include "base/hash.h"
#include "model/schema/payload.h"
#include "sources/auth.h"
#include "sources/rest.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    REPLY_BYTES_MAX = 4 * SCHEMA_BYTES_MAX,
    REFERENCES_MAX = 64,
    PATH_SIZE = 1024,
    TIMEOUT_MS = 30000,
    PROBE_TIMEOUT_MS = 10000
};

struct fetch {
    struct source_context *context;
    CURL *curl;
    struct curl_slist *headers;
    uint64_t generation; /* of the provider's token, or 0 */
    bool lacks_token;
    char error[CURL_ERROR_SIZE];
    struct transport_reply reply;
    uint64_t visited[REFERENCES_MAX]; /* hashes of the references' paths */
    size_t visited_count;
    bool has_names; /* a JSON Schema refers to others by the name of the reference */
};

/* Confluent Cloud needs these headers with an OAuth2 token. */
static const struct {
    const char *option, *header;
} cloud_headers[] = {{"schema-registry-cluster", "target-sr-cluster"},
                     {"schema-registry-identity-pool", "Confluent-Identity-Pool-Id"}};

/* NULL if the registry gets no OAuth2 token. */
static struct credential_provider *provider_of(const struct source_config *config) {
    return source_option(config, "schema-registry-login") != NULL ? config->credentials
                                                                  : config->registry_credentials;
}

static bool check_login(struct source_context *context, const char *url, bool uses_tls) {
    const struct source_config *config = context->config;
    const char *login = source_option(config, "schema-registry-login");
    const int count = (login != NULL) + (config->registry_credentials != NULL) +
                      (source_option(config, "schema-registry-auth") != NULL);
    if (count > 1)
        return source_fail(context, "set only one of the options schema-registry-auth, "
                                    "schema-registry-login and schema-registry-oauth2-*");
    if (login != NULL && (strcmp(login, "source") != 0 ||
                          !span_equal_str(span_str(source_option(config, "auth")), "oauth2")))
        return source_fail(
            context, "the option schema-registry-login must be source, and requires auth=oauth2");
    if (login != NULL && url == NULL)
        return source_fail(context, "the option schema-registry-login requires schema-registry");
    if (login != NULL && !uses_tls && strstr(config->url, "+ssl://") != NULL)
        return source_fail(context,
                           "the source uses TLS, so its token is sent only to an https registry");
    for (size_t i = 0; i < sizeof cloud_headers / sizeof cloud_headers[0]; i++)
        if (!rest_is_visible_ascii(span_str(source_option(config, cloud_headers[i].option))))
            return source_fail(context, "the option %s must be an id without spaces",
                               cloud_headers[i].option);
    return true;
}

bool registry_check(struct source_context *context) {
    const char *url = source_option(context->config, "schema-registry");
    const char *format = source_option(context->config, "payload-format");
    if (format != NULL && strcmp(format, "protobuf") != 0)
        return source_fail(context, "the option payload-format must be protobuf");
    bool uses_tls = url != NULL && strncmp(url, "https://", 8) == 0;
    if (!uses_tls && source_option(context->config, "schema-registry-ca") != NULL)
        return source_fail(context, "the option schema-registry-ca requires an https registry");
    if (url != NULL && ((!uses_tls && strncmp(url, "http://", 7) != 0) || strpbrk(url, "@?# ") ||
                        strlen(url) >= PATH_SIZE))
        return source_fail(
            context,
            "the option schema-registry must be an http or https URL without credentials or a query");
    return check_login(context, url, uses_tls);
}

static struct json *get(struct fetch *f, const char *path) {
    const char *base = source_option(f->context->config, "schema-registry");
    char url[2 * PATH_SIZE];
    snprintf(url, sizeof url, "%s%s%s", base, base[strlen(base) - 1] == '/' ? "" : "/", path);
    const bool ok =
        transport_perform(f->context, f->curl, "the schema registry", url, f->error, &f->reply);
    const CURLcode code = f->reply.code;
    if (f->reply.status == 401 && f->generation != 0)
        credential_refused(provider_of(f->context->config), f->generation);
    struct json_error ignored;
    struct json *reply = ok ? json_parse_foreign(buf_span(&f->reply.body), &ignored) : NULL;
    if (code == CURLE_WRITE_ERROR)
        source_fail(f->context, "the schema is too large");
    else if (code == CURLE_PROXY)
        source_fail(f->context,
                    "cannot reach the schema registry: the proxy is down or refused the request");
    else if (code != CURLE_OK) /* readers see this text, so it names no address */
        source_fail(f->context, "cannot reach the schema registry: %s", curl_easy_strerror(code));
    else if (ok && !json_is(json_get(reply, "schema"), JSON_STRING))
        source_fail(f->context, "the schema registry returned an invalid reply");
    else
        return reply;
    json_free(reply);
    return NULL;
}

static bool add_schema(struct fetch *f, const struct json *reply, const struct json *name,
                       struct buf *out);

static bool add_reference(struct fetch *f, const struct json *reference, struct buf *out) {
    const struct json *subject = json_get(reference, "subject"),
                      *version = json_get(reference, "version"),
                      *name = json_get(reference, "name");
    if ((f->has_names && !json_is(name, JSON_STRING)) || !json_is(subject, JSON_STRING) ||
        json_string(subject).n == 0 || !json_is(version, JSON_INTEGER))
        return source_fail(f->context, "the schema registry returned an invalid reference");
    char path[PATH_SIZE];
    char *escaped = curl_easy_escape(f->curl, (const char *)json_string(subject).p,
                                     (int)json_string(subject).n);
    snprintf(path, sizeof path, "subjects/%.900s/versions/%" PRId64 "?deleted=true",
             escaped ? escaped : "", json_integer(version));
    curl_free(escaped);
    uint64_t hash = hash64(span_str(path), f->has_names ? hash64(json_string(name), 0) : 0);
    for (size_t i = 0; i < f->visited_count; i++)
        if (f->visited[i] == hash)
            return true;
    if (f->visited_count == REFERENCES_MAX)
        return source_fail(f->context, "the schema has more than %d references", REFERENCES_MAX);
    f->visited[f->visited_count++] = hash;
    struct json *reply = get(f, path);
    bool ok = reply != NULL && add_schema(f, reply, f->has_names ? name : NULL, out);
    buf_add_byte(out, ',');
    json_free(reply);
    return ok;
}

/* Appends the schemas that a reply refers to, and then its own after its name, if any. */
static bool add_schema(struct fetch *f, const struct json *reply, const struct json *name,
                       struct buf *out) {
    const struct json *references = json_get(reply, "references");
    for (size_t i = 0; json_is(references, JSON_ARRAY) && i < json_count(references); i++)
        if (!add_reference(f, json_at(references, i), out))
            return false;
    if (name != NULL) {
        json_dump(name, out);
        buf_add_byte(out, ',');
    }
    buf_add_span(out, json_string(json_get(reply, "schema")));
    return out->n < SCHEMA_BYTES_MAX || source_fail(f->context, "the schema is too large");
}

static void set_headers(struct fetch *f) {
    for (size_t i = 0; i < sizeof cloud_headers / sizeof cloud_headers[0]; i++) {
        const char *value = source_option(f->context->config, cloud_headers[i].option);
        if (value == NULL)
            continue;
        char line[PATH_SIZE];
        snprintf(line, sizeof line, "%s: %s", cloud_headers[i].header, value);
        f->headers = curl_slist_append(f->headers, line);
        assert(f->headers != NULL);
    }
    curl_easy_setopt(f->curl, CURLOPT_HTTPHEADER, f->headers);
}

static bool set_token(struct fetch *f, struct credential_provider *provider) {
    struct credential credential;
    f->lacks_token = !source_credential(
        f->context, provider, source_option(f->context->config, "schema-registry"), &credential);
    if (f->lacks_token)
        return false;
    curl_easy_setopt(f->curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    curl_easy_setopt(f->curl, CURLOPT_XOAUTH2_BEARER, credential.token);
    f->generation = credential.generation;
    credential_release(&credential);
    return true;
}

static bool set_secret(struct fetch *f) {
    struct buf secret;
    buf_init(&secret, SIZE_MAX);
    bool ok = source_secret(f->context, "schema-registry-auth", &secret);
    if (secret.n > 0) {
        bool is_basic = memchr(secret.p, ':', secret.n) != NULL;
        buf_add_byte(&secret, '\0');
        curl_easy_setopt(f->curl, CURLOPT_HTTPAUTH, is_basic ? CURLAUTH_BASIC : CURLAUTH_BEARER);
        curl_easy_setopt(f->curl, is_basic ? CURLOPT_USERPWD : CURLOPT_XOAUTH2_BEARER,
                         (char *)secret.p);
        explicit_bzero(secret.p, secret.n);
    }
    buf_release(&secret);
    return ok;
}

static bool fetch_root(struct fetch *f, const char *id, struct buf *out) {
    char path[PATH_SIZE];
    snprintf(path, sizeof path, "schemas/%s/%s", strchr(id, '-') ? "guids" : "ids", id);
    struct json *reply = get(f, path);
    if (reply == NULL)
        return false;
    const struct json *type = json_get(reply, "schemaType");
    enum payload_format format =
        json_is(type, JSON_STRING) ? payload_format_parse(json_string(type)) : PAYLOAD_AVRO;
    buf_add_byte(out, (uint8_t)format);
    f->has_names = format == PAYLOAD_JSON;
    bool ok = format == PAYLOAD_AVRO || format == PAYLOAD_JSON
                  ? add_schema(f, reply, NULL, out)
                  : format != PAYLOAD_UNKNOWN ||
                        source_fail(f->context, "the schema type is not supported");
    json_free(reply);
    return ok && (!f->has_names || out->n > 1 || source_fail(f->context, "the schema is empty"));
}

/* Call fetch_close even if this fails. */
static bool fetch_open(struct fetch *f, struct source_context *context, long timeout_ms) {
    *f = (struct fetch){.context = context};
    buf_init(&f->reply.body, REPLY_BYTES_MAX);
    f->curl = transport_new_with_ca(context, source_option(context->config, "schema-registry"),
                                    "schema-registry-ca", f->error);
    if (f->curl == NULL)
        return false;
    curl_easy_setopt(f->curl, CURLOPT_TIMEOUT_MS, timeout_ms);
    set_headers(f);
    struct credential_provider *provider = provider_of(context->config);
    return provider != NULL ? set_token(f, provider) : set_secret(f);
}

static void fetch_close(struct fetch *f) {
    transport_free(f->curl);
    curl_slist_free_all(f->headers);
    buf_release(&f->reply.body);
}

/* A schema may be missing (404) or belong to another user (403). */
static bool is_available(const struct fetch *f) {
    return f->reply.status == 200 || f->reply.status == 403 || f->reply.status == 404;
}

bool registry_fetch(struct source_context *context, const char *id, struct buf *out,
                    bool *ret_is_available) {
    struct fetch f;
    bool ok = fetch_open(&f, context, TIMEOUT_MS) && fetch_root(&f, id, out);
    if (f.lacks_token) /* readers see this text, and the provider's may name an address */
        source_fail(context, "cannot get a token for the schema registry");
    *ret_is_available = is_available(&f);
    fetch_close(&f);
    return ok;
}

bool registry_probe(struct source_context *context, struct source_report *report) {
    if (source_option(context->config, "schema-registry") == NULL)
        return true;
    struct fetch f;
    bool ok = fetch_open(&f, context, PROBE_TIMEOUT_MS);
    if (ok) {
        json_free(get(&f, "schemas/ids/1"));
        if (!is_available(&f))
            source_report_note(report, true, "Payloads cannot be decoded: %s.", context->error);
    }
    fetch_close(&f);
    return ok;
}
