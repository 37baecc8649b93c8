/* Finds the queues to which a message moves when it dies: the queue's `dead_target`, or all that its dead-letter exchange routes
 * to. If there are none, the message stays. */
#pragma once

#include "engine/inspect/routing/route.h"
#include "engine/store/context.h"

/* Routes through the dead-letter exchange of `q`, and adds the death to the message's envelope `v`. */
void dead_letter_route(struct engine *e, const struct queue *q, int64_t now,
                       const struct death_info *death, const struct record_message *m,
                       struct envelope *v, struct routes *r);

/* The `dead_target` of `q`, if it takes a message with this reason and trail; else NULL. */
struct queue *target_of_policy(struct engine *e, const struct queue *q, enum reason reason,
                               struct span trail);
