#include "engine/store/objective_notes.h"

#include "engine/store/cause_status.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "model/policy/policy_removal.h"

#include <sys/param.h>

static struct death_limit limit_of(const struct queue *q) {
    return death_limit_of(&q->effective.objectives, q->objective_state.incidents.lacks_successes);
}

/* -- outcomes ---------------------------------------------------------------------------------- */

static void add_successes(const struct engine *e, struct queue *q, int64_t now, uint64_t count) {
    struct objective_state *state = &q->objective_state;
    if (incidents_must_advance(&state->incidents, now)) {
        struct death_context context = {&e->st, q};
        const struct death_facts facts = death_facts_of(&context);
        incidents_advance(&state->incidents, &facts, now);
    }
    incidents_note_successes(&state->incidents, now, count);
    state->late_deaths = 0;
}

static void add_to_excess(struct queue *q, int64_t now, uint64_t finished, bool is_death) {
    excess_advance(&q->objective_state.excess, q->effective.objectives.dead_share, q->retrying,
                   now);
    excess_note_finish(&q->objective_state.excess, now, finished, is_death);
}

static void add_death(const struct engine *e, struct queue *q, int64_t now,
                      const struct death_note *death) {
    struct death_context context = {&e->st, q};
    const struct death_facts facts = death_facts_of(&context);
    incidents_note_death(&q->objective_state.incidents, &facts, now, death);
}

struct death_note death_note_of(const struct engine *e, const struct group *cause,
                                int64_t died_at) {
    return (struct death_note){
        .error = group_error(&e->st, cause),
        .died_at = died_at,
        .leaves_no_letter = cause == NULL,
        .is_placeholder = cause == NULL || cause_lacks_error(&cause->image),
        .is_acknowledged = group_is_acknowledged(&e->st, cause, died_at),
        .is_muted = cause != NULL && cause_primary(&e->st, cause->image.key)->image.rules.is_muted};
}

/* A broken schedule has an incident even without objectives. */
static bool is_watched(const struct queue *q) {
    return objectives_are_set(&q->effective.objectives) ||
           q->objective_state.incidents.open_count > 0;
}

void objectives_note_success(struct engine *e, struct queue *q, int64_t now, bool is_resent) {
    if (!is_resent)
        finish_window_add(&q->guard->finishes, now, false);
    if (!is_watched(q))
        return;
    /* Among many redriven letters, a few die of the queue's usual causes. Those are new deaths, and need the others beside them. */
    add_successes(e, q, now, 1);
    q->objective_state.drops = (struct drop_streak){0};
    if (!is_resent && q->effective.objectives.dead_share > 0 &&
        !q->objective_state.incidents.lacks_successes)
        add_to_excess(q, now, 1, false);
}

void objectives_note_death(struct engine *e, struct queue *q, int64_t now, bool lacks_successes,
                           const struct death_note *death) {
    const struct objectives *o = &q->effective.objectives;
    finish_window_add(&q->guard->finishes, now, true);
    if (objectives_are_set(o) || q->schedules != NULL)
        queue_note_health(&e->st, q);
    const int64_t due_ms = o->finish_ms != 0 ? MIN(o->triage_ms, o->finish_ms) : o->triage_ms;
    q->objective_state.triage_at = MIN(q->objective_state.triage_at, now + due_ms);
    q->objective_state.incidents.lacks_successes = lacks_successes;
    add_death(e, q, now, death);
    if (death_limit_is_share(limit_of(q)))
        add_to_excess(q, now, 1, true);
}

void objectives_note_other_successes(struct engine *e, struct queue *q, int64_t now,
                                     uint64_t count) {
    if (!is_watched(q) || count == 0)
        return;
    add_successes(e, q, now, count);
    if (q->effective.objectives.dead_share > 0)
        add_to_excess(q, now, count, false);
}

/* -- letters ----------------------------------------------------------------------------------- */

/* Notes the queue for a review, and returns it; or NULL if it has neither objectives nor incidents. */
static struct queue *note_queue(struct engine *e, struct queue *q) {
    if (q == NULL || !is_watched(q))
        return NULL;
    queue_note_health(&e->st, q);
    return q;
}

static struct queue *note_owner(struct engine *e, const struct group *cause) {
    if (cause == NULL)
        return NULL;
    return note_queue(e, queue_by_name(&e->st, group_owner(&e->st, cause)));
}

static const struct group *cause_of(const struct engine *e, const struct letter *l) {
    return l != NULL && l->group != 0 ? group_at(&e->st, l->group) : NULL;
}

/* False if no open incident takes the letter. `before` is that letter with its earlier time of death, or NULL. */
static bool extend_incidents(struct engine *e, const struct group *cause,
                             const struct letter *before, int64_t died_at) {
    struct queue *q = note_owner(e, cause);
    return q != NULL && incidents_note_repeat(&q->objective_state.incidents,
                                              &q->effective.objectives, group_error(&e->st, cause),
                                              before != NULL ? before->died_at : 0, died_at);
}

/* A letter that no open incident takes is a new death. */
static void note_dead_again(struct engine *e, const struct group *cause,
                            const struct letter *before, int64_t died_at, int64_t now) {
    struct queue *q = note_owner(e, cause);
    if (q == NULL || extend_incidents(e, cause, before, died_at))
        return;
    const struct death_note death = death_note_of(e, cause, died_at);
    add_death(e, q, now, &death);
}

/* Only with a limit of 0 does a letter stay in its incident whatever its new error. */
void objectives_note_repeat(struct engine *e, const struct slot *s, const struct group *cause,
                            int64_t died_at, int64_t now) {
    const struct letter *l = s != NULL ? slot_letter(&e->st, s) : NULL;
    const struct group *before = cause_of(e, l);
    const struct queue *q = note_owner(e, cause);
    const bool has_same_owner =
        q != NULL && before != NULL && span_equal(group_owner(&e->st, before), queue_name(q));
    if (!has_same_owner || limit_of(q).allowed > 0 || !extend_incidents(e, before, l, died_at))
        note_dead_again(e, cause, l, died_at, now);
}

void objectives_note_late_error(struct engine *e, struct error_id from, const struct group *to,
                                int64_t died_at) {
    struct queue *q = note_owner(e, to);
    if (q == NULL)
        return;
    const struct death_note death = death_note_of(e, to, died_at);
    incidents_note_late_error(&q->objective_state.incidents, &q->effective.objectives, from,
                              &death);
}

void objectives_note_regrouping(struct engine *e, const struct letter *l, const struct group *to) {
    const struct error_id old_error = group_error(&e->st, cause_of(e, l));
    const struct error_id new_error = group_error(&e->st, to);
    struct queue *q = note_owner(e, to);
    if (q == NULL || error_id_equal(old_error, new_error))
        return;
    objectives_note_late_error(e, old_error, to, l->died_at);
    incidents_note_regrouping(&q->objective_state.incidents, old_error, new_error);
}

/* One copy stands for a failure, and an edited copy for its original. */
static bool stands_for_failure(const struct letter *l) {
    return l != NULL && !l->is_spare && l->edited_to == 0;
}

/* An edited copy, and a letter that was sent to another queue, have left their cause. */
static struct queue *note_origin_of_resent(struct engine *e, const struct slot *s) {
    struct buf storage = {.max = SIZE_MAX};
    struct record_message m;
    read_message_head(e, s, &storage, &m);
    const uint32_t parent = m.parent_id != 0 ? slot_find(&e->st, m.parent_id) : 0;
    const struct group *cause =
        parent != 0 ? cause_of(e, slot_letter(&e->st, slot_at(&e->st, parent))) : NULL;
    const struct span origin =
        m.origin.n == 0 && cause != NULL ? group_owner(&e->st, cause) : m.origin;
    struct queue *q = origin.n > 0 ? queue_by_name(&e->st, origin) : queue_at(&e->st, s->queue);
    buf_release(&storage);
    return note_queue(e, q);
}

/* An operator has removed the message, or its redrive has succeeded. */
static void note_resolved(struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *cause = cause_of(e, l);
    struct queue *q = cause != NULL  ? note_owner(e, cause)
                      : s->is_resent ? note_origin_of_resent(e, s)
                                     : note_queue(e, queue_at(&e->st, s->queue));
    if (q == NULL)
        return;
    struct incident_state *incidents = &q->objective_state.incidents;
    incidents_note_removal(incidents, cause == NULL ? slot_due_at(&e->st, s) : 0,
                           cause != NULL ? l->died_at : 0);
    if ((cause != NULL || s->is_resent) && stands_for_failure(l) &&
        death_limit_is_share(limit_of(q)))
        excess_note_resolved(&q->objective_state.excess);
}

static void note_lost_letter(struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    struct queue *q = stands_for_failure(l) ? note_owner(e, cause_of(e, l)) : NULL;
    if (q != NULL)
        incidents_note_lost_letter(&q->objective_state.incidents,
                                   group_error(&e->st, cause_of(e, l)), l->died_at);
}

/* A resent message ends without a success, and may be the letter of another queue. */
static void note_lost_resent(struct engine *e, const struct slot *s) {
    struct queue *q;
    if (s->is_resent && cause_of(e, slot_letter(&e->st, s)) == NULL &&
        (q = note_origin_of_resent(e, s)) != NULL)
        incidents_note_lost_message(&q->objective_state.incidents, s->id);
}

static void note_lost(struct engine *e, const struct slot *s) {
    note_lost_letter(e, s);
    note_lost_resent(e, s);
}

/* The letter `l` of `q` continues as message `id`, in another queue or broker. */
static void note_resent(const struct engine *e, struct queue *q, const struct letter *l,
                        uint64_t id, uint32_t job, int64_t now) {
    const struct resent_letters letter = {.error = group_error(&e->st, cause_of(e, l)),
                                          .first_at = l->died_at,
                                          .last_at = l->died_at,
                                          .first_id = id,
                                          .last_id = id,
                                          .job = job,
                                          .count = 1,
                                          .sent_at = now};
    incidents_note_resent(&q->objective_state.incidents, &letter);
}

/* Another broker has taken the letter back, and cannot show a success. If it fails there, it is collected again. */
static void note_unverified(struct engine *e, const struct letter *l,
                            const struct record_state *r) {
    struct queue *q = note_owner(e, cause_of(e, l));
    if (q != NULL)
        note_resent(e, q, l, r->id, r->job_was != JOB_PART_NONE ? r->image.letter.job : 0,
                    r->event.at);
}

/* Only a job gathers evidence that another broker's consumer has taken a letter. */
static bool lacks_proof(const struct record_state *r) {
    return r->job_outcome == JOB_OUTCOME_UNVERIFIED ||
           (r->event.event == EVENT_SUCCEEDED && r->image.letter.is_outbound &&
            r->job_was == JOB_PART_NONE);
}

static bool is_successful_redrive(const struct slot *s, const struct record_state *r) {
    if (r->event.event != EVENT_SUCCEEDED || lacks_proof(r))
        return false;
    if (s->behind && r->job_was == JOB_PART_NONE) /* its job awaits other copies of a fan-out */
        return false;
    /* A message that its consumer has republished has passed its count of redrives on. */
    return (s->is_resent || r->image.letter.is_outbound) && r->image.letter.redrive_count > 0;
}

/* A redriven letter fails again, or a consumer of its dead-letter queue gives it up. */
static bool dies_again(const struct engine *e, const struct slot *s, const struct record_state *r) {
    const struct letter *l = slot_letter(&e->st, s);
    const bool was_letter = r->image.letter.redrive_count > 0 || (l != NULL && l->dead_seq != 0);
    return was_letter && r->image.letter.group != 0 && r->image.letter.died_at != 0 &&
           (l == NULL || l->died_at != r->image.letter.died_at);
}

/* Where some deaths are tolerated, an old letter that returns is no harm by itself. */
static void note_undiscarded(struct engine *e, const struct letter *l, int64_t now) {
    const struct queue *q = note_owner(e, cause_of(e, l));
    if (q != NULL && limit_of(q).allowed == 0)
        note_dead_again(e, cause_of(e, l), l, l->died_at, now);
    else
        (void)extend_incidents(e, cause_of(e, l), l, l->died_at);
}

/* An edited copy had no cause before. */
static void note_new_time_of_death(struct engine *e, const struct letter *before,
                                   const struct record_state *r) {
    const struct group *cause = cause_of(e, before);
    if (cause == NULL)
        cause = group_by_number(&e->st, r->image.letter.group);
    (void)extend_incidents(e, cause, before, r->image.letter.died_at);
}

void objectives_note_change(struct engine *e, const struct record_state *r) {
    const enum event event = r->event.event;
    if (!r->image.has_letter && event != EVENT_DISCARDED)
        return;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, r->id));
    const struct letter *l = slot_letter(&e->st, s);
    const bool is_by_policy = span_equal_str(r->event.worker, POLICY_DISCARD_ACTOR);
    if (event == EVENT_DISCARDED || event == EVENT_SUCCEEDED) {
        const bool is_by_person =
            event == EVENT_DISCARDED ? !is_by_policy : s->is_resent || r->image.letter.is_outbound;
        cause_note_departure(e, s,
                             !is_by_person              ? DEPARTURE_AUTOMATIC
                             : event == EVENT_DISCARDED ? DEPARTURE_DISCARDED
                                                        : DEPARTURE_REDRIVEN);
    }
    const bool is_unverified = lacks_proof(r);
    if ((event == EVENT_DISCARDED && !is_by_policy) || is_successful_redrive(s, r))
        note_resolved(e, s);
    else if (is_unverified && r->image.letter.is_outbound)
        note_unverified(e, l, r);
    else if (event == EVENT_DISCARDED)
        note_lost(e, s);
    else if (is_unverified || (event == EVENT_SUCCEEDED && !s->is_resent))
        note_lost_letter(e, s);
    else if (event == EVENT_SUCCEEDED && l->job == 0) /* no job follows its successor */
        note_lost_resent(e, s);
    else if (event == EVENT_UNDISCARDED && stands_for_failure(l))
        note_undiscarded(e, l, r->event.at);
    else if (dies_again(e, s, r))
        note_new_time_of_death(e, l, r);
}

void objectives_note_message(struct engine *e, const struct record_message *r) {
    if ((r->how != MESSAGE_MOVED && r->how != MESSAGE_COPIED) ||
        image_phase(&r->image) != PHASE_RESENT || r->image.letter.group != 0)
        return;
    const uint32_t i = slot_find(&e->st, r->how == MESSAGE_COPIED ? r->parent_id : r->id);
    if (i == 0)
        return;
    cause_note_departure(e, slot_at(&e->st, i), DEPARTURE_REDRIVEN);
    const struct letter *l = slot_letter(&e->st, slot_at(&e->st, i));
    struct queue *q = note_owner(e, cause_of(e, l));
    if (q == NULL || q->number == r->queue)
        return;
    /* A repaired row is a valid message of its queue, whose objectives apply from now on. */
    if (letter_destination_of(e, slot_at(&e->st, i)).is_outbox_row)
        incidents_note_removal(&q->objective_state.incidents, 0, 0);
    else
        note_resent(e, q, l, r->id,
                    r->image.letter.job_part == JOB_PART_OPEN ? r->image.letter.job : 0,
                    r->image.updated_at);
}

void objectives_note_cause_state(struct engine *e, const struct group *cause) {
    struct queue *q = note_owner(e, cause);
    if (q == NULL)
        return;
    q->objective_state.incidents.must_count_letters = true;
    q->objective_state.triage_at = q->objective_state.late_retries.checked_at = 0;
}

void objectives_note_removal(struct engine *e, const struct record_gone *r) {
    if (r->cause == GONE_KEPT_LONG_ENOUGH || r->cause == GONE_DISCARDED)
        return;
    const bool is_by_operator =
        r->cause == GONE_PURGED || r->cause == GONE_CLEARED || r->cause == GONE_QUEUE_DELETED;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct slot *s = slot_at(&e->st, slot_find(&e->st, r->ids[i]));
        cause_note_departure(e, s, is_by_operator ? DEPARTURE_DISCARDED : DEPARTURE_AUTOMATIC);
        if (is_by_operator)
            note_resolved(e, s);
        else
            note_lost(e, s);
    }
}
