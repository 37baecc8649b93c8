/* The title of a cause for callers that may not read its messages (src/service/README.md#titles).
 * Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Replaces `out` with the title, with a placeholder for each value, also for that of a split or of `group_by`. */
void title_hide_values(struct span title, struct buf *out);
/* Identifies an error by its title, without values such as order numbers, and without the task. 0 for an empty title. */
uint64_t title_error_hash(struct span title);
/* Like title_hide_values, but hides only the values of splits and of `group_by`. With `shows_values`, it hides just the addresses and
 * identifiers in them. It always shows the value of the field `handler_path` in that way, because that is a handler's name. */
void title_for_page(struct span title, bool shows_values, struct span handler_path,
                    struct buf *out);
/* Skips a type such as Go's "*errors.errorString: ", with which errors and the titles of release 0.5 begin. */
struct span title_without_anonymous_type(struct span title);

/* The title of a network failure ends with " [host NAME]" while all its letters share that host, unless the message shows it. */
struct span title_host(struct span title); /* NAME, or empty */
struct span title_without_host(struct span title);

/* The title of a task's failure begins with "[task NAME] ". */
#define TASK_LABEL "task "
struct span title_without_task(struct span title);
