/* The role of a queue, and the routes that tell a delay queue from a dead-letter queue with a time to live
 * (src/engine/delivery/dead_letters/README.md#queue-roles). No other code classifies queues. Internal to src/engine/.
 *
 * The functions that follow a route overwrite e->scoped and e->headers. */
#pragma once

#include "engine/store/context.h"

struct role_verdict queue_role_of(const struct engine_state *st, const struct queue *q);

static inline bool queue_is_declared_dlq(const struct queue *q) {
    return effective_is_dlq(&q->effective);
}

/* True if `m`, which is entering `q`, gets to `home` without a consumer: `q` is `home`, or expiry and forwarding lead there. */
bool route_returns(struct engine *e, const struct queue *q, const struct record_message *m,
                   const struct queue *home);

/* If `m`, which is entering `q`, is a consumer's retry of a message with the same uid: the number of the queue that delivered that
 * message, and to which expiry and forwarding lead. Otherwise 0. */
uint64_t route_uid_home(struct engine *e, const struct queue *q, const struct record_message *m);

/* True if `m`, which is entering `q`, expires from there into a work queue that has had consumers, but no senders. */
bool route_expires_to_relay(struct engine *e, const struct queue *q,
                            const struct record_message *m);

/* True if `q` only delays `m`: on expiry it returns to a queue where it failed or, if it has not failed, goes to a work queue. */
bool queue_is_delay(struct engine *e, const struct queue *q, const struct record_message *m);

/* True if `m` only waited in its first queue. */
bool message_began_in_delay(struct engine *e, const struct record_message *m);

/* True if `m`, which has entered `q`, only waits there. */
static inline bool message_is_delayed(struct engine *e, const struct queue *q,
                                      const struct record_message *m) {
    return m->image.expires_at != 0 && queue_is_delay(e, q, m);
}
