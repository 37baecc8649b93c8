/* Warnings about the names in a `queues` table that a command has just stored. They never fail the command, because a queue may be
 * created later. One thread. */
#pragma once

#include "cli/remote.h"

/* For the table in the policy's `error_mapping`, if it has one. */
void queue_table_check_policy(const struct cli *cli, const char *queue, const struct json *policy);
/* For the option `queues` of a source's definition, if it has one. This connects to the broker. */
void queue_table_check_source(const struct cli *cli, const char *name,
                              const struct json *definition);
