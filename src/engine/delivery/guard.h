/* What guards a queue's consumer: the breaker, the retry budget and the limits. Internal to src/engine/. */
#pragma once

#include "engine/delivery/tracking.h"
#include "engine/queues.h"

/* Creates it if the queue has none. */
struct guard *guard_of(struct queue *q);

/* -- the breaker: closed, open (claims get nothing), half open (a few go, to see) --------------- */

/* True when a failure of this class is one that the queue's breaker looks at. */
bool breaker_sees(const struct queue *q, struct span error_class);
/* Both open or close the breaker when that follows. `d` may be NULL. `cause` is the error class. */
void breaker_note_success(struct engine *e, struct queue *q, int64_t now,
                          const struct tracked_delivery *d);
void breaker_note_failure(struct engine *e, struct queue *q, int64_t now,
                          struct failure_source source, struct span cause);
/* True if the attempt began before the breaker's current state. */
bool breaker_predates(const struct queue *q, struct failure_source source);
/* Opens it, whatever was seen. */
void breaker_open(struct engine *e, struct queue *q, int64_t now, struct span cause);
/* Makes an open breaker half open, and ends throttling, if their time is over. */
void breaker_due(struct engine *e, struct queue *q, int64_t now);
/* How many messages may be handed out now. */
size_t breaker_allows(const struct queue *q, size_t wanted);
/* A probe was handed out, or came back without an outcome: another may go. */
void breaker_probe_sent(struct queue *q);
void breaker_probe_back(struct engine *e, struct queue *q);
/* While the breaker is not closed, exempts the delivery that `r` ends from all delivery limits. */
void breaker_exempt_delivery(const struct queue *q, struct record_state *r);
/* Call after writing a queue record that changes the breaker's state. Resets the volatile counters
 * and queues the event. */
void breaker_state_changed(struct engine *e, struct queue *q);

/* The breaker, throttling or the protection, whichever holds work back. Masked. */
struct slowdown slowdown_of(const struct queue *q);

/* -- the retry budget ------------------------------------------------------------------------ */

/* True when one more retry would be over the queue's budget. */
bool budget_is_spent(const struct queue *q, int64_t now);
void budget_note(struct queue *q, int64_t now, bool is_retry);

/* -- the limits: so many in processing, so many a second ---------------------------------------- */

/* How many messages may be handed out now. */
size_t limits_allow(const struct queue *q, int64_t now, size_t wanted);
/* True while the queue is above a limit, as it can be after deferred messages were fetched. */
bool limits_are_exceeded(const struct queue *q, int64_t now);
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
