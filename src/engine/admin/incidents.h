/* Gives health/incidents.h the facts of a queue, and adds the current figures to its incidents. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Opens and ends the queue's incidents. */
void review_incidents(struct engine *e, struct queue *q, int64_t now);
