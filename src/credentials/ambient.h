/* Where the machine's own identity may be used (docs/sources/credentials.md#the-machines-identity). The two settings are
 * process-wide. Any thread. */
#pragma once

#include "credentials/provider.h"

/* A configuration from the operator has this as an option instead. */
#define AMBIENT_HOSTS_SETTING "ambient-credentials-hosts"

/* Copies the settings `ambient-credentials` and `ambient-credentials-hosts`: lists with commas, or NULL. Returns true if
 * either has changed. */
bool ambient_configure(const char *clouds, const char *hosts);
/* Validate the settings. The error follows the setting's name. */
bool ambient_check_clouds(const char *clouds, char error[static CREDENTIAL_ERROR_MAX]);
bool ambient_check_hosts(const char *hosts, char error[static CREDENTIAL_ERROR_MAX]);

bool ambient_is_used(const struct credential_method *method,
                     const struct credential_config *config);
/* True unless the configuration uses the machine's identity and the server does not permit that. */
bool ambient_is_permitted(const struct credential_method *method,
                          const struct credential_config *config,
                          char error[static CREDENTIAL_ERROR_MAX]);
/* As credential_provider_allows(). */
bool ambient_allows_url(const struct credential_method *method,
                        const struct credential_config *config, const char *url,
                        char error[static CREDENTIAL_ERROR_MAX]);
/* True if the URL's host is that of the configuration's own URL, or is listed in `ambient-credentials-hosts`. */
bool ambient_is_same_or_listed_host(const struct credential_config *config, const char *url);

/* Compares label by label, in any case. In the pattern, `*` is one label, a leading `**` is one or more, and `REGION` is
 * an AWS region. */
bool ambient_host_matches(struct span pattern, struct span host);
/* True for a label such as eu-west-1 or us-gov-east-1, but not for s3-eu-west-1. */
bool ambient_is_aws_region(struct span label);
