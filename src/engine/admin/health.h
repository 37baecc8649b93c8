/* The facts of a verdict that health_review.c needs too. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Adds the facts about the ready messages and the workers, if a stall is possible. */
void health_add_backlog(const struct engine *e, const struct queue *q, struct health_facts *f);
/* Zeros if the queue has had no refusal, or that is over. */
struct producer_refusal health_refusal_of(const struct engine *e, const struct queue *q,
                                          int64_t now);
