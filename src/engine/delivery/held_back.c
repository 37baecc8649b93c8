#include "engine/delivery/held_back.h"

#include "engine/delivery/controller.h"
#include "engine/store/read.h"
#include "model/dialect/workflow.h"

#include <sys/param.h>

/* An archive only has copies. */
static bool protects_messages(const struct effective_policy *p) {
    return p->protects && !p->archive.is_set;
}

/* Other queues drop nothing, and have neither a retry loop nor Celery's wrapper. */
static bool tracks_holds(const struct effective_policy *p) {
    return protects_messages(p) &&
           (p->discards_evicted || p->dead_topic.is_set || p->is_cloud_queue);
}

/* In an ordered queue, each retry that waits holds back the later messages of its key. */
static bool is_held_back(const struct queue *q) {
    const bool blocks_keys = q->effective.base.order != ORDER_NONE && q->delayed > 0;
    return q->paused_at != 0 || blocks_keys || slowdown_of(q).kind != SLOWDOWN_NONE;
}

/* A delivery that counts against the limits has failed, even if no error is known. A message from another queue keeps the time of its
 * failure there. */
static bool has_failed_here(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    return tries_of(st, s) > 0 || (x->first_failed_at != 0 && x->letter == 0);
}

bool protect_prevents_drop(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (!protects_messages(&q->effective) || slot_phase(&e->st, s) != PHASE_LIVE)
        return false;
    const int64_t due_at = slot_due_at(&e->st, s);
    const bool was_held_back = due_at != 0 && due_at < q->objective_state.hold.last_at;
    return was_held_back || is_held_back(q) || has_failed_here(&e->st, s);
}

bool protect_expires_wrapped_task(struct engine *e, const struct slot *s, int64_t now) {
    if (!protect_prevents_drop(e, s))
        return false;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    const int64_t expires_at = m.payload.p != NULL ? celery_wrapped_expiry(m.payload) : 0;
    return expires_at != 0 && expires_at <= now;
}

void held_back_review(struct queue *q, int64_t now) {
    struct hold *hold = &q->objective_state.hold;
    hold->is_on = tracks_holds(&q->effective) && is_held_back(q);
    hold->last_at = hold->is_on ? now : MIN(hold->last_at, now);
}
