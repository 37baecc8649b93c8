/* A server's default for `max_retries` yields to a higher delivery limit of an AMQP declaration or a pattern policy. Pure; any thread. */
#pragma once

#include "model/policy/defaults.h"
#include "model/policy/effective_policy.h"

/* The `defaults` of policy_inherit for a queue whose sources have been compiled. */
static inline struct policy defaults_for_queue(const struct effective_policy *p) {
    struct policy defaults = p->defaults->policy;
    const bool is_declared = !(p->implied & 1U << COMPILED_RETURNS);
    if (defaults.declared & MEMBER_MAX_RETRIES && is_declared &&
        p->returns_max >= defaults.max_retries)
        defaults.max_retries = p->returns_max < LIMIT_POLICY_RETRIES ? (uint8_t)(p->returns_max + 1)
                                                                     : LIMIT_POLICY_RETRIES;
    return defaults;
}
