/* Queues that are longer than their settings allow: what is over dies of max_length, the head first,
 * the lowest priority before all. What came back to a quorum queue, or waited for its time, is no new
 * message, and stays.
 *
 * Whatever makes a message ready notes its queue (state/noted.c); the verbs look at what is noted when they
 * are done, a bounded amount a turn, so that a death which fills the next queue, and that one the next, is a
 * loop and not a recursion.
 *
 * A message goes to whoever waits for it before a limit looks at it. So queues that somebody waits at
 * are noted apart, and looked at when those were served (engine_trim). */
#pragma once

#include "engine/store/context.h"

/* Kills what is over in queues that were noted; false when more is to be done: no room, or a turn's
 * work is done. At the end of a verb: slots go. */
bool relieve(struct engine *e, int64_t now);
