/* Keys that a person parked: what the other verbs and engine_tick do about them. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Holds or lets go some messages of the queue, if there are any to be. `now` 0: not known yet. */
void follow_parked_keys(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget);
/* The log was read: the same of all queues. */
void begin_parked_keys(struct engine *e);

/* The hash of the message's key if an operator parked it, or else 0. May read the log. */
uint64_t parked_key_of(struct engine *e, const struct slot *s);
/* Holds a message (a slot) that is pending in a queue without order when its key is parked, which is read. True when it
 * did. */
bool park_if_parked(struct engine *e, uint32_t i);
/* False: a message of that arrival may be ready although its key is parked. */
bool is_looked_at(const struct queue *q, uint64_t arrival);
