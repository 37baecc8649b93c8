/* Compiles RabbitMQ's queue types, arguments and pattern policies into the effective policy. Any
 * thread. */
#pragma once

#include "model/effective_policy.h"
#include "model/exchange.h"

struct rabbitmq_sources {
    const struct queue_declare *declaration; /* NULL: the queue was never declared */
    const struct queue_settings *pattern;    /* NULL: no pattern policy matches */
    const struct json *definition;           /* of that pattern policy */
};

/* Updates `p`, which holds the defaults. Returns the merged settings in RabbitMQ's terms. */
struct queue_settings rabbitmq_policy_compile(const struct rabbitmq_sources *from,
                                              struct effective_policy *p);
bool rabbitmq_policy_applies(enum policy_applies applies, enum queue_type type);
