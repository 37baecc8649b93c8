/* The review of a queue's unseen failures (engine/unseen_failures.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Begins or ends the notice. Without room for the record, the next review tries again. */
void review_unseen_failures(struct engine *e, struct queue *q, int64_t now,
                            struct time_budget *budget);
