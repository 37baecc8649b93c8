#include "engine/publish/vacate.h"

#include "engine/delivery/dead_letters/recall.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/transition.h"
#include "engine/topology.h"

#include <sys/param.h>

#define HAND_BACK_WORK 10 /* in removals: it reads the history, and chooses a cause */

/* False if the log has no room. */
static bool hand_back(struct engine *e, const struct slot *s, int64_t now) {
    return letter_withdraw(e, s, now, ON_QUEUE_VACATED, (struct span){0},
                           span_str("the queue was deleted")) == OK;
}

/* A deleted queue: its messages go a bounded number at a time, then the queue itself. */
uint32_t queue_empty_some(struct engine *e, struct queue *q, uint32_t most, bool may_postpone) {
    struct engine_state *st = &e->st;
    uint32_t n = 0;
    for (enum set set = 0; set < SET_COUNT && n == 0; set++) {
        if (!q->dropping && (set == SET_DEAD || set == SET_DEAD_ASIDE || set == SET_DISCARDED))
            continue;
        struct removal removal = {.trigger = q->dropping ? ON_QUEUE_DROPPED : ON_QUEUE_VACATED};
        for (uint32_t i = set_first(st, q, set); i && n < most;) {
            const struct slot *s = slot_at(st, i);
            unsigned line = slot_line(s);
            uint64_t arrival = slot_arrival(st, s);
            if (trigger_removes(removal.trigger, slot_phase(st, s))) {
                removal_add(e, &removal, s);
                n++;
            } else if (s->is_resent) {
                if ((may_postpone && !last_death_prefetch(e, s)) ||
                    !hand_back(e, s, MAX(q->deleted_at, (int64_t)s->updated_at)))
                    break;
                n = MIN(n + HAND_BACK_WORK, most);
            }
            i = set_after(st, q, set, line, arrival);
        }
        removal_finish(e, &removal);
    }
    if (n > 0 || q->resent > 0 || !queue_is_emptying(q))
        return n;
    emit_record(e, &(struct any_record){RECORD_QUEUE_GONE, .queue_gone = {q->number, q->ledger}});
    return 1;
}

bool queue_make_way(struct engine *e, struct queue *q, uint32_t *budget) {
    const bool may_postpone = *budget != UINT32_MAX;
    while (q->deleted_at && !q->dropping && queue_rest(q) > 0) {
        if (*budget == 0 ||
            !log_has_room(e->log, LOG_USE_REMOVE, RECORD_GONE_META_MAX + LOG_STATE_ROOM))
            return false;
        uint32_t most = *budget < RECORD_GONE_IDS ? *budget : RECORD_GONE_IDS;
        const uint32_t done = queue_empty_some(e, q, most, may_postpone);
        if (done == 0)
            return false;
        *budget -= done;
    }
    return true;
}

bool queue_bring_back(struct engine *e, struct queue *q) {
    uint32_t all = UINT32_MAX;
    if (!q->deleted_at || q->dropping)
        return true;
    if (!queue_make_way(e, q, &all))
        return false;
    struct record_queue r = queue_image(q);
    r.deleted_at = 0;
    if (!log_has_room(e->log, LOG_USE_SETTLE, queue_bytes(&r)))
        return false;
    emit_queue(e, &r);
    return true;
}

bool engine_queue_is_free(struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    if (!q || !q->deleted_at)
        return true;
    const uint64_t misses = engine_prefetch_misses(e);
    uint32_t budget = RECORD_GONE_IDS - e->made_way;
    bool is_free = queue_make_way(e, q, &budget);
    e->made_way = RECORD_GONE_IDS - budget;
    /* If the disk is full, the operation reports it. */
    return is_free || (budget > 0 && engine_prefetch_misses(e) == misses);
}
