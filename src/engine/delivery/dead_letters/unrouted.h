/* Messages that wait for a route: they died in a queue whose x-dead-letter-strategy is at-least-once, and
 * its dead-letter exchange led nowhere. They are pending, wait, and are dead-lettered again as soon as there
 * are new routes, and from time to time. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Makes of the change of a message that dies of `reason` that of one that waits. False when it waits
 * already, and its time is not over: nothing is to be written. */
bool wait_for_route(const struct engine *e, const struct slot *s, int64_t now, enum reason reason,
                    struct record_state *r);
/* Tries all that wait when exchanges, bindings or queues came or changed: a bounded number each time. False
 * when there are more. */
bool reroute(struct engine *e, int64_t now);
