/* Suspends and resumes retries, as the queue's protection decides (protection/protection.h). A suspended message stays in
 * SET_WAITING, and nothing is written for it. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "protection/protection.h"

static inline bool queue_may_protect(const struct queue *q) {
    const struct effective_policy *p = &q->effective;
    return p->protects || (p->base.breaker.is_on && !p->has_webhook_breaker);
}

/* By `protect`, or in place of its circuit breaker. */
bool queue_protects_now(struct queue *q, int64_t now);
/* Creates it if the queue has none. */
struct protection *protection_of(struct queue *q);
/* False for a dead letter, also after it was resent. */
bool message_may_be_protected(const struct engine *e, const struct slot *s);
struct retry_facts retry_facts_of(const struct engine *e, const struct slot *s,
                                  const struct tracked_delivery *d, int64_t now);

/* The time of a waiting message has come. It becomes ready, or is suspended. */
void suspension_end_wait(struct engine *e, uint32_t i, int64_t now);
/* The evidence has changed, so a review follows soon, or at once. */
void suspension_note_change(struct engine *e, struct queue *q, int64_t now, bool is_urgent);
/* Examines a bounded number of the suspended messages, and plans the next review. */
void suspension_review(struct engine *e, struct queue *q, int64_t now);
/* Resumes all of them, and forgets the evidence. */
void suspension_reset(struct engine *e, struct queue *q, int64_t now);
