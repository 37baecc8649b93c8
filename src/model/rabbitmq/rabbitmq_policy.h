/* Compiles RabbitMQ's queue types, arguments and pattern policies into the effective policy. Any
 * thread. */
#pragma once

#include "model/fields.h"
#include "model/policy/effective_policy.h"
#include "model/rabbitmq/exchange.h"

struct rabbitmq_sources {
    const struct queue_declare *declaration; /* NULL: the queue was never declared */
    const struct queue_settings *pattern;    /* NULL: no pattern policy matches */
    const struct json *definition;           /* of that pattern policy */
};

/* Updates `p`, which holds the defaults. Returns the merged settings in RabbitMQ's terms. */
struct queue_settings rabbitmq_policy_compile(const struct rabbitmq_sources *from,
                                              struct effective_policy *p);
/* The part of the declaration that gave a setting its value. */
const char *rabbitmq_argument_of(enum compiled_setting setting, const struct effective_policy *p);
bool rabbitmq_policy_applies(enum policy_applies applies, enum queue_type type);

/* Reads the member "amqp" of a queue's `protocols` as a durable declaration without a name. Returns
 * false if there is none. Spans borrow from `protocols` and `text`. */
bool rabbitmq_declaration_read(const struct json *protocols, struct field_errors *errors,
                               struct buf *text, struct queue_declare *ret);
