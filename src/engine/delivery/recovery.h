/* A webhook's default backoff grows to hours. When a call succeeds after an outage, the retries of that outage therefore become due.
 * If such an early retry fails, the message gets another only when some retry has succeeded.
 * In an ordered queue, no call is made while the first messages of all keys wait. One of them is then sent early, as a free probe.
 * A backoff that a user has declared stays exact. Not durable. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

void recovery_note_end(struct engine *e, struct queue *q, const struct delivery_end *end);
/* Examines a bounded number of waiting messages, and plans the next step if there are more. */
void recovery_step(struct engine *e, struct queue *q, int64_t now);
/* Plans the next probe. Call it for a failed message, and for a retry from before the server started. */
void recovery_plan_probe(struct engine *e, struct queue *q, int64_t now);
/* For a failure. If the delivery was a probe, the time of the message's next attempt; otherwise 0. */
int64_t recovery_end_probe(struct queue *q, const struct slot *s, int64_t now);
