/* Rewrites an exported dead letter for the import of an earlier release, which refuses a file with a member or a value
 * that it does not know. Pure functions. */
#pragma once

#include "base/json.h"

enum release {
    RELEASE_0_1,
    RELEASE_0_2,
    RELEASE_0_3,
    RELEASE_0_4,
    RELEASE_0_5,
    RELEASE_0_6,
    RELEASE_0_7,
    RELEASE_0_8,
    RELEASE_0_9,
    RELEASE_0_10,
    RELEASE_0_11
};
extern const char *const release_names[]; /* by enum release; ends with NULL */
/* Returns `text` unless it is the commit of a release. */
const char *release_name_of_commit(const char *text);

/* Appends the JSON object. Returns true if a key, header or property that consumers can see had to be changed. */
bool downgrade_letter(const struct json *letter, enum release release, struct buf *out);
