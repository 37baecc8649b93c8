#include "health/incident_triage.h"

#include "health/incident_list.h"

#include <stdlib.h>
#include <sys/param.h>

enum { UNDECLARED_QUIET_MS = 24 * 3600 * 1000 }; /* the built-in `triage_seconds` */

struct error_facts error_facts_of(const struct death_facts *d, struct error_id error, int64_t now) {
    return error_id_is_known(error) ? d->error_facts(d->ctx, error, now) : (struct error_facts){0};
}

static bool tolerates_no_death(const struct incident_state *s, const struct objectives *o) {
    const struct death_limit limit = death_limit_of(o, s->lacks_successes);
    return limit.is_set && limit.allowed == 0;
}

bool triage_mutes_deaths(const struct incident_state *s, const struct objectives *o,
                         bool is_muted) {
    return is_muted && tolerates_no_death(s, o);
}

/* -- further harm ------------------------------------------------------------------------------ */

/* A cause without an error also collects every later outage. */
bool triage_extends_page(const struct incident_state *s, const struct objectives *o,
                         bool is_placeholder) {
    return !is_placeholder && !tolerates_no_death(s, o);
}

static bool takes_harm(const struct incident_state *s, const struct objectives *o,
                       const struct objective_incident *incident, bool is_placeholder,
                       int64_t now) {
    const int64_t extended_ms =
        o->triage_ms != 0 ? MAX(o->triage_ms, INCIDENT_QUIET_MS) : UNDECLARED_QUIET_MS;
    const int64_t quiet_ms =
        triage_extends_page(s, o, is_placeholder) ? extended_ms : INCIDENT_QUIET_MS;
    return incident->kind == INCIDENT_LATE || !incident_list_is_quiet(s, incident, quiet_ms, now);
}

struct objective_incident *triage_find_page(const struct incident_state *s,
                                            const struct objectives *o, struct error_id error,
                                            bool is_placeholder, int64_t now) {
    for (uint32_t i = s->open_count; error_id_is_known(error) && i-- > 0;)
        if (error_id_equal(incident_error(&s->open[i]), error) &&
            takes_harm(s, o, &s->open[i], is_placeholder, now))
            return &s->open[i];
    return NULL;
}

void triage_join_page(struct incident_state *s, const struct death_facts *d, int64_t now) {
    struct incident_state earlier = *s;
    struct objective_incident *incident = &s->open[--earlier.open_count];
    const struct error_id error = incident_error(incident);
    const struct objective_incident *taker = triage_find_page(
        &earlier, d->objectives, error, error_facts_of(d, error, now).is_placeholder, now);
    if (taker != NULL)
        incident->page = taker->page;
}

/* -- the end of an incident -------------------------------------------------------------------- */

/* Another incident with the same page and error, or NULL. */
static struct objective_incident *find_sibling(const struct incident_state *s,
                                               const struct objective_incident *incident) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x != incident && x->page == incident->page &&
            error_id_equal(incident_error(x), incident_error(incident)))
            return x;
    return NULL;
}

void triage_end_incident(struct incident_state *s, const struct death_facts *d, uint32_t index,
                         int64_t now) {
    struct objective_incident *incident = &s->open[index], *sibling = find_sibling(s, incident);
    const struct error_id error = incident_error(incident);
    if (sibling != NULL)
        sibling->outage_at = MAX(sibling->outage_at, incident->outage_at);
    if (sibling != NULL && sibling->kind == INCIDENT_UNATTENDED)
        sibling->harm.harmed_at = MAX(sibling->harm.harmed_at, incident->harm.harmed_at);
    const struct error_facts facts = error_facts_of(d, error, now);
    if (sibling != NULL || !(facts.awaits_fix || facts.has_unattended_letters)) { /* I9 */
        incident_list_end(s, index);
        return;
    }
    incident->first_kind = incident->kind;
    incident->kind = INCIDENT_UNATTENDED;
    incident->harm.error = error;
    incident->history = (struct death_history){.peak = death_history_peak(&incident->history)};
    incident->has_removal = false;
    incident->unproven = 0;
    s->must_count_letters = true;
}

/* -- unattended letters ------------------------------------------------------------------------ */

/* An acknowledgement is about the causes that the page had, and not about a later one with the same title. */
static bool reports_error(const struct objective_incident *incident, const struct death_facts *d,
                          struct error_id error, int64_t died_at, int64_t now) {
    return error_id_equal(incident_error(incident), error) &&
           (died_at <= incident->opened_at || !error_facts_of(d, error, now).is_acknowledged);
}

/* These incidents keep the letters of their time, whatever error those have. */
static bool reports_time(const struct incident_state *s, const struct objectives *o,
                         const struct objective_incident *incident, int64_t died_at) {
    const struct harm *harm = &incident->harm;
    if (incident->kind == INCIDENT_UNATTENDED)
        return error_id_is_mixed(harm->error) && died_at <= harm->last_at;
    return incident->kind == INCIDENT_DYING && tolerates_no_death(s, o) &&
           harm->first_at <= died_at && died_at <= harm->last_at;
}

const struct objective_incident *incidents_find_report(const struct incident_state *s,
                                                       const struct death_facts *d,
                                                       struct error_id error, int64_t died_at,
                                                       int64_t now) {
    const struct objective_incident *found = NULL;
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (reports_error(x, d, error, died_at, now))
            return x;
        if (found == NULL && reports_time(s, d->objectives, x, died_at))
            found = x;
    }
    return found;
}

/* The page of the causes that have just become due too, or that had its letters before they were moved; or 0. */
static uint64_t find_shared_page(const struct incident_state *s, const struct overdue_cause *cause,
                                 int64_t now) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind != INCIDENT_UNATTENDED)
            continue;
        const bool is_new = x->first_kind == INCIDENT_UNATTENDED &&
                            llabs(now - (int64_t)x->page) <= INCIDENT_SHARED_PAGE_MS;
        if (is_new || (cause->has_moved_letters && x->harm.first_at <= cause->died_at &&
                       cause->died_at <= x->harm.harmed_at))
            return x->page;
    }
    return 0;
}

static void open_unattended(struct incident_state *s, const struct overdue_cause *cause,
                            int64_t now) {
    const uint64_t page = find_shared_page(s, cause, now);
    const struct harm harm = {.error = cause->error,
                              .first_at = cause->died_at,
                              .last_at = cause->died_at,
                              .harmed_at = MIN(cause->last_died_at, now)};
    struct objective_incident *incident = incident_list_open(s, INCIDENT_UNATTENDED, now, harm);
    incident->first_kind = INCIDENT_UNATTENDED;
    incident->page = page != 0 ? page : incident->id;
    s->must_count_letters = true;
}

/* True if neither the objective that opened the page nor `triage_seconds` is still set. */
static bool is_declined(const struct objective_incident *incident, const struct objectives *o) {
    const enum incident_kind kind = incident->first_kind;
    return o->triage_ms == 0 &&
           (kind == INCIDENT_UNATTENDED || (kind == INCIDENT_LATE && o->finish_ms == 0) ||
            (kind == INCIDENT_DYING && !objectives_limit_deaths(o)));
}

void triage_review(struct incident_state *s, const struct incident_facts *f) {
    for (const struct overdue_cause *c = f->overdue_causes;
         c < f->overdue_causes + f->overdue_count; c++)
        if (incidents_find_report(s, &f->deaths, c->error, c->died_at, f->now) == NULL)
            open_unattended(s, c, f->now);
    for (uint32_t i = s->open_count; s->must_count_letters && i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        if (incident->kind != INCIDENT_UNATTENDED)
            continue;
        const struct error_facts facts = error_facts_of(&f->deaths, incident->harm.error, f->now);
        incident->letters = f->count_letters(f->ctx, incident);
        incident->is_active = !error_id_is_mixed(incident->harm.error) &&
                              takes_harm(s, &f->objectives, incident, facts.is_placeholder, f->now);
        if ((incident->letters == 0 && !facts.awaits_fix) || is_declined(incident, &f->objectives))
            incident_list_end(s, i);
    }
}

void incidents_note_regrouping(struct incident_state *s, struct error_id from, struct error_id to) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (error_id_equal(x->harm.error, to))
            return;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->kind == INCIDENT_UNATTENDED && error_id_equal(x->harm.error, from))
            x->harm.error = to;
}
