/* What guards a queue's consumer: the breaker, throttling, the retry budget and the limits. Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* -- the breaker: closed, open (claims get nothing), half open (a few go, to see) --------------- */

/* True when a failure of this class is one that the queue's breaker looks at. */
bool breaker_sees(const struct queue *q, struct span error_class);
/* An attempt ended. `cause`: of a failure, its class. Opens or closes the breaker when that follows. */
void breaker_note(struct engine *e, struct queue *q, int64_t now, bool is_good, struct span cause);
/* Opens it, whatever was seen. */
void breaker_open(struct engine *e, struct queue *q, int64_t now, struct span cause);
/* Makes an open breaker half open, and ends throttling, if their time is over. */
void breaker_due(struct engine *e, struct queue *q, int64_t now);
/* How many messages may be handed out now. */
size_t breaker_allows(const struct queue *q, size_t wanted);
/* A probe was handed out, or came back without an outcome: another may go. */
void breaker_probe_sent(struct queue *q);
void breaker_probe_back(struct engine *e, struct queue *q);
/* Selects the ready message that a half-open breaker delivers. `head` is the next one in normal
 * delivery order, and is not 0. */
uint32_t breaker_select_probe(const struct engine *e, struct queue *q, uint32_t head);
/* While the breaker is not closed, exempts the delivery that `r` ends from all delivery limits. */
void breaker_exempt_delivery(const struct queue *q, struct record_state *r);
/* Call after writing a queue record that changes the breaker's state. Resets the volatile counters
 * and queues the event. */
void breaker_state_changed(struct engine *e, struct queue *q);

/* -- throttling: a push queue delivers nothing for a while, at its endpoint's request; not durable -- */

/* True if the pushback, and not the message in flight, accounts for a failure. */
bool pushback_excuses(const struct engine *e, const struct slot *s, int64_t now,
                      enum pushback pushback);
/* Throttles or pauses the queue after a failure. `has_rule`: one of the queue's rules matched it. */
void pushback_apply(struct engine *e, struct queue *q, int64_t now, const struct failure *f,
                    bool has_rule);
/* Call before a failure is recorded. True if the breaker should ignore it: the message fails again while its endpoint accepts others. */
bool push_note_failure(const struct engine *e, const struct slot *s, int64_t now,
                       struct span error_class);
/* Selects a push queue's next message, so that rejected ones cannot starve the others. `head` is as for breaker_select_probe. */
uint32_t push_select_message(const struct engine *e, struct queue *q, uint32_t head);
struct throttle_view throttle_view_of(const struct queue *q);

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
/* A dead letter is sent again, for the redrive_count-th time. */
void redrive_note(struct queue *q, uint32_t redrive_count);

const struct queue_tally *tally_of(const struct queue *q); /* NULL: nothing was counted */
int64_t failing_since(const struct engine_state *st, const struct queue *q);

/* How long an attempt took, for the doctor. */
void duration_note(struct queue *q, int64_t ms);
