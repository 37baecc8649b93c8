/* The server's defaults for queue settings (src/engine/delivery/README.md#server-defaults). A default replaces a built-in value and nothing
 * else, so a policy knows which of its values were declared. Pure functions; any thread. */
#pragma once

#include "model/policy/effective_policy.h"

/* The members of struct policy that can have a default, as bits of its `declared` and `inherited`. The queue record always has a value for
 * these, so only a bit can tell whether it was declared. An extension needs no bit, because it is absent otherwise. */
enum policy_member {
    MEMBER_MAX_RETRIES = 1,
    MEMBER_BACKOFF_KIND = 2,
    MEMBER_BACKOFF_LIST = 4,
    MEMBER_BACKOFF_BASE = 8,
    MEMBER_BACKOFF_FACTOR = 16,
    MEMBER_BACKOFF_CAP = 32,
    MEMBER_BACKOFF_JITTER = 64,
    MEMBER_LEASE = 128,
    MEMBERS_BACKOFF = 126,
    MEMBERS_ALL = 255,
};

/* Zeros are a server without defaults. */
struct policy_defaults {
    /* The defaults are the `declared` members of its `base`, and the settings of resolve.h that have an origin. */
    struct effective_policy values;
};

/* Makes the current values of these members the queue's own. Call it after changing a member of a queue's policy. */
static inline void policy_declare(struct policy *p, unsigned members) {
    p->declared |= (uint8_t)members;
    p->inherited &= (uint8_t)~members;
}

/* The policy with the built-in values in place of inherited ones. Its `declared` is complete: it includes each member that differs from
 * the built-in value, and no member of another kind of backoff. */
struct policy policy_own(const struct policy *p);
/* The queue's own policy, with the declared members of `defaults` in place of those that it does not declare. */
struct policy policy_inherit(const struct policy *p, const struct policy *defaults);

/* The members at or below a path, such as "backoff"; 0 for any other setting. */
unsigned policy_members_of(const char *path);
/* The members that a policy document sets. */
unsigned policy_members_in(const struct json *document);
/* The members that are declared after a merge patch. */
unsigned policy_members_after_patch(unsigned declared, const struct json *patch);
/* A copy of a policy document without these members. The caller frees it. */
struct json *policy_document_without(const struct json *document, unsigned members);

/* An array of paths, such as "backoff.kind". */
void policy_members_write(unsigned members, struct json_writer *w);
unsigned policy_members_read(const struct json *paths);
/* Writes a policy document that has only the defaults for those members. */
void policy_defaults_write(const struct policy *defaults, struct json_writer *w);
