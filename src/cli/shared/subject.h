/* What a command is about: a queue and a filter, as its arguments say. The server judges the
 * filter; what it says of it is shown here. One thread. */
#pragma once

#include "cli/remote.h"

struct subject {
    const char *queue; /* NULL: not given */
    struct buf filter; /* NUL-terminated; empty: not given */
};

/* True for what looks like a filter: it holds a colon, or begins with a parenthesis. */
bool subject_is_filter(const char *arg);

/* Stricter: true for an argument that begins with a known field, and for an operator. */
bool subject_is_term(const char *arg);

/* Reads arguments [QUEUE] [FILTER...]: the first is the queue unless it is a filter, which a name with a
 * colon may look like: where the word before it is none of filters, the server is asked for such a
 * queue. All others, joined by spaces, are the filter. With `queue` (from an option) all of them are.
 * -1, or CLI_USAGE and said; release it in any case. */
int subject_read(struct subject *s, const struct cli *cli, const char *queue, char **args);
/* The same from a queue and a filter that options gave. */
int subject_set(struct subject *s, const struct cli *cli, const char *queue, const char *filter);
void subject_release(struct subject *s);

bool subject_has_filter(const struct subject *s);
const char *subject_filter(const struct subject *s); /* "" when there is none */

/* Appends "q=FILTER" and "queue=QUEUE" to the query of r->path, as far as they were given. */
void subject_add_query(const struct subject *s, struct remote *r);

/* Reports the messages that a search could not evaluate, if there are any. */
void subject_note_unjudged(const struct cli *cli, uint64_t count);

/* After a search without a match: if the filter names only the end of an error class, suggests the whole class. Replaces r->reply. */
void subject_suggest_class(const struct subject *s, struct remote *r);

/* Reports the letters of error queues that may have failed in the queue. False if there are none. It keeps r->reply. */
bool subject_note_ambiguous(const struct subject *s, struct remote *r, bool is_error);

/* As remote_check; when the filter is what was wrong, it is shown with marks under the place, and
 * that is CLI_USAGE. */
int subject_check(const struct subject *s, const struct remote *r, const char *what);
