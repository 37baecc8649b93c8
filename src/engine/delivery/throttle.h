/* A push queue delivers nothing for a while, at its endpoint's request (model/pushback.h). Not durable. Internal to src/engine/. */
#pragma once

#include "engine/delivery/failure.h"
#include "engine/queues.h"

/* True if the pushback, and not the message in flight, accounts for a failure. */
bool pushback_excuses(const struct engine *e, const struct slot *s, int64_t now,
                      enum pushback pushback);
/* Throttles or pauses the queue after a failure. `has_rule`: one of the queue's rules matched it. */
void pushback_apply(struct engine *e, struct queue *q, int64_t now, const struct failure *f,
                    bool has_rule);

void throttle_note_delivery(struct queue *q, const struct slot *s);
void throttle_note_success(struct engine *e, struct queue *q);
/* Ends a wait whose time is over. */
void throttle_due(struct engine *e, struct queue *q, int64_t now);
void throttle_cancel(struct engine *e, struct queue *q);

/* True if nothing may be delivered. During a wait that does not block, one new message may. */
bool throttle_blocks(const struct queue *q);
bool throttle_is_waiting(const struct queue *q);
/* True after a whole round without a success. */
bool throttle_is_stalled(const struct queue *q);
struct throttle_view throttle_view_of(const struct queue *q);
