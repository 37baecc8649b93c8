#include "sources/servicebus/credentials.h"

#include "base/clock.h"
#include "base/number.h"
#include "base/percent.h"
#include "sources/auth.h"
#include "wire/amqp1/sas.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

enum {
    SECRET_BYTES_MAX = 15 * 1024,
    LIFETIME_SECONDS = 3600,
    LIFETIME_SECONDS_MIN = 2,
    LIFETIME_SECONDS_MAX = 86400,
};

/* 0 if the option is invalid. */
static int64_t lifetime_ms(const struct source_config *config) {
    const char *text = source_option(config, "token-lifetime");
    uint64_t seconds = LIFETIME_SECONDS;
    if (text != NULL && !number_parse(span_str(text), LIFETIME_SECONDS_MAX, &seconds))
        return 0;
    return seconds >= LIFETIME_SECONDS_MIN ? (int64_t)seconds * 1000 : 0;
}

bool bus_credentials_check(struct source_context *context) {
    const struct source_config *config = context->config;
    bool has_string = source_option(config, "connection-string") != NULL,
         has_key = source_option(config, "key") != NULL,
         has_token = source_option(config, "token") != NULL;
    if (has_string + has_key + has_token > 1)
        return source_fail(context, "set only one of the options connection-string, key and token");
    if (config->credentials != NULL && (has_string || has_key || has_token))
        return source_fail(context,
                           "set only one of the options auth, connection-string, key and token");
    if (has_key != (source_option(config, "key-name") != NULL))
        return source_fail(context, "the options key-name and key must be set together");
    return lifetime_ms(config) > 0 ||
           source_fail(context, "the option token-lifetime must be %d to %d seconds",
                       LIFETIME_SECONDS_MIN, LIFETIME_SECONDS_MAX);
}

/* Removes white space, and the quotes of a value that was copied from JSON. */
static struct span trim(struct span s) {
    while (s.n > 0 && (s.p[0] <= ' ' || s.p[0] == '"'))
        s = span_of(s.p + 1, s.n - 1);
    while (s.n > 0 && (s.p[s.n - 1] <= ' ' || s.p[s.n - 1] == '"'))
        s.n--;
    return s;
}

static struct span find_value(struct span text, const char *name_and_sign) {
    size_t name_bytes = strlen(name_and_sign);
    for (size_t at = 0, end; at < text.n; at = end + 1) {
        const uint8_t *separator = memchr(text.p + at, ';', text.n - at);
        end = separator != NULL ? (size_t)(separator - text.p) : text.n;
        const struct span pair = trim(span_of(text.p + at, end - at));
        if (pair.n >= name_bytes &&
            strncasecmp((const char *)pair.p, name_and_sign, name_bytes) == 0)
            return trim(span_of(pair.p + name_bytes, pair.n - name_bytes));
    }
    return span_of(NULL, 0);
}

bool bus_connection_string_read(struct span text, struct bus_credentials *c) {
    c->key_name = find_value(text, "SharedAccessKeyName=");
    c->key = find_value(text, "SharedAccessKey=");
    c->token = find_value(text, "SharedAccessSignature=");
    return c->token.n > 0 || (c->key_name.n > 0 && c->key.n > 0);
}

static bool is_one_line(struct span s) {
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] < ' ')
            return false;
    return s.n > 0 && span_is_utf8(s);
}

bool bus_credentials_read(struct source_context *context, struct bus_credentials *ret) {
    const struct source_config *config = context->config;
    *ret = (struct bus_credentials){.lifetime_ms = lifetime_ms(config),
                                    .key_name = span_str(source_option(config, "key-name"))};
    buf_init(&ret->secret, SECRET_BYTES_MAX);
    bool has_token = source_option(config, "token") != NULL;
    const char *option = has_token ? "token" : ret->key_name.p ? "key" : "connection-string";
    if (source_option(config, option) == NULL)
        return true;
    if (!source_secret(context, option, &ret->secret))
        return false;
    const struct span text = trim(buf_span(&ret->secret));
    if (!has_token && ret->key_name.p == NULL)
        return bus_connection_string_read(text, ret) ||
               source_fail(context, "the connection string must have SharedAccessKeyName and "
                                    "SharedAccessKey, or SharedAccessSignature");
    *(has_token ? &ret->token : &ret->key) = text;
    return is_one_line(text) ||
           source_fail(context, "the secret must contain only the %s, on one line", option);
}

bool bus_credentials_update(struct source_context *context, const char *url,
                            struct bus_credentials *c) {
    struct credential credential;
    if (context->config->credentials == NULL)
        return true;
    if (!source_credential(context, context->config->credentials, url, &credential))
        return false;
    bus_credentials_release(c);
    buf_init(&c->secret, SIZE_MAX);
    buf_add_str(&c->secret, credential.token);
    c->token = buf_span(&c->secret);
    c->lifetime_ms = MAX(credential.expires_at - clock_now_ms(), LIFETIME_SECONDS_MIN * 1000);
    c->generation = credential.generation;
    credential_release(&credential);
    return true;
}

void bus_credentials_release(struct bus_credentials *c) {
    if (c->secret.n > 0)
        explicit_bzero(c->secret.p, c->secret.n);
    buf_release(&c->secret);
}

void bus_token_write(const struct bus_credentials *c, struct span audience, int64_t now,
                     struct buf *out) {
    if (c->token.n > 0 || c->key.n == 0) {
        buf_add_span(out, c->token);
        return;
    }
    char expiry[24];
    struct buf signature;
    buf_init(&signature, SIZE_MAX);
    snprintf(expiry, sizeof expiry, "%" PRId64, (now + c->lifetime_ms + 999) / 1000);
    buf_add_str(out, "SharedAccessSignature sr=");
    size_t resource_at = out->n;
    percent_encode(audience, out);
    sas_sign(c->key, span_of(out->p + resource_at, out->n - resource_at), span_str(expiry),
             &signature);
    buf_add_str(out, "&sig=");
    percent_encode(buf_span(&signature), out);
    buf_printf(out, "&se=%s&skn=", expiry);
    percent_encode(c->key_name, out);
    buf_release(&signature);
}
