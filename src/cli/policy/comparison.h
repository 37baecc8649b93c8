/* The differences between stored and wanted settings, as the `members` of the output of nixie apply. One thread. */
#pragma once

#include "cli/policy/policy_file.h"

/* These treat NULL as null. */
void json_dump_or_null(const struct json *v, struct buf *out);
bool json_is_same(const struct json *a, const struct json *b);

/* Members of two objects, compared one by one. */
struct comparison {
    const struct json *old, *new;
    const char *outer; /* the member that both are, or NULL at the top */
    bool is_new;       /* the queue is not there: `old` are the defaults */
    struct json_writer *w;
    size_t differences;
};

/* Each writes its differences to the open array of c->w, and counts them. */
void comparison_run(struct comparison *c);
void comparison_add_member(struct comparison *c, const char *name);
void comparison_add_removed_extensions(struct comparison *c);
/* `present` is the queue's member `protocols`, or NULL. */
void comparison_add_protocols(struct comparison *policy, const struct policy_entry *e,
                              const struct json *present);
