/* Sets or removes the values that a path selects in a JSON text, and keeps every other byte
 * (docs/protocols/http-api/dead-letters.md#patches). Pure functions; any thread. */
#pragma once

#include "model/content/path.h"

/* How many of the path's first steps lead to a value. */
size_t path_reach(const struct path *p, const struct json *root);
bool path_has_wildcard(const struct path *p);

/* Appends `text`, whose tree is `root`, with the selected values replaced by the JSON text `value`, or
 * removed if that is empty. If the path selects nothing, a value is created below the part that exists.
 * ERR_INVALID with *ret_error if that is impossible; ERR_TOO_LARGE if the result exceeds out->max. */
enum err path_edit(const struct path *p, const struct json *root, struct span text,
                   struct span value, struct buf *out, const char **ret_error) MUST_CHECK;
