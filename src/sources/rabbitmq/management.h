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

enum rabbit_answer {
    RABBIT_ANSWERED,
    RABBIT_UNTOLD,    /* there is no management API, or it has refused the request */
    RABBIT_NO_ANSWER, /* for now; after source_fail() */
};
/* The arguments and the policy of one queue. The caller frees them. */
enum rabbit_answer rabbit_management_definition(const struct rabbit_client *c, struct span name,
                                                struct json **ret);

/* The object with this name, or NULL. */
const struct json *rabbit_management_find(const struct json *listing, struct span name);
