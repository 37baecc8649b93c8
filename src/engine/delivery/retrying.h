/* Gives a retrying message the cause that it would have as a dead letter (engine/state/retry_causes.h). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Call after the failure is recorded. `reason` is that of outcome_final_reason. Invalidates the results of
 * engine_decode and engine_mask. */
void retrying_note_failure(struct engine *e, const struct slot *s,
                           const struct record_event *failure, enum reason reason);
/* The same for a lost connection or a delayed requeue, which are recorded as releases. The message has no cause after a restart, until its next failure. */
void retrying_note_release(struct engine *e, struct slot *s, const struct record_event *failure,
                           enum reason reason);
/* Call after a report has replaced the message's error. */
void retrying_note_late_error(struct engine *e, const struct slot *s);
/* Call these before the outcome is recorded. */
void retrying_note_success(struct engine *e, const struct slot *s, int64_t now);
/* Its consumer reports this error and acknowledges it, in either order. Returns the cause, or NULL. */
const struct retry_cause *retrying_note_handled(struct engine *e, const struct slot *s,
                                                const struct record_event *failure);
