#include "engine/delivery/dead_letters/deferred_moves.h"

#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/dead_letters/unrouted.h"
#include "engine/inspect/causes/group_by.h"
#include "engine/inspect/letter_facts.h"
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"

#define RETRY_MS 100

static void emit_move(struct engine *e, uint32_t slot, int64_t now,
                      const struct record_event *error, const struct failure_facts *facts,
                      struct target *t) {
    const struct record_state death = {.event = *error};
    log_frame_begin(e->log, t->bytes);
    target_append(e, slot, now, facts, error->event != EVENT_NONE ? &death : NULL, t);
    log_frame_end(e->log);
}

/* The target was removed in the meantime: the outcome is that of a death without a route. */
static void cancel_move(struct engine *e, const struct slot *s, int64_t now, bool is_unroutable) {
    struct record_state r = change_of(e, s, now, EVENT_NONE);
    r.image.next_at = 0;
    image_set_unroutable(&r.image, is_unroutable);
    if (is_unroutable && queue_at(&e->st, s->queue)->effective.dead_topic.waits_for_route)
        (void)wait_for_route(e, s, now, r.image.reason, &r);
    emit_state(e, &r);
}

/* Returns false if the letter must wait longer. */
static bool try_move(struct engine *e, const struct queue *q, uint32_t slot, int64_t now) {
    const struct slot *s = slot_at(&e->st, slot);
    bool is_selected_by_job = slot_job_part(e, s) == JOB_PART_REMAINING;
    if (is_selected_by_job || is_disk_behind(e) ||
        !space_allows_deferred_move(e, slot_record_bytes(s)))
        return false;
    struct record_event error;
    const struct failure_facts reported = letter_facts(e, s, &error);
    const struct failure_facts facts = mask_cause(e, s, error_group_by(e, s, reported));
    struct target t;
    target_begin(&t);
    t.is_resumed = true;
    t.worker_version = error.worker_version;
    target_find(e, q, s, now, &reported, &t);
    bool must_wait = t.is_deferred || t.is_full;
    if (t.count > 0)
        emit_move(e, slot, now, &error, &facts, &t);
    else if (!must_wait && slot_has_deferred_move(&e->st, s))
        cancel_move(e, s, now, t.is_unroutable);
    target_release(&t);
    return !must_wait;
}

/* A letter that could not be forwarded stays, so that no cycle of targets can keep it moving. */
static bool is_due(const struct engine *e, const struct queue *q, const struct slot *s) {
    return slot_has_deferred_move(&e->st, s) ||
           (slot_letter(&e->st, s)->dead_seq <= q->deferred_fence &&
            slot_extra(&e->st, s)->reason != REASON_UNROUTABLE);
}

void deferred_moves_add_all(struct engine *e, struct queue *q) {
    q->deferred_from = 1;
    q->deferred_fence = engine_fence(e);
    queue_plan_upkeep(&e->st, q);
}

void deferred_moves_resume(struct engine *e, struct queue *q, int64_t now,
                           struct time_budget *budget) {
    struct engine_state *st = &e->st;
    q->deferred_resume_at = now + 1; /* other timers that are due go first */
    while (budget_take(budget, COST_VISIT)) {
        uint32_t i = set_after(st, q, SET_DEAD, 0, q->deferred_from - 1);
        q->deferred_from = i ? slot_arrival(st, slot_at(st, i)) : 0;
        if (!i) {
            q->deferred_fence = 0;
            break;
        }
        bool is_deferred = is_due(e, q, slot_at(st, i));
        if (is_deferred && !message_may_read(e, slot_at(st, i), PREFETCH_ALL, budget))
            break;
        if (is_deferred && !try_move(e, q, i, now)) {
            q->deferred_resume_at = now + RETRY_MS;
            break;
        }
        q->deferred_from++;
    }
    queue_plan_upkeep(st, q);
}
