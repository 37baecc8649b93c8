/* Keys that a person parked: what the other verbs and engine_tick do about them. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Holds or lets go some messages of the queue, if there are any to be. `now` 0: not known yet. */
void follow_parked_keys(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget);
/* The log was read: the same of all queues. */
void begin_parked_keys(struct engine *e);

/* False: a message of that arrival may be ready although its key is parked. */
bool is_looked_at(const struct queue *q, uint64_t arrival);
