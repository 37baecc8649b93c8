/* Evaluates a filter on stored messages off the event loop (src/engine/inspect/README.md#scans).
 *
 * A search that is given a scan stops at the first message that it would have to read, and lists that one and
 * those after it as a batch. Its owner then calls scan_run on another thread, and continues the search. A scan
 * is only a cache: a message that has changed, or that the scan could not read, is read on the loop. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct scan;

struct scan *scan_new(void);
void scan_free(struct scan *s); /* NULL is fine; before the engine, and not while it runs */

/* The size of the batch that waits for scan_run, or 0. NULL is fine. */
size_t scan_pending(const struct scan *s);
/* Any thread. The search's filter must stay allocated, and the search must not continue meanwhile. */
void scan_run(struct scan *s);
