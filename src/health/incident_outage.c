#include "health/incident_outage.h"

#include "health/incident_deaths.h"
#include "health/incident_list.h"
#include "health/incident_triage.h"

enum { TOLERATED_MESSAGES = 10 };

static uint64_t deaths_in_a_row(const struct incident_state *s) {
    return s->succeeded_at < s->streak.first_at ? s->streak.deaths : 0;
}

void outage_note_death(struct incident_state *s, const struct harm *death) {
    if (deaths_in_a_row(s) == 0) {
        s->streak = *death;
        return;
    }
    harm_add(&s->streak, death);
    s->streak.error = death->error;
}

/* A page of this error that no success has followed reports the current outage. */
static void mark_reporting_pages(struct incident_state *s, struct error_id error) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (error_id_equal(incident_error(x), error) && s->succeeded_at < (int64_t)x->page)
            x->has_outage = true;
}

/* True if a page of this error has reported an outage: the current one, or an earlier one. */
static bool is_reported(const struct incident_state *s, struct error_id error) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->has_outage && error_id_equal(incident_error(x), error))
            return true;
    return false;
}

/* True if no other rule would page for these deaths. */
static bool are_deaths_taken(const struct incident_state *s, const struct incident_facts *f) {
    const struct error_facts facts = error_facts_of(&f->deaths, s->streak.error, f->now);
    return facts.is_acknowledged || triage_mutes_deaths(s, &f->objectives, facts.is_muted) ||
           (triage_extends_page(s, &f->objectives, facts.is_placeholder) &&
            triage_find_page(s, &f->objectives, s->streak.error, facts.is_placeholder, f->now) !=
                NULL);
}

static void open_for_deaths(struct incident_state *s, int64_t now) {
    struct objective_incident *old = incident_list_find(s, INCIDENT_DYING, s->streak.error);
    if (old != NULL)
        incident_list_deactivate(old);
    struct objective_incident *incident = incident_list_open(s, INCIDENT_DYING, now, s->streak);
    incident->counts = (struct finish_counts){s->streak.deaths, s->streak.deaths};
    incident->has_outage = true;
    incident->is_active = incidents_count_active(s, INCIDENT_DYING) <= DYING_ACTIVE_MAX; /* I2 */
    s->must_count_letters = true;
}

static void leave_page(struct objective_incident *late) {
    late->page = late->id;
    late->is_taken = false;
}

static void review_late_messages(struct incident_state *s, const struct incident_facts *f) {
    struct objective_incident *late = incident_list_find(s, INCIDENT_LATE, ERROR_MIXED);
    if (late == NULL || !error_id_is_known(late->first_error))
        return;
    mark_reporting_pages(s, late->first_error);
    if (is_reported(s, late->first_error) || !late->is_taken || f->newest_late_at == 0)
        return;
    leave_page(late);
    late->has_outage = true;
}

/* A burst is no outage, because the bad rows of a batch die last. */
static void review_deaths(struct incident_state *s, const struct incident_facts *f) {
    if (deaths_in_a_row(s) <= TOLERATED_MESSAGES || !error_id_is_known(s->streak.error))
        return;
    mark_reporting_pages(s, s->streak.error);
    if (!is_reported(s, s->streak.error) &&
        s->streak.harmed_at - s->streak.first_at >= INCIDENT_QUIET_MS && are_deaths_taken(s, f))
        open_for_deaths(s, f->now);
}

void outage_review(struct incident_state *s, const struct incident_facts *f) {
    struct objective_incident *late = incident_list_find(s, INCIDENT_LATE, ERROR_MIXED);
    if (late != NULL && f->late_without_success >= OUTAGE_LATE_MESSAGES &&
        triage_is_on_quiet_page(s, late))
        leave_page(late);
    if (s->lacks_successes || deaths_in_a_row(s) + f->late_without_success <= TOLERATED_MESSAGES)
        return;
    review_late_messages(s, f);
    review_deaths(s, f);
}
