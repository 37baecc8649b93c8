#include "engine/admin/incidents.h"

#include "base/mem.h"
#include "engine/admin/health.h"
#include "engine/admin/schedules/faults.h"
#include "engine/health.h"
#include "engine/inspect/incident_letters.h"
#include "engine/inspect/objective_facts.h"

#include <stdlib.h>
#include <sys/param.h>

/* -- the review -------------------------------------------------------------------------------- */

/* A message's due time is rounded up to the second once it has been delivered, and must not look like that of another message then. */
static int64_t whole_second(int64_t at) {
    return due_second_of(at) * INT64_C(1000);
}

static struct oldest_due newest_late(const struct engine *e, const struct queue *q, int64_t until) {
    return queue_newest_due(&e->st, q, until - until % 1000);
}

static enum due_stage newest_stage(const struct oldest_due *due) {
    enum due_stage newest = DUE_READY;
    for (enum due_stage stage = DUE_READY; stage <= DUE_RETRYING; stage++)
        newest = due->at[stage] > due->at[newest] ? stage : newest;
    return newest;
}

static void add_due_times(const struct engine *e, const struct queue *q, struct incident_facts *f) {
    const struct oldest_due oldest = queue_oldest_due(&e->st, q);
    const int64_t age_ms = oldest_due_age_ms(&oldest, f->now),
                  until = f->now - f->objectives.finish_ms;
    f->oldest_due_at = age_ms > 0 ? whole_second(f->now - age_ms) : 0;
    if (f->oldest_due_at == 0 || f->oldest_due_at > until)
        return;
    const struct oldest_due newest = newest_late(e, q, until);
    const enum due_stage stage = newest_stage(&newest);
    f->newest_late_at = MAX(f->oldest_due_at, whole_second(newest.at[stage]));
    f->is_newest_late_running = stage == DUE_RUNNING;
}

struct letter_source {
    const struct engine *engine;
    const struct queue *queue;
};

static uint64_t count_letters(const void *ctx, const struct objective_incident *incident) {
    const struct letter_source *source = ctx;
    return incident_count_letters(source->engine, source->queue, incident);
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

void review_incidents(const struct engine *e, struct queue *q, int64_t now) {
    struct objective_state *state = &q->objective_state;
    const struct letter_source letters = {e, q};
    struct incident_facts f = {.now = now,
                               .objectives = queue_objectives(e, q),
                               .count_letters = count_letters,
                               .ctx = &letters};
    if (f.objectives.finish_ms != 0)
        add_due_times(e, q, &f);
    struct schedule_facts *schedules = list_schedules(e, q, now, &f.schedule_count);
    f.schedules = schedules;
    if (state->is_from_0_8 && f.objectives.has_dead_share && f.objectives.dead_share == 0)
        incidents_adopt_excess(&state->incidents, &state->excess, &f);
    state->is_from_0_8 = false;
    incidents_judge(&state->incidents, &f);
    free(schedules);
}

/* -- views ------------------------------------------------------------------------------------- */

static uint64_t most_retried_cause(const struct engine *e, const struct queue *q) {
    const struct retry_cause *top = NULL;
    for (const struct retry_cause *c = NULL; (c = retry_cause_next(&e->st, q, c));)
        if (c->count > (top != NULL ? top->count : 0))
            top = c;
    return top != NULL ? top->image.key : 0;
}

/* The queue's oldest message if that belongs to the incident, and otherwise the incident's newest. */
static void add_lateness(const struct engine *e, const struct queue *q, int64_t now,
                         struct incident_view *v) {
    const struct harm *harm = &v->incident->harm;
    struct health_facts f = {.now = now,
                             .objectives = objective_facts_of(e, q, now),
                             .paused_at = q->paused_at,
                             .ready = q->ready};
    enum due_stage stage = f.objectives.stage;
    int64_t due_at = now - f.objectives.age_ms;
    if (whole_second(due_at) < harm->first_at) {
        const struct oldest_due newest = newest_late(e, q, harm->last_at);
        stage = newest_stage(&newest);
        due_at = newest.at[stage];
    }
    if (f.objectives.age_ms == 0 || whole_second(due_at) < harm->first_at)
        return;
    health_add_backlog(e, q, &f);
    v->age_ms = now - due_at;
    v->late_reason = health_late_reason(&f, stage);
    v->cause = stage == DUE_RETRYING ? most_retried_cause(e, q) : 0;
}

static bool has_letter_since(const struct engine *e, const struct group *g, int64_t at) {
    const struct letter_place before = {at - 1, UINT64_MAX};
    return g->open > 0 || letters_above(&e->st, &g->dead, before) != 0 ||
           letters_above(&e->st, &g->moved, before) != 0;
}

/* The cause of its last death. If its letters have all got another cause since, the newest of those. */
static uint64_t cause_of_deaths(const struct engine *e, const struct queue *q,
                                const struct objective_incident *incident) {
    const struct harm *harm = &incident->harm;
    const struct group *newest = NULL;
    for (const struct group *g = NULL;
         incident->letters > 0 && (g = group_next_in(&e->st, q, g));) {
        if (error_id_is_mixed(harm->error) || !has_letter_since(e, g, harm->first_at))
            continue;
        if (g->image.key == harm->error.cause)
            return g->image.key;
        if (group_oldest_death(&e->st, g) <= harm->last_at &&
            (newest == NULL || g->image.last_seen > newest->image.last_seen))
            newest = g;
    }
    if (newest != NULL)
        return newest->image.key;
    return engine_cause_title(e, harm->error.cause).n > 0 ? harm->error.cause : 0;
}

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

struct incident_list engine_incidents(const struct engine *e, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    if (q == NULL)
        return (struct incident_list){0};
    return (struct incident_list){q->objective_state.incidents.open,
                                  q->objective_state.incidents.open_count};
}

struct incident_view engine_incident(const struct engine *e, int64_t now, struct span queue,
                                     const struct objective_incident *incident) {
    const struct queue *q = queue_in_use(&e->st, queue);
    const struct incident_state *state = &q->objective_state.incidents;
    struct incident_view v = {.incident = incident,
                              .declared = queue_objectives(e, q),
                              .lacks_successes = state->lacks_successes};
    v.limit = death_limit_of(&v.declared, v.lacks_successes);
    if (incident->kind == INCIDENT_LATE)
        add_lateness(e, q, now, &v);
    else if (incident->kind == INCIDENT_DYING)
        v.cause = cause_of_deaths(e, q, incident);
    else if (incident->kind == INCIDENT_SILENT)
        v.age_ms = state->succeeded_at < incident->opened_at ? MAX(now - state->silent_from, 0) : 0;
    else
        add_schedule(e, q, now, &v);
    v.title = engine_cause_title(e, v.cause);
    return v;
}
