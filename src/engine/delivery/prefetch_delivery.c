#include "engine/delivery/prefetch_delivery.h"

#include "engine/delivery/attempt_time.h"
#include "engine/prefetch.h"
#include "engine/store/prefetch.h"
#include "engine/store/transition.h"
#include "log/log_prefetch.h"

/* -- claims ---------------------------------------------------------------------------------- */

struct lookahead {
    struct engine *engine;
    const struct claim *claim;
    size_t count, bytes;
    size_t distance; /* from the first miss */
    bool has_missed;
};

/* False if no further message should be requested. */
static bool request(struct lookahead *l, const struct slot *s) {
    l->has_missed |= !message_prefetch(l->engine, s, PREFETCH_ALL);
    l->bytes += s->payload_bytes;
    l->count++;
    return l->has_missed ? prefetch_reaches(l->engine, l->distance++)
                         : l->count < l->claim->count && l->bytes <= l->claim->bytes_max;
}

static bool request_key(struct lookahead *l, uint32_t i) {
    const struct engine_state *st = &l->engine->st;
    for (; i; i = l->claim->is_one_per_key ? 0 : line_next(st, i))
        if (!request(l, slot_at(st, i)))
            return false;
    return true;
}

static void request_keys(struct lookahead *l, const struct queue *q) {
    const struct engine_state *st = &l->engine->st;
    uint32_t line = q->first_turn;
    while (line && request_key(l, line_place_at(st, st->lines[line].first)->slot))
        line = st->lines[line].turn_behind;
}

/* Any lane may supply the whole batch, and so may either of two priority levels. */
static void request_lanes(struct lookahead *l, const struct queue *q) {
    const struct engine_state *st = &l->engine->st;
    const unsigned width = q->effective.priority_levels == PRIORITY_TWO_LEVELS ? 1 : LANE_LINES;
    unsigned end = 0;
    for (uint32_t i = set_first(st, q, SET_READY); i;) {
        const struct slot *s = slot_at(st, i);
        const unsigned line = slot_line(s);
        if (line >= end) {
            end = (line / width + 1) * width;
            l->count = l->bytes = l->distance = 0;
        }
        if (slot_position(s) >= log_prefetch_horizon(l->engine->log)) /* as are later arrivals */
            i = set_after(st, q, SET_READY, line + 1, 0);
        else if (request(l, s))
            i = set_after(st, q, SET_READY, line, slot_arrival(st, s));
        else
            i = set_after(st, q, SET_READY, end, 0);
    }
}

bool prefetch_claim(struct engine *e, const struct queue *q, const struct claim *claim,
                    uint32_t next) {
    struct lookahead l = {.engine = e,
                          .claim = claim,
                          .has_missed = !message_prefetch(e, slot_at(&e->st, next), PREFETCH_ALL)};
    if (q->paused_at || (!l.has_missed && claim->count == 1))
        return !l.has_missed;
    if (claim->lock)
        (void)request_key(&l, next);
    else if (q->effective.base.order == ORDER_BATCH)
        request_keys(&l, q);
    else
        request_lanes(&l, q);
    return !l.has_missed;
}

bool engine_prefetch_part(const struct log_part *payload, size_t bytes) {
    return log_prefetch_part(payload, bytes);
}

/* -- settlements and deaths ------------------------------------------------------------------ */

static bool moves_letters(const struct queue *q, enum reason reason) {
    return q->effective.texts.target.n > 0 || dead_topic_takes(&q->effective, reason);
}

bool prefetch_death(struct engine *e, const struct slot *s, enum reason reason) {
    const bool moves = moves_letters(queue_at(&e->st, s->queue), reason);
    return message_prefetch_in_order(e, s, moves ? PREFETCH_ALL : PREFETCH_VIEW);
}

static enum prefetch_parts parts_to_settle(const struct engine *e, const struct slot *s,
                                           enum settle_action action) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (action == SETTLE_EXTEND)
        return effective_lease_total_ms(&q->effective, true) > 0 || attempt_predates_start(e, s)
                   ? PREFETCH_HISTORY
                   : PREFETCH_NONE;
    if (action != SETTLE_SUCCEED)
        return moves_letters(q, REASON_REJECTED) || moves_letters(q, REASON_DELIVERY_LIMIT)
                   ? PREFETCH_ALL
                   : PREFETCH_VIEW;
    /* engine_late_success reads a message that has died or moved. */
    if (s->state != STATE_PROCESSING || slot_extra(&e->st, s)->reason != REASON_NONE)
        return PREFETCH_VIEW;
    if (q->effective.counts_requeues && (s->has_successor || slot_extra(&e->st, s)->error))
        return PREFETCH_VIEW;
    if (slot_job_part(e, s) == JOB_PART_OPEN) /* inspect/late_failure.h */
        return s->was_extended ? PREFETCH_VIEW : PREFETCH_RECORD;
    return s->was_extended ? PREFETCH_HISTORY : PREFETCH_NONE;
}

bool engine_prefetch_settle(struct engine *e, uint64_t id, enum settle_action action) {
    const uint32_t i = id ? slot_find(&e->st, id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    const enum prefetch_parts parts = s ? parts_to_settle(e, s, action) : PREFETCH_NONE;
    return parts == PREFETCH_NONE || message_prefetch_in_order(e, s, parts);
}
