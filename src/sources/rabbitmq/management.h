/* Read-only access to RabbitMQ's management API, with the credentials of the AMQP connection. */
#pragma once

#include "sources/rabbitmq/client.h"

bool rabbit_has_management(const struct source_config *config);
/* Validates the option management-url. */
bool rabbit_management_check(struct source_context *context);
/* Lists the "queues", "exchanges" or "bindings" of the virtual host, as an array of objects with the comma-separated
 * columns. The caller frees it. NULL after source_fail(). */
struct json *rabbit_management_list(const struct rabbit_client *c, const char *kind,
                                    const char *columns);
/* One queue, with its statistics if the broker collects them. The caller frees it. NULL after source_fail(). */
struct json *rabbit_management_queue(const struct rabbit_client *c, struct span name,
                                     const char *columns);
/* The object with this name, or NULL. */
const struct json *rabbit_management_find(const struct json *listing, struct span name);
