/* Keeps nixie bench away from a queue that an application uses. One thread. */
#pragma once

#include "cli/remote.h"

/* Returns -1 if the queue has no consumer, and no unfinished message except those of earlier runs. Otherwise returns the exit code,
 * after an error message. */
int bench_check_queue(struct remote *r, const char *queue);
