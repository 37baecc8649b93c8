/* Dead-letter exchanges: a message that dies in a queue which names one goes through it by its
 * ordinary rules, to all queues found, in the frame of its death. Where none is found it stays. */
#pragma once

#include "engine/inspect/routing/route.h"
#include "engine/store/context.h"

/* Only finds its queues, and adds the death to the message's envelope `v`. */
void dead_letter_route(struct engine *e, const struct queue *q, int64_t now,
                       const struct death_info *death, const struct record_message *m,
                       struct envelope *v, struct routes *r);

/* The `dead_target` of `q`, if it takes a message with this reason and trail; else NULL. */
struct queue *target_of_policy(struct engine *e, const struct queue *q, enum reason reason,
                               struct span trail);
