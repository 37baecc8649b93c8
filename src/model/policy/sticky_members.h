/* The policy members `mask` and `push`, which a replaced policy keeps unless it names them. Only null ends them. Pure; any thread. */
#pragma once

#include "base/json.h"

/* Ends with NULL. */
extern const char *const STICKY_MEMBERS[];

/* Returns `document` with the sticky members of `stored` that it omits, or NULL if there are none. Either argument may be NULL.
 * The caller frees the result. */
struct json *sticky_members_keep(const struct json *document, const struct json *stored);
