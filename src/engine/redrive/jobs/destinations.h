/* Keeps one destination of an adaptive job from holding up the others. Internal to src/engine/.
 *
 * D1 Until its first outcome, a destination gets at most the window that follows a good sample.
 * D2 It is stalled if that outcome is overdue although other letters have succeeded. It then gets no further letter, and its open
 *    ones count neither for the sample nor for the window.
 * D3 When the outcome arrives, the window and the share of failures start again, because they describe other consumers.
 * D4 None of this is stored. After a restart, a destination with open letters and no stored success may have been stalled, so it gets no
 *    further letter until an outcome.
 * D5 The sample has not tested a stalled destination. If its outcome on another broker lacks the proof that a sample needs, the job
 *    stops. */
#pragma once

#include "engine/store/context.h"

bool destinations_are_tracked(const struct record_job *r);
bool destination_has_room(const struct job *j, struct span name);
/* Names the destination of the next letter, before destination_note_send. */
void destination_select(struct job *j, struct span name);
void destination_note_send(struct job *j, uint64_t id, int64_t now);
/* For a letter that never reached its destination, and is therefore no outcome of it. */
void destination_note_withdrawal(struct job *j, uint64_t id);
/* For letters that are known to be consumed, but are still open. */
void destination_note_progress(struct job *j, struct span name);
/* D5. For a letter that closes without proof. */
void destination_note_unverified(struct job *j, struct span name);
/* D4. Call it before the job sends. False if it needs another step. */
bool destinations_restore(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);
/* Updates `sending.stalled`, and may write the job's image. Returns the time at which the next destination stalls, or TIME_NEVER. */
int64_t destinations_review(struct engine *e, struct job *j, int64_t now);
