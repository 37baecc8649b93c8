/* A blocking client for schema registries with Confluent's REST API (docs/sources/frameworks.md#schemas). Any thread. */
#pragma once

#include "sources/connector.h"

/* Rows for the option table of a connector whose payloads may have Confluent's wire format. */
/* clang-format off */
#define REGISTRY_OPTIONS                                                                   \
    {"schema-registry", "URL of the schema registry", false},                              \
    {"schema-registry-auth", "USER:PASSWORD or a bearer token for the registry", true},    \
    {"schema-registry-login", "source, to send the source's OAuth2 token", false},         \
    {"schema-registry-cluster", "id of the registry in Confluent Cloud", false},           \
    {"schema-registry-identity-pool", "id of an identity pool in Confluent Cloud", false}, \
    {"schema-registry-ca", "CA certificates of the registry in PEM format", true},         \
    {"payload-format", "protobuf, to decode payloads without a registry", false}
/* clang-format on */

/* Validates these options, without I/O. */
bool registry_check(struct source_context *context);
/* Warns if the registry is unreachable or refuses the credentials. Fails if a secret is unreadable. */
bool registry_probe(struct source_context *context, struct source_report *report);
/* Appends the schema with a decimal id or GUID, in the form that engine_schema_store takes. False after
 * source_fail(). *ret_is_available is false if the failure is not specific to this schema. */
bool registry_fetch(struct source_context *context, const char *id, struct buf *out,
                    bool *ret_is_available);
