#pragma once

#include "engine/store/context.h"

/* Removes up to `most` messages of such a queue, then the queue itself; returns the work done, or 0 without disk space. With
 * `may_postpone`, it also stops at an uncached resent letter. (due.c) */
uint32_t queue_empty_some(struct engine *e, struct queue *q, uint32_t most, bool may_postpone);
