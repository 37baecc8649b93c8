/* Merges a policy file with the stored settings, for `nixie apply --keep-omitted` (docs/guides/queue-policies.md#changing-a-policy).
 * Pure functions; any thread. */
#pragma once

#include "base/json.h"

/* Returns `given` with the members of `stored` that it omits, at every depth. A list replaces the stored one. Either argument may be
 * NULL. The caller frees the result. */
struct json *keep_omitted(const struct json *given, const struct json *stored);

/* Appends the paths of the members that `given` omits, and in which `merged` differs from `reset`, the result without the option.
 * `path` is that of the three values, and empty at the top. */
void keep_omitted_list(const char *path, const struct json *given, const struct json *reset,
                       const struct json *merged, struct buf *out);
