#include "engine/store/job_feedback.h"

#include "engine/store/transition.h"

#include <sys/param.h>

enum {
    KEY_RESERVE = 10,
    PREFETCH_TOLERATED_MS = 100,
    BROKER_TOLERATED_MS = 60000, /* commit intervals and statistics delay a broker's proofs */
};

void pacing_note_consumed(struct job *j, int64_t now, uint64_t count, int64_t elapsed_ms) {
    const struct window_success success = {.buffered_ms = elapsed_ms,
                                           .tolerated_ms = BROKER_TOLERATED_MS};
    for (; count > 0 && j->window.size > 0; count--)
        job_window_succeed(&j->window, now, &success);
}

bool has_live_backlog(const struct queue *q) {
    return q->ready > q->ready_in[LANE_BEHIND];
}

/* More letters would only wait behind those of their keys. */
static bool has_key_reserve(const struct engine *e, const struct job *j, const struct slot *s) {
    const struct line *line = line_of(&e->st, s);
    const struct send_order *o = &j->order;
    if (!line || o->has_other_keys || line->redriven <= KEY_RESERVE + 2 * line->processing)
        return false;
    for (size_t i = 0; i < o->key_count; i++) {
        const struct line *other = line_of_key(&e->st, queue_at(&e->st, s->queue), o->keys[i].key);
        if (send_order_key_remains(o, i) && (!other || other->redriven == 0))
            return false;
    }
    return true;
}

static struct window_success success_of(const struct engine *e, const struct job *j,
                                        const struct slot *s, int64_t elapsed_ms) {
    if (slot_is_outbound(&e->st, s))
        return (struct window_success){.buffered_ms = elapsed_ms,
                                       .tolerated_ms = BROKER_TOLERATED_MS};
    const struct queue *q = queue_at(&e->st, s->queue);
    const uint64_t ready = q->ready_in[LANE_BEHIND];
    /* Without leases, a consumer can prefetch far more than it works on, unless live messages fill its buffer. */
    const bool may_pile_up = slot_extra(&e->st, s)->next_at == 0 && !has_live_backlog(q);
    const bool has_reserve = !j->window.is_behind_live && 2 * ready > j->window.size;
    return (struct window_success){.has_reserve = has_reserve || has_key_reserve(e, j, s),
                                   .buffered_ms = may_pile_up ? elapsed_ms : 0,
                                   .tolerated_ms = PREFETCH_TOLERATED_MS};
}

void pacing_note_change(struct engine *e, const struct record_state *r) {
    struct job *j = job_by_number(&e->st, r->image.letter.job);
    if (!j || (j->window.size == 0 && !j->image.is_outbound))
        return;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, r->id));
    const int64_t now = r->image.updated_at, since = (int64_t)s->updated_at;
    const bool has_failed = job_outcome_of(r) == JOB_OUTCOME_DIED_AGAIN;
    const bool is_unsent = slot_set(s) == SET_UNSENT;
    if (is_unsent && image_phase(&r->image) == PHASE_OBSERVED)
        send_times_add(&j->send_times, now);
    if (has_failed)
        j->send_times.returned_sent_at =
            MAX(j->send_times.returned_sent_at, is_unsent ? now : since);

    struct job_window *w = &j->window;
    if (w->size == 0)
        return;
    if (has_failed) {
        job_window_fail(w, now);
    } else if (r->event.event == EVENT_SUCCEEDED && r->job_was == JOB_PART_OPEN) {
        const struct window_success success = success_of(e, j, s, now - since);
        job_window_succeed(w, now, &success);
    } else if (r->event.event == EVENT_CLAIMED) {
        w->is_behind_live = has_live_backlog(queue_at(&e->st, s->queue)) &&
                            now - since < INT64_C(2) * WAIT_BEHIND_MS;
    }
}
