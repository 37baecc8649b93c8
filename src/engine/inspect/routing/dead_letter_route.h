/* Dead-letter exchanges: a message that dies in a queue which names one goes through it by its
 * ordinary rules, to all queues found, in the frame of its death. Where none is found it stays. */
#pragma once

#include "engine/delivery/dead_letters/target.h"
#include "engine/inspect/routing/route.h"
#include "engine/store/context.h"

/* The same through the queue's dead-letter exchange (dead_letter_exchange.c). False when it has none. */
bool dead_letter_find(struct engine *e, const struct queue *q, int64_t now,
                      const struct death_info *death, struct target *t);
/* Only finds its queues, and adds the death to the message's envelope `v`. */
void dead_letter_route(struct engine *e, const struct queue *q, int64_t now,
                       const struct death_info *death, const struct record_message *m,
                       struct envelope *v, struct routes *r);
