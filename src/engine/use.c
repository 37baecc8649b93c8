/* What a queue is for, as far as its use shows. */
#include "engine/routing/topology.h"
#include "engine/state/state.h"

#include "engine/engine_int.h"

/* Its messages go on when their time is over: the queue's, or their own. */
static bool lets_go(const struct queue *q, const struct extra *first) {
    return q->moved_letters == 0 && dead_topic_takes(&q->effective, REASON_EXPIRED) &&
           (q->effective.ttl_max_ms >= 0 || q->ledger.moved_out > 0 || first->expires_at > 0);
}

enum doctor_use engine_queue_use(const struct engine *e, struct span queue) {
    static const struct extra none;
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_by_name(st, queue);
    if (q && (q->effective.archive.is_set || q->effective.forward_to.n > 0))
        return USE_DELAY;
    if (!q || queue_is_worked_on(q) || q->watchers > 0)
        return USE_WORK;
    uint32_t i = set_first(st, q, SET_READY);
    const struct slot *first = i ? slot_at(st, i) : NULL;
    if (lets_go(q, first ? slot_extra(st, first) : &none))
        return USE_DELAY;
    const struct queue_place sources = {.target = queue};
    if (!first && q->ledger.accepted == 0 && queue_behind(st, &sources))
        return USE_LETTERS; /* an empty dead-letter queue */
    const struct letter *l = first ? slot_letter(st, first) : NULL;
    /* Old logs have those without a group. */
    if (l && l->died_at && (l->dead_seq || (!l->group && l->job_part == JOB_PART_NONE)))
        return USE_LETTERS; /* its death brought it here */
    return q->ledger.accepted == 0 && q->ledger.moved_in > 0 ? USE_UNREAD : USE_WORK;
}

static int64_t later(int64_t a, int64_t b) {
    return a > b ? a : b;
}

int64_t engine_queue_unattended(const struct engine *e, int64_t now, const struct queue_view *q) {
    int64_t since =
        later(later(q->claimed_at, q->created_at), later(e->first_tick_at, q->oldest_ready_at));
    bool is_attended = q->waiting > 0 || q->count[STATE_PROCESSING] > 0;
    if (q->ready == 0 || is_attended || q->paused_at || now - since <= LIMIT_WORKER_SEEN_MS)
        return 0;
    return engine_queue_use(e, q->name) == USE_WORK ? since : 0;
}
