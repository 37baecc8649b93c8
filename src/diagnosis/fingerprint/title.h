/* The title of a cause for callers that may not read its messages (src/service/README.md#titles).
 * Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Replaces `out` with the title, with a placeholder for each value, also for that of a split or of `group_by`. */
void title_hide_values(struct span title, struct buf *out);
/* True for the title of a part of a split cause. */
bool title_is_of_part(struct span title);
/* Identifies an error by its title, without values such as order numbers, and without the task. 0 for an empty title. */
uint64_t title_error_hash(struct span title);

struct page_title {
    bool shows_values;
    bool is_servers_text; /* no worker has written the title's message */
    bool has_trace;
    struct span error_class;
    struct span safe_title; /* of one of the cause's failures (safe_title.h), or empty */
    struct span
        handler_path; /* a field whose value is always shown, because it is a handler's name */
};

/* Replaces `out` with the title as an alert quotes it. Without `shows_values`, it hides the values of splits and of `group_by`, and each
 * word of the message that the safe title lacks. With it, it hides only the addresses and identifiers in the former. */
void title_for_page(struct span title, const struct page_title *page, struct buf *out);

bool title_is_word_byte(uint8_t c);
/* The first occurrence of `word` that is no part of a longer word, or an empty span. */
struct span title_find_word(struct span text, struct span word);

/* Skips a type such as Go's "*errors.errorString: ", with which errors and the titles of release 0.5 begin. */
struct span title_without_anonymous_type(struct span title);

/* The title of a network failure ends with " [host NAME]" while all its letters share that host, unless the message shows it. */
struct span title_host(struct span title); /* NAME, or empty */
struct span title_without_host(struct span title);
/* Replaces the host that the title names, or appends it. An empty `host` only removes the former one. */
void title_set_host(struct buf *title, struct span host);

/* The title of a task's failure begins with "[task NAME] ". */
#define TASK_LABEL "task "
struct span title_without_task(struct span title);
