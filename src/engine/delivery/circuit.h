/* Records the changes of a queue's circuit breaker, whose rules are in protection/breaker.h. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "protection/breaker.h"

/* Creates it if the queue has none. */
struct breaker *breaker_of(struct queue *q);

/* True if the breaker counts failures of this class. */
bool circuit_sees(const struct queue *q, struct span error_class);
/* Makes an open breaker half open if its time is over. */
void circuit_due(struct engine *e, struct queue *q, int64_t now);
/* How many messages may be delivered now. */
size_t circuit_allows(struct queue *q, size_t wanted);
void circuit_note_delivery(struct queue *q);
void circuit_note_end(struct engine *e, struct queue *q, const struct delivery_end *end);
/* For a failure that matches a `pause` rule, before it is recorded. */
void circuit_open_by_rule(struct engine *e, const struct slot *s, const struct delivery_end *end);
/* Call after writing a queue record that changes the breaker's state. */
void circuit_changed(struct engine *e, struct queue *q);
/* The masked error class, copied because the message may be gone when the breaker opens. Empty if it cannot open. */
struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]);
