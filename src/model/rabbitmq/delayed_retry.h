/* Reads the settings `delayed-retry-*`. With a type they have RabbitMQ's meaning, and without one that of LavinMQ. Any thread. */
#pragma once

#include "base/json.h"
#include "model/policy/requeue_delay.h"

/* Both objects may be NULL. An argument takes precedence over the pattern policy's key of the same name. */
struct requeue_delay delayed_retry_read(const struct json *arguments,
                                        const struct json *definition);
/* True if RabbitMQ's rules apply. */
bool delayed_retry_has_type(const struct json *arguments, const struct json *definition);
/* True if the policy supplies the minimum delay. */
bool delayed_retry_is_from_policy(const struct json *arguments, const struct json *definition);
/* True for the policy keys that delayed_retry_read uses. The arguments have the prefix "x-". */
bool delayed_retry_has_key(struct span key);
/* True if the setting, as argument or policy key, asks for a delay that delayed_retry_read cannot provide. */
bool delayed_retry_ignores(const struct json *arguments, const struct json *definition,
                           struct span name);
