/* Applies the queues' masks (model/mask.h) to messages. Every view that reaches a person or a filter
 * passes through here; deliveries to consumers do not. */
#pragma once

#include "model/message.h"

struct engine;
struct queue;

/* Applies the masks of the message's queue and of the queues that it came from, and sets is_masked if
 * they hide anything. The new texts are valid until the next call; the original ones are untouched. */
void engine_mask(struct engine *e, struct message_view *m);
/* True if queue `to` masks everything that queue `from` does. */
bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to);
/* True if the queue has dead letters in a dead-letter queue whose own mask hides less. */
bool engine_mask_is_in_use(const struct engine *e, const struct queue *q);
