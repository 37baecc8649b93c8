/* Resolves each setting whose row in fields.c names a member of the effective policy: to the queue's value, else the server's default,
 * else the built-in value (src/engine/delivery/README.md#server-defaults). Pure functions; any thread. */
#pragma once

#include "model/policy/defaults.h"
#include "model/policy/fields.h"

/* Call it after all other sources of `p`, because some defaults depend on them. `extensions` and `defaults` may be NULL. */
void policy_resolve(const struct json *extensions, const struct policy_defaults *defaults,
                    struct effective_policy *p);
/* Gives a resolved member of `p` its built-in value, unless the queue declares it. */
void policy_use_built_in(struct effective_policy *p, const void *member);

/* In the unit of the JSON form; 0 or 1 for a switch. */
double policy_resolved_value(const struct effective_policy *p, const struct policy_row *row);
enum policy_origin policy_resolved_origin(const struct effective_policy *p,
                                          const struct policy_row *row);

/* Reads the server's defaults from a policy document, and adds its errors. Members that are not inherited have no effect. */
struct policy_defaults policy_defaults_from_json(const struct json *document,
                                                 struct field_errors *errors);
