/* The arguments of a topic (exchange) that Nixie interprets. `arguments` and `headers` are JSON objects as
 * text, or empty. Pure functions; any thread. */
#pragma once

#include "model/policy/effective_policy.h"
#include "model/rabbitmq/exchange.h"

#define TOPIC_DELAYED_TYPE "x-delayed-message"
#define TOPIC_ROUTING_ARGUMENT "x-delayed-type"
#define TOPIC_WINDOW_ARGUMENT "x-nixie-idempotency-window-seconds"
#define TOPIC_PROTOCOLS_ARGUMENT "x-nixie-protocols"
#define TOPIC_WINDOW_SECONDS_DEFAULT 3600
#define TOPIC_WINDOW_SECONDS_MAX 604800

struct sender_limits topic_intake_of(struct span arguments);

/* Sets x->type and x->is_delayed from the declared type. False if it is unknown. */
bool topic_type_read(struct exchange_new *x, struct span name) MUST_CHECK;
/* Validates x->arguments, and sets the type by which a delayed exchange routes. Returns NULL, or a static
 * description of the error. */
const char *topic_arguments_read(struct exchange_new *x) MUST_CHECK;
/* The type as it is declared. */
const char *topic_type_name(enum exchange_type type, bool is_delayed);

int64_t topic_idempotency_window_ms(struct span arguments);
/* The delay that the header x-delay asks of a delayed exchange; 0 if it is absent or invalid. */
int64_t topic_delay_ms(struct span headers);

/* Settings that only one protocol reads are an object with a member per protocol. They are an argument, so exported definitions
 * include them. Returns that object, which the caller frees, or NULL. */
struct json *topic_protocols_parse(struct span arguments);
/* Replaces the settings of one protocol. If they have no members, they are removed. */
void topic_protocols_set(struct buf *arguments, const char *protocol, struct span settings);
