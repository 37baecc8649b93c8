#include "alerts/unhealthy.h"

#include "alerts/causes.h"
#include "base/hash.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/group_list.h"
#include "engine/schedules.h"

#include <sys/param.h>

/* In place of the key and the error of a cause. Stored by number. */
enum {
    PART_STALL = 1,
    PART_UNEXPLAINED = 2,
    PART_REFUSAL = 3,
    PART_OUTAGE = 5, /* of a known cause */
    PART_SCHEDULE = 6,
    PART_LATENESS = 7, /* a page without an error, beside which absent workers are news */
    PART_DROPS = 8,
};

struct news_search {
    struct watch *watch;
    size_t alert;
    struct engine *engine;
    const struct health *health;
    int64_t now;
    size_t stored;                /* parts of the alert */
    const struct incident *ended; /* the one that only awaits the recovery, or NULL */
    bool has_reported_outage;     /* the alert has been sent during the current one */
    struct incident parts[PARTS_PER_ALERT_MAX + INCIDENTS_PER_ALERT_MAX];
    size_t count;
    bool has_lasted; /* one of them */
    bool has_cause;  /* for the verdict, even if that is no news */
};

static struct incident part_of(uint64_t cause, uint64_t error) {
    return (struct incident){.cause = cause, .errors.hashes = {error}};
}

/* A stored or new part with the same subject, or NULL. For a page, it must stand for no earlier one. */
static struct incident *find_part(struct news_search *s, struct incident wanted) {
    const struct alert_state *state = &s->watch->state;
    for (size_t k = 0; k < state->count + s->count; k++) {
        struct incident *part =
            k < state->count ? &state->incidents[k] : &s->parts[k - state->count];
        if ((k < state->count && !incident_belongs_to(part, s->watch, s->alert)) ||
            part->has_ended || (wanted.objective_id != 0 && part->objective_id != 0))
            continue;
        if ((part->cause == wanted.cause && part->cause != PART_SCHEDULE) ||
            part->errors.hashes[0] == wanted.errors.hashes[0])
            return part;
    }
    return NULL;
}

static void add_if_new(struct news_search *s, struct incident part, bool has_lasted) {
    struct incident *same = find_part(s, part);
    s->has_lasted |= has_lasted && (same == NULL || same->id == 0);
    if (same != NULL)
        same->is_one_message &= part.is_one_message;
    else if (s->stored + s->count < PARTS_PER_ALERT_MAX)
        s->parts[s->count++] = part;
}

/* -- the verdict ------------------------------------------------------------------------------- */

static void add_cause(struct news_search *s, const struct group_view *g, bool has_lasted) {
    struct incident part = part_of(g->key, title_error_hash(g->title));
    part.is_one_message = s->health->rule == HEALTH_RULE_LOOP && s->health->state != HEALTH_FAILING;
    s->has_cause = true;
    if (part.is_one_message && s->ended != NULL && s->ended->cause == g->key)
        return;
    if (!cause_is_known(s->watch, s->engine, g->key, s->now))
        add_if_new(s, part, has_lasted);
    else if (s->health->outage_since != 0 && !s->has_reported_outage)
        add_if_new(s, part_of(PART_OUTAGE, PART_OUTAGE), true);
}

static void add_if_involved(void *ctx, const struct group_view *g) {
    if (group_is_involved(g))
        add_cause(ctx, g, g->retrying.is_failing);
}

static struct incident schedule_part(const struct watch *w, const struct schedule_fault *fault) {
    return part_of(PART_SCHEDULE, hash64(fault->name, hash64(watch_name(w), 0)) | 1);
}

/* A late run is left to its page, and a failed one may be among the failures that have been reported. */
static void add_schedule(void *ctx, const struct schedule_fault *fault) {
    struct news_search *s = ctx;
    if (fault->is_late_message || engine_acknowledged_until(s->engine, fault->cause) > s->now)
        return;
    if (s->stored + s->count >= PARTS_PER_ALERT_MAX - INCIDENTS_PER_ALERT_MAX)
        return; /* leaves room for other errors */
    struct group_view g = {0};
    if (fault->cause != 0 && engine_group(s->engine, s->now, fault->cause, &g) == OK)
        add_cause(s, &g, false);
    add_if_new(s, schedule_part(s->watch, fault), !g.retrying.is_involved);
}

/* Late messages are left to their page, but absent workers need a person whatever else fails. */
static bool has_own_stall(const struct health *h) {
    return h->is_unattended ||
           (h->stall_rule != HEALTH_RULE_NONE && h->stall_rule != HEALTH_RULE_LATE &&
            (h->state == HEALTH_STALLED || h->rule == HEALTH_RULE_DEAD_SHARE));
}

static void add_verdict(struct news_search *s) {
    const struct health *h = s->health;
    const struct group_query query = {.queue = watch_name(s->watch),
                                      .order = GROUPS_BY_FAILING,
                                      .with_empty = true, /* a redrive may have taken its letters */
                                      .with_retrying = true,
                                      .limit = SIZE_MAX};
    uint64_t ignored;
    if (h->rule == HEALTH_RULE_REFUSED)
        add_if_new(s, part_of(PART_REFUSAL, PART_REFUSAL), true);
    if (has_own_stall(h))
        add_if_new(s, part_of(PART_STALL, PART_STALL), true);
    if (h->objectives.drops.late_since != 0) /* also after a stall, because work is now lost */
        add_if_new(s, part_of(PART_DROPS, PART_DROPS), true);
    if (h->failure_rule != HEALTH_RULE_NONE && h->failure_rule != HEALTH_RULE_LATE)
        engine_groups_visit(
            s->engine, s->now, &query,
            (struct group_visitor){.visit = add_if_involved, .ctx = s, .is_brief = true}, &ignored);
    engine_schedule_faults(s->engine, s->now, query.queue, add_schedule, s);
    const bool is_inferred = h->rule == h->failure_rule && h->rule != HEALTH_RULE_LATE &&
                             h->rule != HEALTH_RULE_DEAD_SHARE;
    if (h->rule == HEALTH_RULE_GONE || (is_inferred && !s->has_cause && s->stored + s->count == 0))
        add_if_new(s, part_of(PART_UNEXPLAINED, 0), true);
}

/* -- pages ------------------------------------------------------------------------------------- */

/* Adds `part` to the incident of `other`, with the time of its last trigger. */
static void add_beside(struct watch *w, struct incident other, const struct incident *part) {
    other.cause = part->cause;
    other.errors = part->errors;
    other.objective_id = part->objective_id;
    other.is_recurrence = part->is_recurrence;
    other.is_one_message = part->is_one_message;
    (void)alert_state_add(&w->state, other);
}

static bool has_reported(const struct news_search *s, uint64_t page) {
    const struct alert_state *state = &s->watch->state;
    for (const struct incident *x = state->incidents; x < state->incidents + state->count; x++)
        if (x->objective_id == page && incident_belongs_to(x, s->watch, s->alert))
            return true;
    return false;
}

/* An incident about several errors, such as one from an excess of release 0.8, may be what the part has reported. */
static bool may_be_of_earlier_page(const struct news_search *s, const struct incident *part,
                                   const struct objective_incident *page) {
    const struct incident_list list = engine_incidents(s->engine, watch_name(s->watch));
    for (const struct objective_incident *x = list.items; part->id != 0 && x < page; x++)
        if (x->kind == INCIDENT_DYING && error_id_is_mixed(x->harm.error) &&
            part->until <= x->harm.last_at &&
            page->opened_at - x->harm.harmed_at >= INCIDENT_QUIET_MS)
            return true;
    return false;
}

/* A page is news, unless it is the first about harm that has been reported. An acknowledged cause pages only for new harm. */
static void add_page(struct news_search *s, const struct objective_incident *x) {
    const struct incident_view v = engine_incident(s->engine, s->now, watch_name(s->watch), x);
    struct incident part = v.cause != 0                ? part_of(v.cause, title_error_hash(v.title))
                           : x->kind == INCIDENT_DYING ? part_of(PART_UNEXPLAINED, 0)
                           : x->kind == INCIDENT_SCHEDULE ? schedule_part(s->watch, &v.schedule)
                                                          : part_of(PART_STALL, PART_STALL);
    part.objective_id = x->id;
    part.is_recurrence = s->stored > 0;
    struct incident *same = v.error.is_acknowledged ? NULL : find_part(s, part);
    if (part.cause == PART_STALL && v.late_reason != LATE_NO_WORKER && v.drops.since == 0)
        part.cause = part.errors.hashes[0] = PART_LATENESS;
    if (same != NULL && !may_be_of_earlier_page(s, same, x)) {
        same->objective_id = x->id;
        s->has_lasted |= same->id == 0;
        s->watch->state.is_changed = true;
    } else if (s->has_reported_outage && s->ended == NULL) {
        add_beside(s->watch, *incident_parts_of(s->watch, s->alert).newest, &part);
    } else if (s->stored + s->count < sizeof s->parts / sizeof *s->parts) {
        s->parts[s->count++] = part;
        s->has_lasted = true;
    }
}

/* True for a page's first incident, and for the first of each further error. */
static bool leads_subject(struct incident_list list, const struct objective_incident *x) {
    for (const struct objective_incident *earlier = list.items; earlier < x; earlier++)
        if (earlier->page == x->page && error_id_equal(incident_error(earlier), incident_error(x)))
            return false;
    return x->id == x->page || error_id_is_known(incident_error(x));
}

/* The chat gets the pages of an external queue anyway. */
static void add_pages(struct news_search *s) {
    const struct watch *w = s->watch;
    if (watch_inherits(w, ALERT_OBJECTIVE) &&
        alert_list_find(w->alerts, ALERT_OBJECTIVE, w->alerts->receivers[s->alert]) >= 0)
        return;
    const struct incident_list list = engine_incidents(s->engine, watch_name(w));
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->is_active && x->kind != INCIDENT_UNATTENDED && leads_subject(list, x) &&
            !has_reported(s, x->id))
            add_page(s, x);
}

/* One trigger covers all errors that have appeared by then, because an outage often has several. */
void unhealthy_open_incidents(struct watch *w, size_t i, const struct health *health,
                              struct incident_context all, int64_t now) {
    const struct incident_parts stored = incident_parts_of(w, i);
    struct news_search s = {
        .watch = w, .alert = i, .engine = all.engine, .health = health, .now = now};
    s.ended = stored.count > 0 && stored.newest->has_ended ? stored.newest : NULL;
    s.stored = s.ended != NULL ? 0 : stored.count;
    s.has_reported_outage = stored.count > 0 && health->outage_since != 0 &&
                            stored.newest->until >= health->outage_since;
    add_verdict(&s);
    add_pages(&s);
    if (s.count == 0 || (s.stored > 0 && !s.has_lasted))
        return;
    if (s.ended != NULL) /* the end of the new problem brings the recovery */
        alert_state_remove(&w->state, (size_t)(s.ended - w->state.incidents));
    const struct incident first = *incident_add_part(w, i, s.parts[0], all, now);
    for (size_t k = 1; k < s.count; k++)
        add_beside(w, first, &s.parts[k]);
}

/* -- the end ----------------------------------------------------------------------------------- */

/* A late incident remains the same problem while it is open. */
static bool has_current_incident(const struct incident *part, struct incident_list list) {
    for (const struct objective_incident *x = list.items; x < list.items + list.count; x++)
        if (x->id == part->objective_id)
            return x->kind == INCIDENT_LATE || (x->is_active && x->kind != INCIDENT_UNATTENDED);
    return false;
}

static bool has_problem(const struct health *h) {
    return (h->state != HEALTH_HEALTHY && h->rule != HEALTH_RULE_UNATTENDED) || h->awaits_success;
}

static bool has_own_condition(const struct watch *w, const struct incident *part,
                              const struct health *h, struct engine *e, int64_t now) {
    if (part->cause == PART_STALL)
        return h->stall_rule != HEALTH_RULE_NONE &&
               (h->stall_rule != HEALTH_RULE_LATE || h->late_reason != LATE_RETRYING);
    if (part->cause == PART_DROPS)
        return h->objectives.drops.since != 0;
    if (part->cause == PART_REFUSAL)
        return h->rule == HEALTH_RULE_REFUSED;
    return has_problem(h) &&
           (part->objective_id != 0 || part->cause == PART_UNEXPLAINED || h->awaits_success ||
            error_continues(e, now, watch_name(w), part->errors.hashes[0],
                            now - HEALTH_SILENCE_MS));
}

/* PagerDuty announces no recovery, and its incident must end with its problem. */
static bool may_outlast_problem(const struct watch *w, size_t i) {
    return w->alerts->items[i].format != ALERT_PAGERDUTY;
}

/* A pause repairs nothing. Beside a page, a known cause or a broken schedule, which can last for days, the other conditions end by
 * themselves, so that they can be reported again. */
bool unhealthy_persists(const struct watch *w, size_t i, const struct incident *part,
                        struct engine *e, int64_t now) {
    const struct health h = engine_health(e, now, watch_name(w));
    const struct incident_list pages = engine_incidents(e, watch_name(w));
    const bool is_missed = has_current_incident(part, pages);
    if (is_missed || part->is_recurrence)
        return is_missed && (has_problem(&h) || may_outlast_problem(w, i));
    if (part->cause == PART_SCHEDULE)
        return h.schedules.count > 0 || (pages.count > 0 && may_outlast_problem(w, i));
    if (h.rule == HEALTH_RULE_SCHEDULE && h.failure_rule == HEALTH_RULE_NONE)
        return part->cause == h.cause;
    if (part->cause == PART_OUTAGE)
        return h.outage_since != 0 || h.awaits_success;
    if (pages.count > 0 || cause_is_known(w, e, h.cause, now))
        return has_own_condition(w, part, &h, e, now);
    return has_problem(&h) || pages.expects_incident;
}

/* The message that kept failing may only await its next retry, or have died. */
static bool has_failed_messages(const struct incident *part, struct engine *e, int64_t now) {
    struct group_view g;
    return part->is_one_message && engine_group(e, now, part->cause, &g) == OK &&
           g.state != GROUP_RESOLVED && !g.rules->is_muted;
}

bool unhealthy_awaits_recovery(struct watch *w, size_t i, struct incident *part, bool has_cleared,
                               struct engine *e, int64_t now) {
    if ((!has_cleared && !part->has_ended) || !may_outlast_problem(w, i) || part->until == 0 ||
        incident_parts_of(w, i).count > 1)
        return false;
    const struct health h = engine_health(e, now, watch_name(w));
    if (!has_problem(&h) && engine_incidents(e, watch_name(w)).count == 0 &&
        !has_failed_messages(part, e, now))
        return false;
    w->state.is_changed |= !part->has_ended;
    return part->has_ended = true;
}
