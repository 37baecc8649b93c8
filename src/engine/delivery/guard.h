/* A queue's retry budget, its limits on rate and concurrency, and its counts. Internal to src/engine/. */
#pragma once

#include "engine/queues.h"
#include "engine/store/context.h"

/* Creates it if the queue has none. */
struct guard *guard_of(struct queue *q);
/* Has controller_due called at that time, or earlier. */
void guard_plan_review(struct engine *e, struct queue *q, int64_t at);

/* -- the retry budget ------------------------------------------------------------------------ */

/* True when one more retry would be over the queue's budget. */
bool budget_is_spent(const struct queue *q, int64_t now);
void budget_note(struct queue *q, int64_t now, bool is_retry);

/* -- the limits: so many in processing, so many a second ---------------------------------------- */

/* How many messages may be handed out now. */
size_t limits_allow(const struct queue *q, int64_t now, size_t wanted);
/* True while the queue is above a limit, as it can be after deferred messages were fetched. */
bool limits_are_exceeded(const struct queue *q, int64_t now);
/* `has_demand`: a worker wants more messages than it has got. */
void limits_note_holding(struct queue *q, int64_t now, bool has_demand);
/* True if max_rate or max_processing has held a ready message back within the window of the health verdict. */
bool limits_hold_back(const struct queue *q, int64_t now);
/* One was handed out. */
void rate_note(struct queue *q, int64_t now);
/* After a claim: when the rate holds back what is ready, those who wait are woken when more may go. */
void rate_plan(struct engine *e, struct queue *q, int64_t now);
void rate_due(struct engine *e, struct queue *q, int64_t now);

/* -- what is counted (struct queue_tally) ------------------------------------------------------ */

/* A message was just handed out. */
void claim_note(const struct engine_state *st, struct queue *q, const struct slot *s);
/* It failed and is tried again. */
void failing_note(const struct engine_state *st, struct queue *q, uint64_t id,
                  int64_t first_failed_at);
/* It succeeded, or died. */
void end_note(struct queue *q, bool is_good, uint32_t deliveries);
void throttle_count(struct queue *q);
/* A dead letter is sent again, for the redrive_count-th time. */
void redrive_note(struct queue *q, uint32_t redrive_count);

const struct queue_tally *tally_of(const struct queue *q); /* NULL: nothing was counted */
int64_t failing_since(const struct engine_state *st, const struct queue *q);

/* How long an attempt took, for the doctor. */
void duration_note(struct queue *q, int64_t ms);
