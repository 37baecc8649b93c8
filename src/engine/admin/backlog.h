/* The steps of a backlog change (engine/backlog.h) that the tick and the queue's settings use. */
#pragma once

#include "engine/store/context.h"

/* One step of the queue's pending change. After an error, its timer retries. */
enum err backlog_resume(struct engine *e, struct queue *q, int64_t now, struct time_budget *budget);
/* The pending change to store with a new policy. Restarts its pass over the queue if it is superseded. */
struct backlog_change backlog_follow_policy(struct queue *q, const struct policy *policy);
