/* Tells a delay queue from a dead-letter queue that has a time to live. Both pass expired messages on, but only a delay's route leads to
 * work (docs/design/dead-letters.md#delay-queues). Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* Neither counts the few messages that an operator sends to a parking lot, or takes from it. */
bool queue_has_regular_workers(const struct queue *q);
bool queue_has_senders_and_workers(const struct queue *q);

/* True if `m` would reach a work queue by expiring in `q`, and in any further queues on its route. Overwrites e->scoped and
 * e->headers. */
bool queue_is_delay(struct engine *e, const struct queue *q, const struct record_message *m);

/* True if `m`, which has entered `q`, only waits there. */
static inline bool message_is_delayed(struct engine *e, const struct queue *q,
                                      const struct record_message *m) {
    return m->image.expires_at != 0 && queue_is_delay(e, q, m);
}
