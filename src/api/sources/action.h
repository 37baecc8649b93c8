/* The request of an audited action on a source's queue that runs in steps. Loop thread. */
#pragma once

#include "api/work.h"

/* First in what the owner allocates for it. */
struct source_action {
    struct work work; /* first */
    struct span queue;
    struct act act;
    char *texts;
};

/* Answers the call with an error, or by calling `step` until it returns true. `names` lists the members of the
 * body, and `read` reads all but `reason` into the zeroed struct of `size` bytes. */
void source_action_begin(struct call *c, size_t size, const char *const names[],
                         void (*read)(struct source_action *a, const struct fields *f),
                         bool (*step)(struct work *w));
