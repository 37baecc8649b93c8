/* Combining JSON objects. Any thread. */
#pragma once

#include "base/json.h"

/* Appends `target` with a JSON merge patch (RFC 7396) applied. `target` may be NULL. */
void json_merge(const struct json *target, const struct json *patch, struct buf *out);

/* Removes the closing brace of the object with which `out` ends, so that members can follow. An empty `out` begins a new object. */
void json_reopen(struct buf *out);
/* Appends `"name":`, escaped, after a comma unless `out` ends with the object's opening brace. */
void json_add_name(struct span name, struct buf *out);
/* Appends the members of an object (may be NULL) to an open object, except the named one. */
void json_add_members_except(const struct json *object, const char *name, struct buf *out);
/* Appends a member with a string value, which must be UTF-8, to an open object. */
void json_add_string(struct span name, struct span value, struct buf *out);

/* Replaces a member of `object`, which is a JSON object as text, or empty. `value` is JSON; if it is empty, the member is removed. */
void json_set_member(struct buf *object, const char *name, struct span value);
