/* The title of a cause for callers that may not read its messages (docs/design/security.md#titles).
 * Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Replaces `out` with the title, with a placeholder for each value, also for that of a split or of `group_by`. */
void title_hide_values(struct span title, struct buf *out);
/* Skips a type such as Go's "*errors.errorString: ", with which errors and the titles of release 0.5 begin. */
struct span title_without_anonymous_type(struct span title);
