#include "alerts/unhealthy.h"

#include "alerts/causes.h"
#include "base/hash.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/group_list.h"
#include "engine/schedules.h"

#include <sys/param.h>

/* In place of the key and the error of a cause. */
enum {
    PART_STALL = 1,
    PART_UNEXPLAINED,
    PART_REFUSAL,
    PART_EXCESS,
    PART_OUTAGE,
    PART_SCHEDULE,
    PART_LATENESS, /* a stall that follows from failures which have paged */
    PART_DROPS,
    PART_OPEN_PAGE, /* its problem has ended, but the recovery waits for the queue's pages */
};

struct news_search {
    struct watch *watch;
    size_t alert;
    struct incident_context all;
    int64_t now;
    struct incident parts[PARTS_PER_ALERT_MAX + INCIDENT_ACTIVE_MAX];
    size_t count;
    bool has_failing; /* one of them has lasted */
};

static bool is_same_error(const struct incident *a, const struct incident *b) {
    return (a->cause == b->cause && a->cause != PART_SCHEDULE) ||
           a->errors.hashes[0] == b->errors.hashes[0];
}

static bool has_part(const struct watch *w, size_t i, uint64_t cause, uint64_t error) {
    const struct incident part = {.cause = cause, .errors.hashes = {error}};
    for (size_t k = 0; k < w->state.count; k++)
        if (incident_belongs_to(&w->state.incidents[k], w, i) &&
            is_same_error(&w->state.incidents[k], &part))
            return true;
    return false;
}

static bool has_reported(const struct watch *w, size_t i,
                         const struct objective_incident *incident) {
    for (size_t k = 0; k < w->state.count; k++)
        if (w->state.incidents[k].objective_id == incident->id &&
            incident_belongs_to(&w->state.incidents[k], w, i))
            return true;
    return false;
}

static void add_if_new(struct news_search *s, uint64_t cause, uint64_t error, bool has_lasted) {
    if (has_part(s->watch, s->alert, cause, error))
        return;
    const struct incident part = {.cause = cause, .errors.hashes = {error}};
    s->has_failing |= has_lasted;
    for (size_t k = 0; k < s->count; k++)
        if (is_same_error(&s->parts[k], &part))
            return;
    if (s->count < PARTS_PER_ALERT_MAX)
        s->parts[s->count++] = part;
}

static void add_if_involved(void *ctx, const struct group_view *g) {
    const struct news_search *s = ctx;
    /* The key alone finds a reported cause, without the cost of hashing its title. */
    if (group_is_involved(g) && !has_part(s->watch, s->alert, g->key, g->key))
        add_if_new(ctx, g->key, title_error_hash(g->title), g->retrying.is_failing);
}

static bool has_excess(const struct health *h) {
    return h->objectives.excess.failing_since != 0;
}

/* True if a rule about failures applies that is no objective. */
static bool has_outage(const struct health *h) {
    return h->has_suspect ||
           (h->failure_rule != HEALTH_RULE_NONE && h->failure_rule != HEALTH_RULE_DEAD_SHARE &&
            h->failure_rule != HEALTH_RULE_LATE);
}

/* Adds `part` to the incident of `other`, with the time of its last trigger. */
static void add_beside(struct watch *w, struct incident other, const struct incident *part) {
    other.cause = part->cause;
    other.errors = part->errors;
    other.objective_id = part->objective_id;
    other.is_recurrence = part->is_recurrence;
    (void)alert_state_add(&w->state, other);
}

/* Adds a part to the newest incident, if there is one, without a trigger. */
static void join_newest(struct watch *w, size_t i, uint64_t cause, uint64_t error) {
    const struct incident_parts parts = incident_parts_of(w, i);
    if (parts.count > 0 && !has_part(w, i, cause, error))
        add_beside(w, *parts.newest, &(struct incident){.cause = cause, .errors.hashes = {error}});
}

/* When the excess began, or else the latest dying incident that the alert has reported. */
static int64_t deaths_reported_at(const struct watch *w, size_t i, const struct health *h,
                                  const struct engine *e) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    int64_t at = h->objectives.excess.failing_since;
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->kind == INCIDENT_DYING && has_reported(w, i, x))
            at = MAX(at, x->opened_at);
    return at;
}

/* Failures that have paged also make messages late or dead, which is no news. An excess can stay for days, though, so a later outage
 * or stall is. */
static void join_consequences(struct watch *w, size_t i, const struct health *h,
                              const struct engine *e, int64_t now) {
    const bool has_old_excess =
        has_excess(h) && now - deaths_reported_at(w, i, h, e) >= HEALTH_SILENCE_MS;
    if (h->stall_rule == HEALTH_RULE_LATE && (h->late_reason == LATE_RETRYING || has_outage(h)))
        join_newest(w, i, PART_LATENESS, PART_LATENESS);
    if (has_excess(h))
        join_newest(w, i, PART_EXCESS, PART_EXCESS);
    if (has_excess(h) && !has_old_excess)
        join_newest(w, i, PART_OUTAGE, PART_OUTAGE);
}

/* Absent workers need a person even if failures had made the messages late before. */
static bool is_stall_news(const struct watch *w, size_t i, const struct health *h) {
    if (h->is_unattended && (h->state == HEALTH_STALLED || has_excess(h)))
        return true;
    if (has_part(w, i, PART_LATENESS, PART_LATENESS))
        return false;
    return h->state == HEALTH_STALLED ||
           (h->rule == HEALTH_RULE_DEAD_SHARE && h->stall_rule != HEALTH_RULE_NONE);
}

/* In place of the error of its part. */
static uint64_t schedule_hash(const struct watch *w, const struct schedule_fault *fault) {
    return hash64(fault->name, hash64(watch_name(w), 0)) | 1;
}

/* Each broken schedule is news, unless its run is one of the failures that have paged. */
static void add_schedule(void *ctx, const struct schedule_fault *fault) {
    struct news_search *s = ctx;
    struct watch *w = s->watch;
    const size_t i = s->alert;
    if (fault->is_late_message) /* the stall reports it */
        return;
    if (incident_parts_of(w, i).count + s->count >= PARTS_PER_ALERT_MAX - INCIDENTS_PER_ALERT_MAX)
        return; /* leaves room for other errors */
    struct group_view g;
    if (fault->cause != 0 && engine_group(s->all.engine, s->now, fault->cause, &g) == OK) {
        if (group_is_involved(&g) && has_part(w, i, g.key, title_error_hash(g.title)))
            join_newest(w, i, PART_SCHEDULE, schedule_hash(w, fault));
        add_if_new(s, g.key, title_error_hash(g.title), false);
    }
    add_if_new(s, PART_SCHEDULE, schedule_hash(w, fault), true);
}

/* -- missed objectives ------------------------------------------------------------------------- */

/* The part that reports the harm of an incident. */
static struct incident part_for(const struct news_search *s, const struct incident_view *v) {
    struct incident part = {
        .cause = PART_STALL, .errors.hashes = {PART_STALL}, .objective_id = v->incident->id};
    if (v->incident->kind == INCIDENT_DYING) {
        part.cause = v->cause != 0 ? v->cause : PART_UNEXPLAINED;
        part.errors.hashes[0] = v->incident->harm.error.title_hash;
    } else if (v->incident->kind == INCIDENT_SCHEDULE) {
        part.cause = PART_SCHEDULE;
        part.errors.hashes[0] = schedule_hash(s->watch, &v->schedule);
    }
    return part;
}

static bool reports_same(const struct incident *part, const struct incident *wanted) {
    return part->objective_id == 0 &&
           (is_same_error(part, wanted) ||
            (part->cause == PART_LATENESS && wanted->cause == PART_STALL));
}

/* Gives the incident a part, stored or new, that reports its harm and stands for no earlier incident. False if there is none. */
static bool take_part(struct news_search *s, const struct incident *wanted) {
    struct alert_state *state = &s->watch->state;
    for (struct incident *part = state->incidents; part < state->incidents + state->count; part++) {
        if (incident_belongs_to(part, s->watch, s->alert) && reports_same(part, wanted)) {
            part->objective_id = wanted->objective_id;
            return state->is_changed = true;
        }
    }
    for (struct incident *part = s->parts; part < s->parts + s->count; part++) {
        if (reports_same(part, wanted)) {
            part->objective_id = wanted->objective_id;
            return s->has_failing = true;
        }
    }
    return false;
}

/* An incident about several errors, such as one from an excess of release 0.8, has no part of its own. Once it is over, it takes the
 * parts about errors of its time, so that they do not stand for a later incident. */
static void take_earlier_parts(struct news_search *s, const struct objective_incident *incident) {
    struct alert_told *told = &s->watch->told[s->alert];
    if (incident->id <= told->mixed_id || incident->kind != INCIDENT_DYING ||
        !error_id_is_mixed(incident->harm.error) || incident->is_active ||
        s->now - incident->harm.harmed_at < INCIDENT_QUIET_MS)
        return;
    told->mixed_id = incident->id;
    struct alert_state *state = &s->watch->state;
    for (struct incident *part = state->incidents; part < state->incidents + state->count; part++) {
        const bool is_about_error = part->cause == PART_UNEXPLAINED || part->cause > PART_OPEN_PAGE;
        if (is_about_error && part->objective_id == 0 && part->until <= incident->harm.last_at &&
            incident_belongs_to(part, s->watch, s->alert)) {
            part->objective_id = incident->id;
            state->is_changed = true;
        }
    }
}

/* An outage that has paged also kills or delays messages, and so does a run that has broken its schedule. */
static bool is_consequence(const struct news_search *s, const struct health *h,
                           const struct incident_view *v) {
    if (v->incident->kind == INCIDENT_SCHEDULE)
        return v->schedule.is_late_message;
    if (v->incident->kind == INCIDENT_DYING && v->cause != 0 &&
        v->cause == h->schedules.newest.cause)
        return s->now - h->schedules.newest.since < HEALTH_WINDOW_MS;
    return v->incident->kind != INCIDENT_SILENT && has_outage(h) &&
           has_part(s->watch, s->alert, PART_OUTAGE, PART_OUTAGE) &&
           (v->incident->kind == INCIDENT_LATE || v->cause == 0 ||
            has_part(s->watch, s->alert, v->cause, v->incident->harm.error.title_hash));
}

/* Each active incident is news, unless its harm has been reported. That an earlier incident had the same error is not enough. */
static void add_missed_objectives(struct news_search *s, const struct health *h) {
    const struct span queue = watch_name(s->watch);
    const struct incident_list list = engine_incidents(s->all.engine, queue);
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++) {
        take_earlier_parts(s, x);
        const struct incident_parts parts = incident_parts_of(s->watch, s->alert);
        const bool is_full =
            x->kind == INCIDENT_SCHEDULE && parts.count + s->count >= PARTS_PER_ALERT_MAX;
        if (!x->is_active || x->kind == INCIDENT_UNATTENDED || is_full ||
            has_reported(s->watch, s->alert, x))
            continue;
        const struct incident_view v = engine_incident(s->all.engine, s->now, queue, x);
        struct incident part = part_for(s, &v);
        if (take_part(s, &part))
            continue;
        part.is_recurrence = true;
        if (!is_consequence(s, h, &v)) {
            s->parts[s->count++] = part;
            s->has_failing = true;
        } else if (parts.count > 0) {
            add_beside(s->watch, *parts.newest, &part);
        }
    }
}

/* -- the news ---------------------------------------------------------------------------------- */

static void add_inferred(struct news_search *s, const struct health *health) {
    const struct span queue = watch_name(s->watch);
    const struct group_query query = {.queue = queue,
                                      .order = GROUPS_BY_FAILING,
                                      .with_empty = true, /* a redrive may have taken its letters */
                                      .with_retrying = true,
                                      .limit = SIZE_MAX};
    uint64_t ignored;
    if (health->rule == HEALTH_RULE_REFUSED)
        add_if_new(s, PART_REFUSAL, PART_REFUSAL, true);
    if (is_stall_news(s->watch, s->alert, health))
        add_if_new(s, PART_STALL, PART_STALL, true);
    if (health->objectives.drops.late_since != 0) /* also after a stall, because work is now lost */
        add_if_new(s, PART_DROPS, PART_DROPS, true);
    if (health->failure_rule != HEALTH_RULE_NONE)
        engine_groups_visit(
            s->all.engine, s->now, &query,
            (struct group_visitor){.visit = add_if_involved, .ctx = s, .is_brief = true}, &ignored);
    if (has_excess(health) && has_outage(health))
        add_if_new(s, PART_OUTAGE, PART_OUTAGE, true);
    engine_schedule_faults(s->all.engine, s->now, queue, add_schedule, s);
}

/* Its message becomes late within a second, and that stall is the news. */
static bool is_about_late_run(const struct health *h) {
    return h->rule == HEALTH_RULE_SCHEDULE && h->schedules.newest.is_late_message;
}

/* The next problem is news, and its end brings the recovery. */
static void remove_awaited_recovery(struct watch *w, size_t i) {
    const struct incident *part = incident_parts_of(w, i).newest;
    if (part != NULL && part->cause == PART_OPEN_PAGE)
        alert_state_remove(&w->state, (size_t)(part - w->state.incidents));
}

/* One trigger covers all errors that have appeared by then, because an outage often has several. */
void unhealthy_open_incidents(struct watch *w, size_t i, const struct health *health,
                              struct incident_context all, int64_t now) {
    struct news_search s = {.watch = w, .alert = i, .all = all, .now = now};
    remove_awaited_recovery(w, i);
    join_consequences(w, i, health, all.engine, now);
    const size_t known = incident_parts_of(w, i).count;
    if (known < PARTS_PER_ALERT_MAX)
        add_inferred(&s, health);
    s.count = MIN(s.count, PARTS_PER_ALERT_MAX - MIN(known, PARTS_PER_ALERT_MAX));
    add_missed_objectives(&s, health);
    if (known + s.count == 0 && !is_about_late_run(health))
        add_if_new(&s, PART_UNEXPLAINED, 0, true);
    if (s.count == 0 || (known > 0 && !s.has_failing))
        return;
    const struct incident first = *incident_add_part(w, i, s.parts[0], all, now);
    for (size_t k = 1; k < s.count; k++)
        add_beside(w, first, &s.parts[k]);
}

/* -- the end ----------------------------------------------------------------------------------- */

struct schedule_search {
    const struct watch *watch;
    const struct incident *part;
    bool is_found;
};

static void match_schedule(void *ctx, const struct schedule_fault *fault) {
    struct schedule_search *s = ctx;
    s->is_found |= s->part->cause == fault->cause ||
                   s->part->errors.hashes[0] == schedule_hash(s->watch, fault);
}

static bool is_about_broken_schedule(const struct watch *w, const struct incident *part,
                                     const struct engine *e, int64_t now) {
    struct schedule_search search = {.watch = w, .part = part};
    engine_schedule_faults(e, now, watch_name(w), match_schedule, &search);
    return search.is_found;
}

static bool is_about_active_incident(const struct watch *w, const struct incident *part,
                                     const struct engine *e) {
    const struct incident_list list = engine_incidents(e, watch_name(w));
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->id == part->objective_id)
            return x->is_active && x->kind != INCIDENT_UNATTENDED;
    return false;
}

/* A pause repairs nothing. Beside an excess or a broken schedule, the other conditions end by themselves, so that they can page
 * again. */
bool unhealthy_persists(const struct watch *w, const struct incident *part, struct engine *e,
                        int64_t now) {
    const struct health h = engine_health(e, now, watch_name(w));
    const bool is_bad =
        (h.state != HEALTH_HEALTHY && h.rule != HEALTH_RULE_UNATTENDED) || h.awaits_success;
    const bool is_missed = is_about_active_incident(w, part, e);
    if (is_missed || part->is_recurrence)
        return is_missed && is_bad;
    if (h.rule == HEALTH_RULE_SCHEDULE && h.failure_rule == HEALTH_RULE_NONE)
        return is_about_broken_schedule(w, part, e, now);
    if (has_excess(&h) && (part->cause == PART_STALL || part->cause == PART_LATENESS))
        return h.stall_rule != HEALTH_RULE_NONE;
    if (has_excess(&h) && part->cause == PART_DROPS)
        return h.objectives.drops.since != 0;
    if (has_excess(&h) && part->cause == PART_REFUSAL)
        return h.rule == HEALTH_RULE_REFUSED;
    /* Harm that goes on may be an outage only now and then. */
    if (has_excess(&h) && part->cause == PART_OUTAGE)
        return has_outage(&h) || h.awaits_success ||
               now - h.objectives.excess.died_at < HEALTH_SILENCE_MS;
    return is_bad || engine_incidents(e, watch_name(w)).expects_incident;
}

/* PagerDuty announces no recovery, and its incident must end with its problem. */
bool unhealthy_awaits_pages(struct watch *w, size_t i, struct incident *part, bool has_cleared,
                            const struct engine *e) {
    if (!has_cleared && part->cause != PART_OPEN_PAGE)
        return false;
    if (w->alerts->items[i].format == ALERT_PAGERDUTY || part->until == 0 ||
        incident_parts_of(w, i).count > 1 || engine_incidents(e, watch_name(w)).count == 0)
        return false;
    w->state.is_changed |= part->cause != PART_OPEN_PAGE;
    part->cause = PART_OPEN_PAGE;
    part->errors = (struct error_set){.hashes = {PART_OPEN_PAGE}};
    part->objective_id = 0;
    part->is_recurrence = false;
    return true;
}
