/* Sorted queue names for APIs that address a page by its offset. A listing is sorted on first use and kept until a queue or binding
 * changes, so a client that reads all pages pays for one sort. A result is valid until the next engine operation. Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;

struct name_listing {
    const struct span *names;
    size_t count;
};

/* The queues in use, by vhost and then by name. A `vhost` that is not empty selects only its queues. */
struct name_listing engine_queue_listing(struct engine *e, struct span vhost);
/* The queues that are bound to the topic, each once, by the last segment of their names. */
struct name_listing engine_subscription_listing(struct engine *e, struct span topic);
