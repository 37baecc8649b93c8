/* The facts of a verdict that the review and the incidents need too. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

enum { REVIEW_INTERVAL_MS = 2000 };

/* Adds the facts about the ready messages and the workers, if a stall is possible. */
void health_add_backlog(const struct engine *e, const struct queue *q, struct health_facts *f);
/* Zeros if the queue has had no refusal, or that is over. */
struct producer_refusal health_refusal_of(const struct engine *e, const struct queue *q,
                                          int64_t now);
/* True for leases that have ended while the server was not running, which is no fault of their workers. */
bool health_is_downtime_cause(const struct engine *e, const struct retry_cause *c);
/* The key of the other cause with most retrying messages, or 0. */
uint64_t health_retried_cause(const struct engine *e, const struct queue *q);
