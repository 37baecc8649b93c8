/* Creates librdkafka clients that log in with a provider's token as OAUTHBEARER, for sources and for the cluster. Any
 * thread. */
#pragma once

#include "credentials/provider.h"

#include <librdkafka/rdkafka.h>

#define KAFKA_EXTENSIONS_OPTION "sasl-extensions"
#define KAFKA_PRINCIPAL_OPTION "google-principal"

/* Validates the provider's options for a Kafka connection, without I/O. */
bool kafka_auth_check(const struct credential_provider *provider,
                      char error[static CREDENTIAL_ERROR_MAX]);
/* False if the metadata lists a broker that may not receive the credential. A client never connects to such a broker, so
 * its requests would only time out. The provider may be NULL. */
bool kafka_auth_allows_brokers(const struct credential_provider *provider,
                               const rd_kafka_metadata_t *metadata,
                               char error[static CREDENTIAL_ERROR_MAX]);

/* rd_kafka_new() with logging. It takes ownership of `conf`, and sets its opaque. With a provider, of which it keeps a
 * reference, the client connects only to brokers that may receive the credential, and renews it without being polled. */
rd_kafka_t *kafka_auth_new(rd_kafka_type_t type, rd_kafka_conf_t *conf,
                           struct credential_provider *provider, void *owner,
                           char error[static CREDENTIAL_ERROR_MAX]);
/* Instead of rd_kafka_destroy_flags(). */
void kafka_auth_destroy(rd_kafka_t *client, int flags);
void *kafka_auth_owner(const rd_kafka_t *client);
struct credential_provider *kafka_auth_provider(const rd_kafka_t *client); /* or NULL */

/* True if an error only ends a session, because the renewed credential has another principal. The client then reconnects. */
bool kafka_auth_is_principal_change(const char *reason);
/* Call it for each error of the client. It writes the reason without any token, and reports a refused token to the
 * provider. Returns the code, or RD_KAFKA_RESP_ERR__AUTHENTICATION for a broker that may not receive the credential. */
rd_kafka_resp_err_t kafka_auth_explain(const rd_kafka_t *client, rd_kafka_resp_err_t code,
                                       const char *reason,
                                       char ret_text[static CREDENTIAL_ERROR_MAX]);
