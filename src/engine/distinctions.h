/* Tells a cause from the other causes of its queue that have the same title and culprit (docs/guides/causes.md). Nothing is
 * stored: callers come from the stack trace of each cause's oldest letter. Loop thread. */
#pragma once

#include "engine/letters.h"

/* Bounds the disk reads of one reply, and caches them. Start with only `engine` set. */
struct distinctions {
    struct engine *engine;
    struct call_path *paths;
    size_t path_count;
    struct buf text;
};

/* Returns a text such as "called from retry (jobs.py)", which is valid until the next call, or an empty span if no other
 * cause looks like `g`. Invalidates message views, but not group views. */
struct span distinction_of(struct distinctions *d, const struct group_view *g);
void distinctions_release(struct distinctions *d);
