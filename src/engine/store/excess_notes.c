#include "engine/store/excess_notes.h"

#include "engine/store/read.h"
#include "model/policy/policy_removal.h"

#include <sys/param.h>

void excess_count_finish(struct engine *e, struct queue *q, int64_t now, bool is_death) {
    const struct objectives *o = &q->effective.objectives;
    finish_window_add(&q->guard->finishes, now, is_death);
    if (!o->has_dead_share)
        return;
    excess_note_finish(&q->objective_state.excess, o->dead_share, now, is_death);
    if (is_death)
        queue_note_health(&e->st, q);
}

void excess_count_other_successes(struct queue *q, int64_t now, uint64_t count) {
    const struct objectives *o = &q->effective.objectives;
    if (!o->has_dead_share)
        return;
    excess_advance(&q->objective_state.excess, o->dead_share, now);
    q->objective_state.excess.minute.finished += count;
}

/* An edited copy, and a letter that was sent to another queue, have left their cause. */
static struct queue *origin_of_resent(struct engine *e, const struct slot *s) {
    struct buf storage = {.max = SIZE_MAX};
    struct record_message m;
    read_message_head(e, s, &storage, &m);
    struct queue *q = m.origin.n > 0 ? queue_by_name(&e->st, m.origin) : queue_at(&e->st, s->queue);
    buf_release(&storage);
    return q;
}

/* The queue in which the letter failed, if that has a `dead_share`; otherwise NULL. */
static struct queue *counting_queue(struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    /* One copy stands for a failure, and an edited copy for its original. */
    if (l == NULL || l->is_spare || l->edited_to != 0)
        return NULL;
    struct queue *q = NULL;
    if (l->group != 0)
        q = queue_by_name(&e->st, group_owner(&e->st, group_at(&e->st, l->group)));
    else if (s->is_resent)
        q = origin_of_resent(e, s);
    return q != NULL && q->effective.objectives.has_dead_share ? q : NULL;
}

/* With a share of 0, a letter from before the excess must not stand in for one that is still dead. A collected letter can be older than
 * its count, so any letter counts once there are no more of them than the excess. */
static bool predates_excess(const struct engine *e, const struct queue *q, const struct letter *l) {
    const struct death_excess *x = &q->objective_state.excess;
    if (q->effective.objectives.dead_share != 0 || l->died_at == 0 || l->died_at >= x->began_at)
        return false;
    const int64_t letters = (int64_t)(queue_letter_count(&e->st, q) + q->resent);
    return letters * EXCESS_PER_LETTER > excess_projected(x, 0);
}

static void count_resolved(struct engine *e, const struct slot *s) {
    struct queue *q = counting_queue(e, s);
    if (q == NULL || predates_excess(e, q, slot_letter(&e->st, s)))
        return;
    excess_note_resolved(&q->objective_state.excess);
    queue_note_health(&e->st, q);
}

/* With any other share, the discard may have taken nothing off. */
static void count_undone_discard(struct engine *e, const struct slot *s, int64_t now) {
    struct queue *q = counting_queue(e, s);
    if (q == NULL || q->effective.objectives.dead_share != 0)
        return;
    struct death_excess *x = &q->objective_state.excess;
    excess_note_finish(x, 0, now, true);
    x->began_at = MIN(x->began_at, MAX(slot_letter(&e->st, s)->died_at, 1));
    queue_note_health(&e->st, q);
}

static bool is_successful_redrive(const struct slot *s, const struct record_state *r) {
    if (r->event.event != EVENT_SUCCEEDED || r->job_outcome == JOB_OUTCOME_UNVERIFIED)
        return false;
    if (s->behind && r->job_was == JOB_PART_NONE) /* its job awaits other copies of a fan-out */
        return false;
    /* A message that its consumer has republished has passed its count of redrives on. */
    return (s->is_resent || r->image.letter.is_outbound) && r->image.letter.redrive_count > 0;
}

static bool is_discard_by_operator(const struct record_event *event) {
    return event->event == EVENT_DISCARDED && !span_equal_str(event->worker, POLICY_DISCARD_ACTOR);
}

void excess_count_change(struct engine *e, const struct record_state *r) {
    if (!r->image.has_letter || !e->st.has_had_dead_share)
        return;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, r->id));
    if (is_discard_by_operator(&r->event) || is_successful_redrive(s, r))
        count_resolved(e, s);
    else if (r->event.event == EVENT_UNDISCARDED)
        count_undone_discard(e, s, r->event.at);
}

void excess_count_removal(struct engine *e, const struct record_gone *r) {
    if (!e->st.has_had_dead_share || (r->cause != GONE_PURGED && r->cause != GONE_CLEARED))
        return;
    for (uint32_t i = 0; i < r->count; i++)
        count_resolved(e, slot_at(&e->st, slot_find(&e->st, r->ids[i])));
}
