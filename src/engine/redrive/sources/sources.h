/* The parts of sources that other operations use. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Appends, in COLLECTED_BYTES_MAX, the count of engine_source_collected. */
#define COLLECTED_BYTES_MAX 512
void append_collected(struct engine *e, struct span name, uint64_t count);
/* Finds or creates the queue. One that is created for a live topic is ordered by key. */
enum err source_need_queue(struct engine *e, int64_t now, struct span name, bool is_live,
                           struct queue **ret) MUST_CHECK;
