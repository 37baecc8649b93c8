/* Keeps a message's set, counts and timer in step with its image. */
#pragma once

#include "engine/state/sets.h"

#include <stdbool.h>

struct extra;
struct letter;

/* Adds or removes all copies of the queue if that is about to change. */
void queue_index_copies(struct engine_state *st, struct queue *q, bool is_in_use);
/* Sets `job_part` of an attached message. That can change the order of its copies. */
void letter_set_job_part(struct engine_state *st, struct letter *l, unsigned job_part);

/* Lets a pending message wait, as if for a delay. The reverse of slot_end_aside. */
void slot_begin_aside(struct engine_state *st, uint32_t i);
/* Sets the timer that follows from the message's image, if there is one. */
void slot_plan_timer(struct engine_state *st, uint32_t i);

enum set slot_set(const struct slot *s);
bool slot_is_succeeded(const struct slot *s); /* false for a kept copy */
int64_t kept_copy_expiry(const struct engine_state *st, const struct slot *s);
void queue_plan_kept_copies(struct engine_state *st, const struct queue *q); /* by a new policy */
/* Sets the timers of the messages in processing after a change of the time limit. */
void queue_plan_deliveries(struct engine_state *st, const struct queue *q);
/* What operators and jobs may act on: a dead message, or an unclaimed letter that moved here. */
bool slot_is_letter(const struct slot *s, const struct letter *l);
/* A dead letter that has yet to move to its target (deferred_moves.h). */
bool slot_has_deferred_move(const struct engine_state *st, const struct slot *s);
/* It died, and waits until its dead-letter exchange leads somewhere (unrouted.h). */
bool is_unrouted(const struct slot *s, const struct extra *x);
void slot_attach(struct engine_state *st, uint32_t i); /* by its image */
/* The same of one that may have waited for its time, and does no more. */
void slot_attach_again(struct engine_state *st, uint32_t i, bool was_on_time);
void slot_detach(struct engine_state *st, uint32_t i);
/* A waiting message becomes ready; one that was kept for its idempotency key gets ordinary retention. */
void slot_end_aside(struct engine_state *st, uint32_t i);
/* When an archive is deleted, or TIME_NEVER. */
int64_t queue_expires_at(const struct engine_state *st, const struct queue *q);
void queue_plan_upkeep(struct engine_state *st, struct queue *q);
/* A letter that died at that time is there: retention may be due for it. */
void queue_plan_dead(struct queue *q, int64_t died_at);

/* Held, or let go: moves the slot between sets. */
void slot_set_held(struct engine_state *st, uint32_t i, bool held);

/* True if the message was delivered from its queue, and waits for the time of its next delivery. */
bool slot_is_delayed(const struct engine_state *st, const struct slot *s);
/* True for a redriven letter that is not due for over 15 minutes from its sending, such as an outbox row with a delay. Its job does not
 * wait for it before it sends others. */
bool slot_awaits_long_delay(const struct engine_state *st, const struct slot *s);
