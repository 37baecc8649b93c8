#include "sources/auth.h"

#include "credentials/method.h"

#include <assert.h>
#include <stdio.h>

#define REGISTRY_METHOD "oauth2"
#define METHODS_MAX (sizeof((struct connector *)0)->auth_methods / sizeof(char *))

static_assert(SOURCE_TEXT_MAX == CREDENTIAL_ERROR_MAX, "providers write to the context's error");

bool source_credential(struct source_context *context, struct credential_provider *provider,
                       const char *url, struct credential *ret) {
    return credential_get(provider, url, context->stopping, ret, context->error);
}

/* -- options --------------------------------------------------------------------------------- */

/* NULL if the connector does not have it. */
static const struct credential_method *method_at(const struct connector *connector, size_t index) {
    return credential_method_find(span_str(connector->auth_methods[index]));
}

static bool is_connector_option(const struct connector *connector, struct span name) {
    for (const struct source_option *o = connector->options; o && o->name; o++)
        if (span_equal_str(name, o->name))
            return true;
    return false;
}

static const struct credential_option *registry_option(const struct connector *connector,
                                                       struct span name) {
    const struct credential_method *method = credential_method_find(span_str(REGISTRY_METHOD));
    const size_t n = strlen(REGISTRY_OPTION_PREFIX);
    if (method == NULL || !span_starts_with(name, REGISTRY_OPTION_PREFIX) ||
        !is_connector_option(connector, span_str("schema-registry")))
        return NULL;
    return credential_method_option(method, span_of(name.p + n, name.n - n));
}

/* The first of the connector's methods that has the option, or NULL. */
static const struct credential_method *method_with(const struct connector *connector,
                                                   struct span option) {
    for (size_t i = 0; i < METHODS_MAX; i++) {
        const struct credential_method *method = method_at(connector, i);
        if (method != NULL && credential_method_option(method, option) != NULL)
            return method;
    }
    return NULL;
}

const struct credential_option *source_auth_option(const struct connector *connector,
                                                   struct span name) {
    static const struct credential_option auth = {"auth", false};
    if (connector->auth_methods[0] != NULL && span_equal_str(name, auth.name))
        return &auth;
    const struct credential_method *method = method_with(connector, name);
    return method ? credential_method_option(method, name) : registry_option(connector, name);
}

/* -- providers ------------------------------------------------------------------------------- */

static const struct credential_method *chosen_method(const struct source_config *config,
                                                     const struct connector *connector) {
    const char *name = source_option(config, "auth");
    if (name == NULL && connector->default_auth != NULL)
        name = connector->default_auth(config);
    for (size_t i = 0; name != NULL && i < METHODS_MAX; i++)
        if (span_equal_str(span_str(connector->auth_methods[i]), name))
            return method_at(connector, i);
    return NULL;
}

void source_auth_init(struct source_config *config, const struct connector *connector) {
    char owner[SOURCE_TEXT_MAX];
    struct credential_config c = {.owner = owner, .url = config->url, .options = config->options};
    const struct credential_method *method = chosen_method(config, connector);
    snprintf(owner, sizeof owner, "source %s", config->name);
    if (method != NULL)
        config->credentials = credential_provider_new(method, &c);

    bool has_registry_option = false;
    for (size_t i = 0; i < json_count(config->options); i++)
        has_registry_option |= registry_option(connector, json_name_at(config->options, i)) != NULL;
    if (!has_registry_option)
        return;
    snprintf(owner, sizeof owner, "schema registry of source %s", config->name);
    const char *registry = source_option(config, "schema-registry");
    c.url = registry != NULL ? registry : "";
    c.prefix = REGISTRY_OPTION_PREFIX;
    config->registry_credentials =
        credential_provider_new(credential_method_find(span_str(REGISTRY_METHOD)), &c);
}

void source_auth_share(struct source_config *config, const struct source_config *other) {
    source_auth_release(config);
    config->credentials = credential_provider_share(other->credentials);
    config->registry_credentials = credential_provider_share(other->registry_credentials);
}

void source_auth_release(struct source_config *config) {
    credential_provider_free(config->credentials);
    credential_provider_free(config->registry_credentials);
    config->credentials = config->registry_credentials = NULL;
}

/* -- validation ------------------------------------------------------------------------------ */

static bool refuse_method(struct source_context *context, const struct connector *connector) {
    source_fail(context, "the option auth of %s sources must be one of:", connector->name);
    for (size_t i = 0; i < METHODS_MAX; i++)
        if (method_at(connector, i) != NULL)
            source_fail(context, "%s%s %s", context->error, i > 0 ? "," : "",
                        connector->auth_methods[i]);
    return false;
}

bool source_auth_check(struct source_context *context, const struct connector *connector) {
    const struct source_config *config = context->config;
    const struct credential_method *chosen = chosen_method(config, connector);
    if (chosen == NULL && source_option(config, "auth") != NULL)
        return refuse_method(context, connector);
    for (size_t i = 0; i < json_count(config->options); i++) {
        const struct span name = json_name_at(config->options, i);
        const struct credential_method *method = method_with(connector, name);
        if (method != NULL && !is_connector_option(connector, name) &&
            (chosen == NULL || credential_method_option(chosen, name) == NULL))
            return source_fail(context, "the option %s needs auth=%s", name.p, method->name);
    }
    if (config->registry_credentials != NULL) {
        if (source_option(config, "schema-registry") == NULL)
            return source_fail(context, "the registry's OAuth2 options need schema-registry");
        if (!credential_provider_check(config->registry_credentials, context->error))
            return false;
    }
    return chosen == NULL ||
           (credential_provider_check(config->credentials, context->error) &&
            (connector->derives_endpoint ||
             credential_provider_allows(config->credentials, config->url, context->error)));
}
