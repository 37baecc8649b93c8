/* A server's default for `max_retries` yields to a higher delivery limit of an AMQP declaration or a pattern policy. Pure; any thread. */
#pragma once

#include "model/policy/defaults.h"
#include "model/policy/effective_policy.h"

/* The `defaults` of policy_inherit for a queue whose sources have been compiled. */
static inline struct policy defaults_for_queue(const struct effective_policy *p) {
    struct policy defaults = p->defaults->values.base;
    const bool is_declared = !(p->implied & 1U << COMPILED_RETURNS) || p->requeue_delay.kinds != 0;
    if (defaults.declared & MEMBER_MAX_RETRIES && is_declared &&
        p->returns_max >= defaults.max_retries)
        defaults.max_retries = p->returns_max < LIMIT_POLICY_RETRIES ? (uint8_t)(p->returns_max + 1)
                                                                     : LIMIT_POLICY_RETRIES;
    return defaults;
}

/* True if the queue declares that it has no delivery limit, and only inherits max_retries. That then limits only its other failures. */
static inline bool requeues_are_unlimited(const struct effective_policy *p) {
    return p->declares_unlimited_returns && p->base.inherited & MEMBER_MAX_RETRIES;
}
