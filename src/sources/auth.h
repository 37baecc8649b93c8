/* A source's credential providers, for connectors (credentials/provider.h). Any thread. */
#pragma once

#include "credentials/provider.h"
#include "sources/connector.h"

#define REGISTRY_OPTION_PREFIX "schema-registry-"

/* credential_get() for config->credentials or config->registry_credentials. Call it for each request or login, with the
 * URL that receives the credential, and release the result. False after source_fail(). */
bool source_credential(struct source_context *context, struct credential_provider *provider,
                       const char *url, struct credential *ret);

/* -- for the runner -------------------------------------------------------------------------- */

/* The row of `auth` or of an option of one of the connector's methods; NULL for any other name. */
const struct credential_option *source_auth_option(const struct connector *connector,
                                                   struct span name);
/* Creates the providers that the options select, without I/O. */
void source_auth_init(struct source_config *config, const struct connector *connector);
/* Replaces them with those of an equal definition. */
void source_auth_share(struct source_config *config, const struct source_config *other);
void source_auth_release(struct source_config *config);
/* Validates the choice of the method, its options and the ambient rules for the source's URL. */
bool source_auth_check(struct source_context *context, const struct connector *connector);
