/* Rewrites an exported dead letter for the import of an earlier release, which refuses a file with a member or a value
 * that it does not know. Pure functions. */
#pragma once

#include "base/json.h"

enum release { RELEASE_0D395D0, RELEASE_5A42C74, RELEASE_D9E4408E };
extern const char *const release_names[]; /* by enum release; ends with NULL */

/* Appends the JSON object. Returns true if a key, header or property that consumers can see had to be changed. */
bool downgrade_letter(const struct json *letter, enum release release, struct buf *out);
