/* Finds the messages that failed for good without a dead letter: their worker reported an error, before or after it acknowledged them,
 * and published no retry (src/health/README.md#acknowledged-failures). Bounded. Those that would miss an objective or end
 * a scheduled run are stored with their queue until they are decided. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

void acked_failures_init(struct engine *e);
void acked_failures_release(struct engine *e);

/* A first delivery was acknowledged without an error, which may still be reported. */
void acked_failures_note_success(struct engine *e, uint64_t id);
/* Its worker has reported an error and acknowledges it. `failures` includes this one. */
void acked_failures_note_ack(struct engine *e, const struct slot *s, int64_t now, uint32_t failures,
                             struct error_id error);
/* A report has not been attached, and may be about an acknowledged message. */
void acked_failures_note_report(struct engine *e, const struct record_report *r);

/* Waits again for the retries of the failures that the queue's record has. */
void acked_failures_resume(struct engine *e, struct queue *q, int64_t now);

/* A bounded step. Returns when to call it again. */
int64_t acked_failures_step(struct engine *e, int64_t now);
