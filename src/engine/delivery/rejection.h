/* The policy member `retry_rejected`: failures that a consumer expresses by rejecting, requeuing or republishing a message
 * (docs/guides/retries.md). Internal to src/engine/. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* Applies SETTLE_REJECT or SETTLE_RETURN to a message in flight. */
void settle_rejection(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* True if a framework's hook has reported that this delivery's failure is final, in a queue that has `protect` and does not ask for its
 * retry. It overwrites e->facts. */
bool is_reported_as_final(struct engine *e, const struct slot *s);
/* If the consumer has republished the message or reported its error, tells the breaker and returns true. Call it before the message
 * is settled. */
bool note_handled_failure(struct engine *e, const struct slot *s, int64_t now);
