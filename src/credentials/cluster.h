/* The credentials of the cluster's own Kafka connection, selected by the `nixie.` lines of its properties file
 * (docs/sources/credentials.md#the-clusters-connection). All clients of a process share one provider. Any thread. */
#pragma once

#include "credentials/provider.h"

#define CLUSTER_OPTION_PREFIX "nixie."

/* Validates the lines, and sets *ret to a new provider, or to NULL if there are none. `brokers` may be NULL, to validate
 * the rest. No I/O. */
bool cluster_credentials_read(const char *properties, const char *brokers,
                              struct credential_provider **ret,
                              char error[static CREDENTIAL_ERROR_MAX]);

/* Takes the reference to a new provider, and returns the shared one, which is valid until the matching leave. */
struct credential_provider *cluster_credentials_join(struct credential_provider *provider);
void cluster_credentials_leave(void);
/* False if the cluster uses no provider. */
bool cluster_credentials_state(struct credential_state *ret);
