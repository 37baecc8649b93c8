#include "engine/waiting.h"

#include "engine/store/context.h"
#include "protection/protection.h"

static struct message_wait queue_wait(const struct queue *q, int64_t now) {
    const struct guard *g = q->guard;
    const struct policy *p = &q->effective.base;
    if (q->paused_at)
        return (struct message_wait){.reason = WAIT_PAUSED};
    if (q->breaker != BREAKER_CLOSED)
        return (struct message_wait){.reason = WAIT_BREAKER};
    if (g && q->effective.is_push && g->throttle.gate.until > now)
        return (struct message_wait){WAIT_THROTTLED, g->throttle.gate.until};
    if (p->processing_max && q->count[STATE_PROCESSING] >= p->processing_max)
        return (struct message_wait){.reason = WAIT_MAX_PROCESSING};
    return (struct message_wait){.reason = g && g->token_due > now ? WAIT_MAX_RATE : WAIT_NONE};
}

static int64_t suspension_end(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    return protection_deadline(&(struct retry_facts){.policy = &queue_at(st, s->queue)->effective,
                                                     .delivery = delivery_find(st, s),
                                                     .first_failed_at = x->first_failed_at,
                                                     .expires_at = x->expires_at,
                                                     .blocks_key = slot_blocks_key(st, s)});
}

void engine_message_wait(const struct engine *e, int64_t now, struct message_view *m) {
    if (m->state != STATE_PENDING || m->is_outbound)
        return;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, m->id));
    const struct queue *q = queue_at(&e->st, s->queue);
    if (m->is_deferred)
        m->wait = (struct message_wait){.reason = WAIT_DEFERRED};
    else if (m->is_unroutable)
        m->wait = (struct message_wait){.reason = WAIT_UNROUTABLE};
    else if (s->is_suspended)
        m->wait = (struct message_wait){WAIT_SUSPENDED, suspension_end(&e->st, s)};
    else if (m->retry_after > now)
        m->wait = (struct message_wait){WAIT_BACKOFF, m->retry_after};
    else if (m->available_at > now)
        m->wait = (struct message_wait){WAIT_DELAY, m->available_at};
    else if (m->is_held)
        m->wait = (struct message_wait){.reason = WAIT_KEY};
    else
        m->wait = queue_wait(q, now);
}
