/* Finds the causes of a queue's late retries, because a muted or acknowledged one opens no incident (struct late_retries). Internal to
 * src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Visits a bounded number of messages, and at most once in each interval of the review. */
void late_retries_review(const struct engine *e, struct queue *q, int64_t finish_ms, int64_t now);
