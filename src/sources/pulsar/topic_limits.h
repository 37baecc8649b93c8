/* A topic's message TTL, backlog quotas and compaction, which only the admin API shows (src/sources/README.md#pulsar). */
#pragma once

#include "sources/pulsar/admin.h"

#define PULSAR_COMPACTION_SUBSCRIPTION "__compaction"

/* Of a full topic name. The limits stay unchanged if the API refuses to tell. If it does not answer, the result is false, after
 * source_fail(). *ret_knows_ttl is optional. */
bool pulsar_limits_read(struct pulsar_admin *a, const char *topic,
                        struct destination_limits *limits, bool *ret_knows_ttl);

/* sources/connector.h specifies these functions. */
bool pulsar_read_limits(void *writer, const struct source_delivery *first,
                        struct destination_limits *limits);
bool pulsar_read_load(void *writer, const struct source_delivery *first,
                      struct destination_load *load);
