/* The purpose of a queue. The policy member `role` declares it, and engine/inspect/routing/role.h infers it otherwise. */
#pragma once

#include <stdbool.h>

enum queue_role { QUEUE_ROLE_UNKNOWN, QUEUE_ROLE_WORK, QUEUE_ROLE_DELAY, QUEUE_ROLE_DEAD_LETTERS };

/* By role, with a final NULL. All but the first are values of the policy member. */
extern const char *const QUEUE_ROLE_NAMES[];

struct role_verdict {
    enum queue_role role;
    bool has_workers;   /* so an expiry is a failure. A DLQ may have them too */
    const char *reason; /* static, and only for display */
};

/* True if a backlog without consumers is a problem. */
static inline bool role_needs_workers(struct role_verdict v) {
    return v.role == QUEUE_ROLE_WORK || (v.role == QUEUE_ROLE_DEAD_LETTERS && v.has_workers);
}
