#include "engine/delivery/dead_letters/last_retries.h"

#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/guard.h"

#include <sys/param.h>

void last_retries_note_failure(struct engine *e, const struct slot *s, bool is_requeue) {
    struct tracked_delivery *d = delivery_find(&e->st, s);
    guard_of(queue_at(&e->st, s->queue))->has_retried_rejection |= !is_requeue;
    if (d != NULL)
        d->is_only_requeued =
            is_requeue && (d->is_only_requeued || slot_extra(&e->st, s)->retry_cause == RETRY_NONE);
}

static bool may_have_rejected_retries(const struct queue *q) {
    return q->retrying > 0 && q->effective.protects && q->effective.counts_requeues &&
           queue_is_declared(q);
}

/* Some clients requeue all that they have prefetched when they close, and such messages are deleted on any server. A stored retry does
 * not say whether it was rejected or requeued. */
static bool may_be_rejected_retry(const struct engine_state *st, const struct slot *s) {
    const struct tracked_delivery *d = delivery_find(st, s);
    return slot_extra(st, s)->retry_cause != RETRY_NONE && !s->is_resent &&
           (d == NULL || !d->is_only_requeued);
}

enum err last_retries_end(struct engine *e, const struct queue *q, int64_t now,
                          struct time_budget *budget, bool *ret_is_done) {
    /* The death of a key's head makes the next message ready, so the ready ones come last. */
    static const enum set sets[] = {SET_HELD, SET_WAITING, SET_PROCESSING, SET_READY};
    for (size_t k = 0; k < sizeof sets / sizeof *sets; k++) {
        unsigned line = sets[k] == SET_READY ? LANE_RETURNED * LANE_LINES : 0;
        uint64_t after = 0;
        for (uint32_t i;
             may_have_rejected_retries(q) && (i = set_after(&e->st, q, sets[k], line, after));) {
            struct slot *s = slot_at(&e->st, i);
            line = slot_line(s);
            after = slot_arrival(&e->st, s);
            if (!may_be_rejected_retry(&e->st, s))
                continue;
            if (!log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
                return ERR_DISK_FULL;
            if (!budget_take(budget, COST_CHANGE)) {
                *ret_is_done = false;
                return OK;
            }
            die_of_rejection(e, s, MAX(now, (int64_t)s->updated_at)); /* a test clock starts at 0 */
        }
    }
    *ret_is_done = true;
    return OK;
}
