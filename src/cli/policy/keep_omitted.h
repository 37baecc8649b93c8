/* Merges a policy file with the stored settings, for `nixie apply --keep-omitted` (docs/guides/queue-policies.md#changing-a-policy).
 * Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Returns `given` with the members of `stored` that it omits, at every depth. A list replaces the stored one, but a schedule keeps an
 * omitted `paused`. Either argument may be NULL. The caller frees the result. */
struct json *keep_omitted(const struct json *given, const struct json *stored);
