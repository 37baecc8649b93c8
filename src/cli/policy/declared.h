/* Separates the settings that a queue declares from the server's defaults, in the server's view of a queue.
 * Pure; any thread. */
#pragma once

#include "model/policy/defaults.h"

/* The queue's `policy` without the members that it does not declare, or NULL if `queue` is NULL. The caller frees it. */
struct json *declared_policy_of(const struct json *queue);
/* What `own` becomes on the queue's server. `queue` may be NULL. */
struct policy policy_on_server_of(const struct policy *own, const struct json *queue);
/* True if the server knows which members the queue declares, and `own` declares others. */
bool declares_other_members(const struct policy *own, const struct json *queue);
