#include "engine/admin/lateness.h"

#include "engine/admin/health.h"
#include "engine/health.h"
#include "engine/inspect/objective_facts.h"
#include "engine/inspect/routing/role.h"
#include "engine/store/read.h"

#include <sys/param.h>

enum { VISITS_MAX = 256, FIRST_REVIEW_MS = 60 * 1000 };

/* A message's due time is rounded up to the second once it has been delivered, and must not look like that of another message then. */
static int64_t whole_second(int64_t at) {
    return due_second_of(at) * INT64_C(1000);
}

/* These two leave out the messages of muted and acknowledged causes. */
static struct oldest_due oldest_late(const struct engine *e, const struct queue *q) {
    const struct late_retries *retries = &q->objective_state.late_retries;
    struct oldest_due due = queue_oldest_due(&e->st, q);
    if (retries->has_excused)
        due.at[DUE_RETRYING] = retries->oldest_at;
    return due;
}

static struct oldest_due newest_late(const struct engine *e, const struct queue *q, int64_t until) {
    const struct late_retries *retries = &q->objective_state.late_retries;
    struct oldest_due due = queue_newest_due(&e->st, q, until - until % 1000);
    if (retries->has_excused) {
        const bool has_newest = retries->newest.due_at != 0 && retries->newest.due_at <= until;
        const int64_t at = has_newest ? retries->newest.due_at : retries->oldest_at;
        due.at[DUE_RETRYING] = at <= until ? at : 0;
    }
    return due;
}

static enum due_stage newest_stage(const struct oldest_due *due) {
    enum due_stage newest = DUE_READY;
    for (enum due_stage stage = DUE_READY; stage <= DUE_RETRYING; stage++)
        newest = due->at[stage] > due->at[newest] ? stage : newest;
    return newest;
}

/* -- single messages --------------------------------------------------------------------------- */

struct running_message {
    uint64_t id; /* 0 if none was found */
    bool
        is_held; /* its current attempt has taken two thirds of the time for which it has been due */
    struct scope_text worker;
};

static struct running_message read_running(struct engine *e, const struct slot *s, int64_t now) {
    const struct engine_state *st = &e->st;
    struct buf storage = {.max = SIZE_MAX};
    const struct record_event claim = read_claim(e, slot_extra(st, s)->history, &storage);
    const int64_t claimed_at = claim.at != 0 ? claim.at : (int64_t)s->updated_at;
    struct running_message m = {
        .id = s->id, .is_held = 3 * (now - claimed_at) >= 2 * (now - slot_due_at(st, s))};
    scope_text_set(&m.worker, claim.worker.n > 0 ? claim.worker : holder_identity(st, s).host_name);
    buf_release(&storage);
    return m;
}

/* The oldest messages come first, so a bounded search finds a late one. */
static struct running_message find_running(struct engine *e, const struct queue *q, int64_t due_at,
                                           int64_t now) {
    const struct engine_state *st = &e->st;
    uint32_t i = set_first(st, q, SET_PROCESSING);
    for (int visits = 1; i != 0 && slot_due_at(st, slot_at(st, i)) != due_at; visits++)
        i = visits < VISITS_MAX
                ? set_after(st, q, SET_PROCESSING, 0, slot_arrival(st, slot_at(st, i)))
                : 0;
    return i != 0 ? read_running(e, slot_at(st, i), now) : (struct running_message){0};
}

/* The first message of the key of a blocked message with this due time. NULL if a person has parked that key. Blocked messages are in
 * the order of their arrival, so after a delay or a redrive, this may find one that is older, or none. */
static const struct slot *find_blocker(const struct engine_state *st, const struct queue *q,
                                       int64_t due_at) {
    const struct line *line = NULL;
    for (uint32_t i = q->sets[SET_HELD]; i != 0;) {
        const struct slot *s = slot_at(st, i);
        const bool is_due = whole_second(slot_due_at(st, s)) <= whole_second(due_at);
        line = is_due ? line_of(st, s) : line;
        i = is_due ? s->right : s->left;
    }
    const struct slot *first =
        line != NULL ? slot_at(st, line_place_at(st, line->first)->slot) : NULL;
    return first != NULL && !first->held ? first : NULL;
}

/* The key of the cause with which it is being retried or has died, or 0. */
static uint64_t cause_of(const struct engine_state *st, const struct slot *s) {
    const struct retry_cause *retries = slot_retry_cause(st, s);
    const struct letter *l = slot_letter(st, s);
    if (retries != NULL)
        return retries->image.key;
    return l != NULL && l->group != 0 && !s->is_resent ? group_at(st, l->group)->image.key : 0;
}

/* -- dropped messages -------------------------------------------------------------------------- */

static bool has_worker_returned(const struct queue *q) {
    const int64_t unattended_at = q->objective_state.drops.unattended_at;
    return unattended_at != 0 && q->paused_at == 0 &&
           (q->watchers > 0 || q->claimed_at >= unattended_at);
}

/* A hung worker may be restarted again and again, so a further return needs a success, unless it finds no work. */
static void note_worker_return(struct queue *q) {
    struct objective_state *state = &q->objective_state;
    state->drops.unattended_at = 0;
    if (state->drops.follows_return && q->ready + q->count[STATE_PROCESSING] > 0)
        return;
    state->drops = (struct drop_streak){.follows_return = true};
    incidents_note_return(&state->incidents);
}

/* A worker that has been there throughout does not return. Nor does one that only reconnects after a restart of the server. */
void lateness_review_drops(struct engine *e, struct queue *q, int64_t now) {
    struct drop_streak *drops = &q->objective_state.drops;
    if (drops->since == 0)
        return;
    if (queue_objectives(e, q).finish_ms == 0 || queue_role_of(&e->st, q).role != QUEUE_ROLE_WORK)
        *drops = (struct drop_streak){0};
    else if (has_worker_returned(q))
        note_worker_return(q);
    else if (!queue_has_worker(q, now) && now - e->first_tick_at > LIMIT_WORKER_SEEN_MS)
        drops->unattended_at = now;
}

/* -- the facts of the review ------------------------------------------------------------------- */

int64_t lateness_newest_due_at(const struct engine *e, const struct queue *q, int64_t until) {
    const struct oldest_due newest = newest_late(e, q, until);
    return whole_second(newest.at[newest_stage(&newest)]);
}

static bool lacks_workers(const struct engine *e, const struct queue *q, int64_t now) {
    return q->paused_at != 0 || (!queue_has_worker(q, now) &&
                                 now - MAX(q->claimed_at, e->first_tick_at) >= HEALTH_STALL_MS);
}

void lateness_add_facts(const struct engine *e, const struct queue *q, struct incident_facts *f) {
    f->drops = queue_drop_facts(q, f->objectives.finish_ms);
    f->lacks_workers = lacks_workers(e, q, f->now);
    f->drops_reason = drops_late_reason(&f->drops, q->paused_at != 0);
    f->drops_reason = f->drops_reason == LATE_NO_SUCCESS ? LATE_BACKLOG : f->drops_reason;
    f->late_without_success = q->objective_state.late_retries.without_success;
    const struct oldest_due oldest = oldest_late(e, q);
    const int64_t age_ms = oldest_due_age_ms(&oldest, f->now),
                  until = f->now - f->objectives.finish_ms;
    f->oldest_due_at = age_ms > 0 ? whole_second(f->now - age_ms) : 0;
    if (f->oldest_due_at == 0 || f->oldest_due_at > until)
        return;
    const struct oldest_due newest = newest_late(e, q, until);
    f->newest_late_at = MAX(f->oldest_due_at, whole_second(newest.at[newest_stage(&newest)]));
}

/* -- the reason -------------------------------------------------------------------------------- */

struct error_id lateness_error_of(const struct engine *e, uint64_t cause) {
    const struct span title = engine_cause_title(e, cause);
    return title.n > 0 ? error_id_of(cause, title) : ERROR_MIXED;
}

/* Sets the reason why a message with this stage and due time is late. For a running or blocked one, it also sets the message that is
 * to blame, and for a blocked one the cause. A pause or an absence of the workers counts if it has begun by `stopped_by`. */
static void find_reason(struct engine *e, const struct queue *q, int64_t now, enum due_stage stage,
                        int64_t due_at, int64_t stopped_by, struct incident_view *v) {
    const struct engine_state *st = &e->st;
    const struct slot *blocker = stage == DUE_BLOCKED ? find_blocker(st, q, due_at) : NULL;
    const uint64_t cause = blocker != NULL ? cause_of(st, blocker) : 0;
    struct running_message running = {0};
    if (blocker == NULL)
        running = find_running(e, q, due_at, now);
    else if (cause == 0 && blocker->state == STATE_PROCESSING)
        running = read_running(e, blocker, now);
    const bool has_only_waited =
        running.id != 0 ? stage != DUE_RETRYING
                        : blocker != NULL && cause == 0 && slot_set(blocker) == SET_READY;
    struct health_facts f = {.now = now,
                             .objectives = objective_facts_of(e, q, now),
                             .paused_at = q->paused_at,
                             .ready = q->ready};
    health_add_backlog(e, q, &f);
    f.paused_at = f.paused_at <= stopped_by ? f.paused_at : 0;
    f.absent_since = f.absent_since <= stopped_by ? f.absent_since : 0;
    v->late_reason = health_late_reason(&f, running.is_held   ? DUE_RUNNING
                                            : has_only_waited ? DUE_READY
                                                              : stage);
    if (v->late_reason == LATE_RUNNING) {
        v->message_id = running.id;
        v->worker = running.worker;
    } else if (v->late_reason == LATE_BLOCKED && blocker != NULL) {
        v->message_id = blocker->id;
        v->cause = cause;
    }
}

struct late_subject lateness_newest_subject(struct engine *e, const struct queue *q, int64_t now) {
    const struct late_retries *retries = &q->objective_state.late_retries;
    const int64_t finish_ms = queue_objectives(e, q).finish_ms;
    const struct oldest_due newest = newest_late(e, q, now - finish_ms);
    const enum due_stage stage = newest_stage(&newest);
    struct incident_view v = {0};
    /* A short stop, as for a deployment, is not what has made the message late. */
    find_reason(e, q, now, stage, newest.at[stage], now - finish_ms / 2, &v);
    const enum late_reason reason = v.late_reason;
    if (reason == LATE_RETRYING && retries->newest.is_unsorted)
        return (struct late_subject){reason, ERROR_UNKNOWN};
    const uint64_t cause = reason == LATE_FAILING    ? health_retried_cause(e, q)
                           : reason == LATE_RETRYING ? retries->newest.cause
                                                     : v.cause;
    return (struct late_subject){reason == LATE_FAILING || reason == LATE_LIMITED ? LATE_BACKLOG
                                                                                  : reason,
                                 lateness_error_of(e, cause)};
}

/* Behind the messages of an earlier incident, the incident's newest stand in for its oldest. */
static struct oldest_due due_times_of(const struct engine *e, const struct queue *q,
                                      const struct harm *harm) {
    struct oldest_due due = oldest_late(e, q);
    const struct oldest_due newest = newest_late(e, q, harm->last_at);
    for (enum due_stage stage = DUE_READY; stage <= DUE_RETRYING; stage++)
        if (whole_second(due.at[stage]) < harm->first_at)
            due.at[stage] = whole_second(newest.at[stage]) >= harm->first_at ? newest.at[stage] : 0;
    return due;
}

/* A server that had been running would have opened the incident when its first message became late. */
static bool began_in_downtime(const struct engine *e, const struct incident_view *v, int64_t now) {
    const int64_t started_at = e->first_tick_at;
    return v->incident->harm.first_at + v->declared.finish_ms < started_at &&
           (uint64_t)(v->incident->opened_at - started_at) < FIRST_REVIEW_MS &&
           now - started_at < HEALTH_WINDOW_MS;
}

/* The most frequent cause may have its own page, or need none. */
static uint64_t retried_cause(const struct engine *e, const struct queue *q,
                              const struct objective_incident *incident) {
    const struct late_retries *retries = &q->objective_state.late_retries;
    const struct retry_cause *own = retry_cause_by_key(&e->st, incident->first_error.cause);
    if (own != NULL && own->count > 0)
        return own->image.key;
    return retries->newest.cause != 0 ? retries->newest.cause : health_retried_cause(e, q);
}

static bool is_about_retries(enum late_reason reason) {
    return reason == LATE_RETRYING || reason == LATE_POSTPONED;
}

void lateness_explain(struct engine *e, const struct queue *q, int64_t now,
                      struct incident_view *v) {
    const struct harm *harm = &v->incident->harm;
    if (v->incident->is_active)
        v->drops = queue_drop_facts(q, v->declared.finish_ms);
    if (v->drops.since != 0)
        v->late_reason = drops_late_reason(&v->drops, q->paused_at != 0);
    if (incident_has_only_drops(v->incident))
        return;
    const struct oldest_due due = due_times_of(e, q, harm);
    const int64_t age_ms = oldest_due_age_ms(&due, now);
    if (age_ms == 0 ||
        whole_second(now - age_ms) > MAX(harm->last_at, now - v->declared.finish_ms / 2))
        return;
    v->age_ms = age_ms;
    v->is_push = q->effective.is_push;
    find_reason(e, q, now, oldest_due_stage(&due, now), now - age_ms, now, v);
    /* One stage has both, and the newest late message may belong to another incident. */
    if (is_about_retries(v->late_reason) && is_about_retries(v->incident->reason))
        v->late_reason = v->incident->reason;
    /* Jobs that an earlier page has reported hold all workers. */
    const int64_t running_at = queue_oldest_due(&e->st, q).at[DUE_RUNNING];
    if (v->late_reason == LATE_BACKLOG && running_at != 0 && running_at < harm->first_at &&
        q->objective_state.incidents.succeeded_at < now - age_ms / 2)
        v->late_reason = LATE_NO_SUCCESS;
    if (v->late_reason == LATE_POSTPONED)
        v->message_id = q->objective_state.late_retries.postponed_id;
    if (v->late_reason == LATE_RETRYING || v->late_reason == LATE_FAILING)
        v->cause = retried_cause(e, q, v->incident);
    if (v->late_reason != LATE_PAUSED && v->cause == 0 && began_in_downtime(e, v, now)) {
        v->late_reason = LATE_DOWNTIME;
        v->message_id = 0;
    }
}
