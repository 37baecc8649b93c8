/* A source with `copy` leaves the originals in the broker. When it later collects them, each takes the place of one copy. The copies
 * with one key form a stack in the table of idempotency keys: entry 0 has the height plus one, and the others have the letters' ids. */
#pragma once

#include "engine/sources.h"
#include "engine/store/context.h"

/* Both are for items with a `copy_key`, and take up to this many bytes of the open frame. */
#define TRIAL_COPY_BYTES (2 * topic_key_bytes())
void trial_copy_append(struct engine *e, int64_t now, const struct queue *q,
                       const struct source_item *item, uint64_t id);
/* True if the item is the original of a copy that the queue still has. */
bool trial_copy_replace(struct engine *e, int64_t now, const struct queue *q,
                        const struct source_item *item);
