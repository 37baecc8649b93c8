/* The effective policy as people see it: each value with its origin. Any thread. */
#pragma once

#include "model/policy/effective_policy.h"
#include "model/policy/policy.h"

struct policy_sources {
    const struct policy *policy;
    const struct policy_texts *texts;
    const struct effective_policy *effective;
    struct span protocols; /* model/policy/protocol_settings.h */
};

struct reported_setting {
    const char *name;
    struct span value; /* JSON; alert secrets are masked */
    enum policy_origin origin;
    struct span source; /* the name of the policy field, attribute, argument or pattern policy */
    bool overrides;     /* the queue's own policy sets a value that does not apply */
};

const char *policy_origin_name(enum policy_origin origin);
/* Calls f for every setting. The spans live for the call. */
void policy_report(const struct policy_sources *from,
                   void (*f)(void *ctx, const struct reported_setting *s), void *ctx);
/* The same for each inherited member of the backoff, and for each setting of resolve.h that has a value which the queue does not declare,
 * also if it is off or has no effect. */
void policy_report_undeclared(const struct policy_sources *from,
                              void (*f)(void *ctx, const struct reported_setting *s), void *ctx);
/* Appends a phrase such as " (from SQS RedrivePolicy)", unless the setting comes from the
 * queue's own policy or the defaults. */
void policy_describe_origin(const struct policy_sources *from, const char *name, struct buf *out);

/* Appends the members that differ, as in "lease_seconds: 300 -> 60, alerts". Long values and those that
 * may contain secrets are omitted. */
void policy_describe_change(const struct policy *old, const struct policy_texts *old_texts,
                            const struct policy *new, const struct policy_texts *new_texts,
                            struct buf *out);

/* The policy field that ends a failing message first. */
struct attempt_limit {
    const char *name;
    unsigned count;
};
struct attempt_limit attempt_limit_of(const struct policy *p);

bool policy_ttl_is_capped(const struct policy *p, const struct effective_policy *e);
