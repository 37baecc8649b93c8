#include "engine/admin/incidents.h"

#include "base/mem.h"
#include "engine/admin/late_retries.h"
#include "engine/admin/lateness.h"
#include "engine/admin/schedules/faults.h"
#include "engine/admin/triage.h"
#include "engine/health.h"
#include "engine/inspect/incident_letters.h"
#include "engine/inspect/objective_facts.h"
#include "engine/store/cause_status.h"

#include <stdlib.h>
#include <sys/param.h>

static void add_schedule(const struct engine *e, const struct queue *q, int64_t now,
                         struct incident_view *v) {
    for (const struct schedule *s = q->schedules; s != NULL; s = s->next) {
        if (schedule_name_hash(s->image.name) == v->incident->schedule) {
            v->schedule = schedule_miss_of(e, q, s, now);
            v->schedule.name = s->image.name;
            v->cause = v->schedule.cause;
        }
    }
}

/* -- the review -------------------------------------------------------------------------------- */

struct review {
    struct engine *engine;
    const struct queue *queue;
    int64_t now;
};

static int64_t newest_due_at(void *ctx, int64_t until) {
    const struct review *r = ctx;
    return lateness_newest_due_at(r->engine, r->queue, until);
}

static uint64_t count_letters(void *ctx, const struct objective_incident *incident) {
    const struct review *r = ctx;
    return incident->kind == INCIDENT_UNATTENDED
               ? incident_unattended_letters(r->engine, r->queue, incident, r->now).count
               : incident_count_letters(r->engine, r->queue, incident);
}

static struct resent_outcomes count_resent(void *ctx, const struct resent_letters *letters) {
    const struct review *r = ctx;
    return incident_count_resent(r->engine, r->queue, letters);
}

static struct late_subject newest_late_subject(void *ctx) {
    const struct review *r = ctx;
    return lateness_newest_subject(r->engine, r->queue, r->now);
}

static struct error_id schedule_error(void *ctx, const struct objective_incident *incident) {
    const struct review *r = ctx;
    struct incident_view v = {.incident = incident};
    add_schedule(r->engine, r->queue, r->now, &v);
    return lateness_error_of(r->engine, v.cause);
}

/* The caller frees the result. */
static struct schedule_facts *list_schedules(const struct engine *e, const struct queue *q,
                                             int64_t now, size_t *ret_count) {
    size_t count = 0;
    for (const struct schedule *s = q->schedules; s != NULL; s = s->next)
        count++;
    struct schedule_facts *list = count > 0 ? mem_alloc(count * sizeof *list) : NULL;
    *ret_count = count;
    for (const struct schedule *s = q->schedules; count > 0; s = s->next)
        list[--count] = schedule_facts_of(e, q, s, now); /* the oldest first */
    return list;
}

void review_incidents(struct engine *e, struct queue *q, int64_t now) {
    struct objective_state *state = &q->objective_state;
    struct review review = {e, q, now};
    struct death_context deaths = {&e->st, q};
    struct incident_facts f = {.now = now,
                               .objectives = queue_objectives(e, q),
                               .newest_due_at = newest_due_at,
                               .count_letters = count_letters,
                               .count_resent = count_resent,
                               .deaths = death_facts_of(&deaths),
                               .newest_late_subject = newest_late_subject,
                               .schedule_error = schedule_error,
                               .ctx = &review};
    late_retries_review(e, q, f.objectives.finish_ms, now);
    if (f.objectives.finish_ms != 0)
        lateness_add_facts(e, q, &f);
    struct schedule_facts *schedules = list_schedules(e, q, now, &f.schedule_count);
    f.schedules = schedules;
    struct overdue_cause *overdue = NULL;
    if (triage_begin_search(e, q, &f.objectives, now))
        overdue = triage_list_overdue(e, q, &f.objectives, now, &f.overdue_count);
    f.overdue_causes = overdue;
    if (state->is_from_0_8 && f.objectives.has_dead_share && f.objectives.dead_share == 0)
        incidents_adopt_excess(&state->incidents, &state->excess, &f);
    state->is_from_0_8 = false;
    incidents_judge(&state->incidents, &f);
    free(overdue);
    free(schedules);
}

/* -- views ------------------------------------------------------------------------------------- */

/* Without letters, it is the cause of the last death. */
static uint64_t cause_of_deaths(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident) {
    const uint64_t largest = incident->letters > 0 ? incident_largest_cause(e, q, incident) : 0;
    const uint64_t last = incident->harm.error.cause;
    return largest != 0 ? largest : engine_cause_title(e, last).n > 0 ? last : 0;
}

/* Without unattended letters, it is the acknowledged cause. */
static void add_unattended(const struct engine *e, const struct queue *q, int64_t now,
                           struct incident_view *v) {
    const uint64_t largest = incident_unattended_letters(e, q, v->incident, now).cause,
                   own = v->incident->harm.error.cause;
    if (v->incident->first_kind == INCIDENT_SCHEDULE)
        add_schedule(e, q, now, v);
    v->cause = largest != 0 ? largest : engine_cause_title(e, own).n > 0 ? own : 0;
    const struct incident_state *state = &q->objective_state.incidents;
    v->lacks_later_success = !v->lacks_successes && state->succeeded_at < state->failed_at &&
                             v->declared.finish_ms != 0 &&
                             now - state->failed_at >= v->declared.finish_ms;
}

struct error_facts engine_error_facts(const struct engine *e, int64_t now, struct span queue,
                                      struct error_id error) {
    struct death_context context = {&e->st, queue_in_use(&e->st, queue)};
    const struct death_facts facts = death_facts_of(&context);
    return error_facts_of(&facts, error, now);
}

struct incident_list engine_incidents(const struct engine *e, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return (struct incident_list){0};
    const struct incident_state *s = &q->objective_state.incidents;
    return (struct incident_list){s->open, s->open_count, s->succeeded_at,
                                  incidents_expect_one(s, &q->effective.objectives)};
}

int64_t engine_oldest_due_at(const struct engine *e, int64_t now, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return now;
    const struct oldest_due oldest = queue_oldest_due(&e->st, q);
    return now - oldest_due_age_ms(&oldest, now);
}

struct incident_view engine_incident(struct engine *e, int64_t now, struct span queue,
                                     const struct objective_incident *incident) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const struct incident_state *state = &q->objective_state.incidents;
    struct incident_view v = {.incident = incident,
                              .queue = queue_name(q),
                              .declared = queue_objectives(e, q),
                              .lacks_successes = state->lacks_successes};
    v.error = engine_error_facts(e, now, queue, incident_error(incident));
    v.limit = death_limit_of(&v.declared, v.lacks_successes);
    if (incident->kind == INCIDENT_LATE)
        lateness_explain(e, q, now, &v);
    else if (incident->kind == INCIDENT_DYING)
        v.cause = cause_of_deaths(e, q, incident);
    else if (incident->kind == INCIDENT_SILENT)
        v.age_ms = state->succeeded_at < incident->opened_at ? MAX(now - state->silent_from, 0) : 0;
    else if (incident->kind == INCIDENT_UNATTENDED)
        add_unattended(e, q, now, &v);
    else
        add_schedule(e, q, now, &v);
    v.title = engine_cause_title(e, v.cause);
    v.seems_parking_lot = v.late_reason == LATE_NO_WORKER && engine_seems_parking_lot(e, queue);
    v.has_auto_delete_on_idle = q->effective.expires_only_if_empty &&
                                q->effective.origins[COMPILED_IDLE_EXPIRY] == POLICY_FROM_QUEUE;
    return v;
}
