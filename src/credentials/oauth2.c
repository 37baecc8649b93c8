#include "credentials/oauth2.h"

#include "base/glob.h"
#include "base/json_member.h"
#include "base/number.h"
#include "base/percent.h"

#include <sys/param.h>

#define ASSERTION_TYPE "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
#define DISCOVERY_PATH "/.well-known/openid-configuration"

enum { LIFETIME_SECONDS_DEFAULT = 300, LIFETIME_SECONDS_MAX = 86400 };

/* -- URLs ------------------------------------------------------------------------------------ */

static bool matches(const char *pattern, const char *text) {
    return glob_match(span_str(pattern), span_str(text));
}

static bool is_visible_ascii(struct span s) {
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] <= ' ' || s.p[i] > '~')
            return false;
    return s.n > 0;
}

static bool is_loopback(const char *authority) {
    static const char *const hosts[] = {"127.0.0.1", "localhost", "[::1]"};
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        const size_t n = strlen(hosts[i]);
        if (strncmp(authority, hosts[i], n) == 0 && strchr(":/", authority[n]) != NULL)
            return true;
    }
    return false;
}

bool oauth2_check_url(struct credential_fetch *f, const char *name, const char *url,
                      bool requires_tls) {
    const bool uses_tls = matches("https://*", url);
    const char *authority = uses_tls || matches("http://*", url) ? strstr(url, "://") + 3 : "";
    const size_t n = strcspn(authority, "/?");
    if (n == 0 || memchr(authority, '@', n) != NULL || strpbrk(url, "#\\") != NULL ||
        !is_visible_ascii(span_str(url)))
        return credential_fail(f, "%s must be an http or https URL without credentials", name);
    return uses_tls || !requires_tls || is_loopback(authority) ||
           credential_fail(f, "%s must use HTTPS", name);
}

/* -- the client ------------------------------------------------------------------------------ */

/* Azure sends numbers as strings. */
static bool read_seconds(const struct json *value, int64_t *ret) {
    uint64_t seconds;
    if (json_is(value, JSON_INTEGER))
        seconds = (uint64_t)MAX(json_integer(value), 0);
    else if (!json_is(value, JSON_STRING) || !number_parse(json_string(value), INT64_MAX, &seconds))
        return false;
    *ret = (int64_t)seconds;
    return true;
}

/* An Azure VM returns a cached token with its original `expires_in`, so the earlier of the two limits applies. */
static int64_t read_lifetime_seconds(const struct json *reply, int64_t now) {
    int64_t seconds = LIFETIME_SECONDS_MAX, expires_on;
    const bool has_duration = read_seconds(json_get(reply, "expires_in"), &seconds);
    if (read_seconds(json_get(reply, "expires_on"), &expires_on))
        seconds = MIN(seconds, MAX(expires_on - MAX(now / 1000, 0), 0));
    else if (!has_duration)
        seconds = LIFETIME_SECONDS_DEFAULT;
    return MIN(seconds, LIFETIME_SECONDS_MAX);
}

bool oauth2_read_token(struct credential_fetch *f, const char *server, const struct json *reply) {
    const struct span token = member_text(reply, "access_token");
    if (!is_visible_ascii(token))
        return credential_fail(f, "the reply of %s has no valid access_token", server);
    credential_hide(f, token);
    f->result.token = token;
    f->result.lifetime_ms = read_lifetime_seconds(reply, f->server_now) * 1000;
    return true;
}

bool oauth2_request(struct credential_fetch *f, const struct credential_request *request) {
    struct credential_reply reply;
    if (!credential_http_ok(f, request, &reply))
        return false;
    /* Some providers report an error with status 200. */
    if (json_get(reply.json, "error") != NULL && member_text(reply.json, "access_token").n == 0)
        return credential_fail_reply(f, request->server, &reply);
    return oauth2_read_token(f, request->server, reply.json);
}

const char *oauth2_basic_header(struct credential_fetch *f, const char *id, const char *secret) {
    struct buf pair = {.max = SIZE_MAX}, encoded = {.max = SIZE_MAX};
    percent_encode(span_str(id), &pair);
    buf_add_byte(&pair, ':');
    percent_encode(span_str(secret), &pair);
    base64_encode(buf_span(&pair), &encoded);
    credential_hide(f, buf_span(&encoded));
    (void)credential_keep_buffer(f, &pair);
    return credential_printf(f, "Authorization: Basic %s", credential_keep_buffer(f, &encoded));
}

bool oauth2_grant(struct credential_fetch *f, const struct oauth2_client *c) {
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "client_credentials",
        "client_id", c->uses_basic ? NULL : c->id,
        "client_secret", c->uses_basic ? NULL : c->secret,
        "client_assertion_type", c->assertion != NULL ? ASSERTION_TYPE : NULL,
        "client_assertion", c->assertion,
        "scope", c->scope,
        "audience", c->audience,
        NULL};
    /* clang-format on */
    const struct credential_request request = {
        .server = c->server,
        .url = c->token_url,
        .headers = {"Accept: application/json",
                    c->uses_basic ? oauth2_basic_header(f, c->id, c->secret) : NULL},
        .body = credential_form(f, form),
        .ca_option = c->ca_option};
    return oauth2_request(f, &request);
}

/* -- the method ------------------------------------------------------------------------------ */

static const struct credential_option options[] = {
    {"oauth2-token-url", false},    {"oauth2-issuer", false},      {"oauth2-client-id", false},
    {"oauth2-client-secret", true}, {"oauth2-client-auth", false}, {"oauth2-scope", false},
    {"oauth2-audience", false},     {"oauth2-ca", true},           {0},
};

/* The client secret needs at least the protection that the token has. */
static bool service_uses_tls(const struct credential_config *config) {
    return matches("https://*", config->url) || matches("amqps://*", config->url) ||
           matches("*+ssl://*", config->url);
}

static bool check(struct credential_fetch *f) {
    const struct credential_config *config = f->config;
    const char *prefix = config->prefix != NULL ? config->prefix : "",
               *token_url = credential_option(config, "oauth2-token-url"),
               *issuer = credential_option(config, "oauth2-issuer"),
               *style = credential_option(config, "oauth2-client-auth");
    if ((token_url == NULL) == (issuer == NULL))
        return credential_fail(
            f, "set exactly one of the options %soauth2-token-url and %soauth2-issuer", prefix,
            prefix);
    if (credential_option(config, "oauth2-client-id") == NULL ||
        credential_option(config, "oauth2-client-secret") == NULL)
        return credential_fail(
            f, "the options %soauth2-client-id and %soauth2-client-secret are required", prefix,
            prefix);
    if (style != NULL && strcmp(style, "form") != 0 && strcmp(style, "basic") != 0)
        return credential_fail(f, "the option %soauth2-client-auth must be form or basic", prefix);
    const char *url = issuer != NULL ? issuer : token_url,
               *name = credential_printf(f, "the option %soauth2-%s", prefix,
                                         issuer != NULL ? "issuer" : "token-url");
    if (issuer != NULL && strchr(issuer, '?') != NULL)
        return credential_fail(f, "%s must not have a query", name);
    if (credential_option(config, "oauth2-ca") != NULL && !matches("https://*", url))
        return credential_fail(f, "%s must use HTTPS, because %soauth2-ca is set", name, prefix);
    return oauth2_check_url(f, name, url, service_uses_tls(config));
}

const char *oauth2_read_discovery(struct credential_fetch *f, const struct json *reply,
                                  bool requires_tls) {
    const char *url = (const char *)member_text(reply, "token_endpoint").p;
    if (url == NULL) {
        credential_fail(f, "the issuer's " DISCOVERY_PATH " has no token_endpoint");
        return NULL;
    }
    return oauth2_check_url(f, "the issuer's token_endpoint", url, requires_tls) ? url : NULL;
}

static const char *discover(struct credential_fetch *f, const char *issuer) {
    const int n = (int)strlen(issuer) - matches("*/", issuer);
    const struct credential_request request = {
        .server = "the issuer",
        .url = credential_printf(f, "%.*s" DISCOVERY_PATH, n, issuer),
        .ca_option = "oauth2-ca"};
    struct credential_reply reply;
    if (!credential_http_ok(f, &request, &reply))
        return NULL;
    return oauth2_read_discovery(f, reply.json,
                                 matches("https://*", issuer) || service_uses_tls(f->config));
}

static bool fetch(struct credential_fetch *f) {
    const struct credential_config *config = f->config;
    const char *issuer = credential_option(config, "oauth2-issuer");
    f->origin = "client credentials";
    struct oauth2_client client = {
        .server = "the token endpoint",
        .token_url = credential_option(config, "oauth2-token-url"),
        .ca_option = "oauth2-ca",
        .id = credential_option(config, "oauth2-client-id"),
        .secret = credential_secret(f, "oauth2-client-secret"),
        .scope = credential_option(config, "oauth2-scope"),
        .audience = credential_option(config, "oauth2-audience"),
        .uses_basic =
            span_equal_str(span_str(credential_option(config, "oauth2-client-auth")), "basic")};
    if (client.secret == NULL)
        return false;
    if (issuer != NULL)
        client.token_url = discover(f, issuer);
    return client.token_url != NULL && oauth2_grant(f, &client);
}

const struct credential_method oauth2_method = {
    .name = "oauth2", .options = options, .check = check, .fetch = fetch};
