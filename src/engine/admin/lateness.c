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
        const bool has_newest = retries->newest_late_at != 0 && retries->newest_late_at <= until;
        const int64_t at = has_newest ? retries->newest_late_at : retries->oldest_at;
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

/* -- running messages -------------------------------------------------------------------------- */

struct running_message {
    uint64_t id; /* 0 if none was found */
    bool
        is_held; /* its current attempt has taken two thirds of the time for which it has been due */
    struct scope_text worker;
};

/* The oldest messages come first, so a bounded search finds a late one. */
static struct running_message find_running(struct engine *e, const struct queue *q, int64_t due_at,
                                           int64_t now) {
    const struct engine_state *st = &e->st;
    uint32_t i = set_first(st, q, SET_PROCESSING);
    for (int visits = 1; i != 0 && slot_due_at(st, slot_at(st, i)) != due_at; visits++)
        i = visits < VISITS_MAX
                ? set_after(st, q, SET_PROCESSING, 0, slot_arrival(st, slot_at(st, i)))
                : 0;
    if (i == 0)
        return (struct running_message){0};
    const struct slot *s = slot_at(st, i);
    struct buf storage = {.max = SIZE_MAX};
    const struct record_event claim = read_claim(e, slot_extra(st, s)->history, &storage);
    const int64_t claimed_at = claim.at != 0 ? claim.at : (int64_t)s->updated_at;
    struct running_message m = {.id = s->id,
                                .is_held = 3 * (now - claimed_at) >= 2 * (now - due_at)};
    scope_text_set(&m.worker, claim.worker.n > 0 ? claim.worker : holder_identity(st, s).host_name);
    buf_release(&storage);
    return m;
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

void lateness_add_facts(struct engine *e, const struct queue *q, struct incident_facts *f) {
    f->drops = queue_drop_facts(q, f->objectives.finish_ms);
    f->lacks_workers = lacks_workers(e, q, f->now);
    f->late_without_success = q->objective_state.late_retries.without_success;
    const struct oldest_due oldest = oldest_late(e, q);
    const int64_t age_ms = oldest_due_age_ms(&oldest, f->now),
                  until = f->now - f->objectives.finish_ms;
    f->oldest_due_at = age_ms > 0 ? whole_second(f->now - age_ms) : 0;
    if (f->oldest_due_at == 0 || f->oldest_due_at > until)
        return;
    const struct oldest_due newest = newest_late(e, q, until);
    const enum due_stage stage = newest_stage(&newest);
    f->newest_late_at = MAX(f->oldest_due_at, whole_second(newest.at[stage]));
    f->is_newest_late_running =
        stage == DUE_RUNNING ||
        (stage == DUE_RETRYING && find_running(e, q, newest.at[stage], f->now).is_held);
    const uint64_t cause = stage == DUE_RETRYING ? q->objective_state.late_retries.cause : 0;
    if (cause != 0)
        f->newest_late_error = error_id_of(cause, engine_cause_title(e, cause));
}

/* -- the reason -------------------------------------------------------------------------------- */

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
    return retries->cause != 0 || retries->is_postponed ? retries->cause
                                                        : health_retried_cause(e, q);
}

uint64_t lateness_explain(struct engine *e, const struct queue *q, int64_t now,
                          struct incident_view *v) {
    const struct harm *harm = &v->incident->harm;
    if (v->incident->is_active)
        v->drops = queue_drop_facts(q, v->declared.finish_ms);
    if (v->drops.since != 0)
        v->late_reason = drops_late_reason(&v->drops, q->paused_at != 0);
    if (incident_has_only_drops(v->incident))
        return 0;
    const struct oldest_due due = due_times_of(e, q, harm);
    const int64_t age_ms = oldest_due_age_ms(&due, now);
    if (age_ms == 0 ||
        whole_second(now - age_ms) > MAX(harm->last_at, now - v->declared.finish_ms / 2))
        return 0;
    struct health_facts f = {.now = now,
                             .objectives = objective_facts_of(e, q, now),
                             .paused_at = q->paused_at,
                             .ready = q->ready};
    health_add_backlog(e, q, &f);
    const struct running_message running = find_running(e, q, now - age_ms, now);
    enum due_stage stage = running.is_held ? DUE_RUNNING : oldest_due_stage(&due, now);
    if (stage == DUE_RUNNING && running.id != 0 && !running.is_held)
        stage = DUE_READY; /* it is late because it waited for a worker */
    v->age_ms = age_ms;
    v->late_reason = health_late_reason(&f, stage);
    v->is_push = q->effective.is_push;
    if (v->late_reason == LATE_RETRYING || v->late_reason == LATE_FAILING)
        v->cause = retried_cause(e, q, v->incident);
    if (v->late_reason != LATE_PAUSED && v->cause == 0 && began_in_downtime(e, v, now))
        v->late_reason = LATE_DOWNTIME;
    if (v->late_reason == LATE_RUNNING) {
        v->message_id = running.id;
        v->worker = running.worker;
    }
    return stage == DUE_RETRYING ? retried_cause(e, q, v->incident) : v->cause;
}
