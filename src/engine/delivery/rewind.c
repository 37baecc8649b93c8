#include "engine/delivery/rewind.h"

#include "engine/delivery/claim.h"
#include "engine/delivery/settle.h"
#include "engine/store/append.h"
#include "engine/store/transition.h"

#include <sys/param.h>

enum { RESERVED_DELIVERIES = 3 }; /* R3 */

static uint32_t slot_in_processing(const struct engine_state *st, uint32_t slot) {
    return slot && slot_at(st, slot)->state == STATE_PROCESSING ? slot : 0;
}

static bool rewinds(const struct engine *e, const struct slot *s) {
    return queue_at(&e->st, s->queue)->effective.rewinds;
}

uint32_t rewind_successor(const struct engine *e, const struct slot *s) {
    return rewinds(e, s) ? slot_in_processing(&e->st, line_neighbor(&e->st, s, true)) : 0;
}

bool rewind_ends_batch(const struct engine *e, uint32_t slot) {
    const struct engine_state *st = &e->st;
    const struct slot *s = slot_at(st, slot);
    if (!rewinds(e, s))
        return false;
    const uint64_t limit = effective_delivery_limit(&queue_at(st, s->queue)->effective, false);
    const uint32_t next = limit != UNLIMITED ? line_next(st, slot) : 0;
    if (next == 0)
        return false;
    const uint64_t reserved = MIN(MAX(limit, 2) - 1, RESERVED_DELIVERIES);
    return slot_extra(st, s)->retry_count > 0 ||
           deliveries_left(st, slot_at(st, next), false) <= reserved;
}

bool rewind_is_provisional(const struct engine *e, const struct slot *s) {
    const struct line_place *p = slot_line_place(&e->st, s);
    return p && p->is_provisional;
}

bool rewind_defer_success(struct engine *e, const struct slot *s, int64_t now) {
    struct engine_state *st = &e->st;
    if (!rewinds(e, s) || s->state != STATE_PROCESSING ||
        !slot_in_processing(st, line_neighbor(st, s, false)))
        return false;
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    r.image.is_excused = true;
    r.image.next_at = now + queue_at(st, s->queue)->effective.base.lease_ms;
    emit_state(e, &r);
    slot_line_place(st, s)->is_provisional = true;
    holder_follow(st, s, EVENT_SUCCEEDED, now, false);
    return true;
}

/* Spares the room that engine_settle was granted for its other items. Messages that a full disk leaves
 * in processing end with their leases. */
static bool has_room(const struct engine *e) {
    return log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM + LIMIT_BATCH * SETTLE_BYTES);
}

void rewind_after_success(struct engine *e, uint32_t successor, int64_t now) {
    while (successor && rewind_is_provisional(e, slot_at(&e->st, successor)) && has_room(e)) {
        struct slot *s = slot_at(&e->st, successor);
        successor = rewind_successor(e, s);
        succeed_message(e, s, now);
    }
}

void rewind_after_failure(struct engine *e, uint32_t successor, int64_t now) {
    while (successor && has_room(e)) {
        const struct slot *s = slot_at(&e->st, successor);
        successor = rewind_successor(e, s);
        const struct effective_policy *p = &queue_at(&e->st, s->queue)->effective;
        release_message(e, s, now, 0, effective_delivery_limit(p, false) == UNLIMITED);
    }
}
