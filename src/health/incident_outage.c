#include "health/incident_outage.h"

#include "health/incident_deaths.h"
#include "health/incident_list.h"
#include "health/incident_triage.h"

#include <sys/param.h>

static uint64_t deaths_in_a_row(const struct incident_state *s) {
    return s->succeeded_at < s->streak.first_at ? s->streak.deaths : 0;
}

/* The bad rows of a batch die last, but have begun to fail among its successes. */
void outage_note_death(struct incident_state *s, const struct harm *death,
                       int64_t first_failed_at) {
    if (first_failed_at != 0 && first_failed_at <= s->succeeded_at)
        return;
    if (deaths_in_a_row(s) == 0)
        s->streak = *death;
    else
        harm_add(&s->streak, death);
    s->streak.error = death->error;
}

/* True if a page of this error has opened in the outage, or has reported one that 30 minutes of successes have not ended. */
static bool extend_reported_outage(struct incident_state *s, struct error_id error,
                                   int64_t harmed_at) {
    bool is_reported = false;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (error_id_equal(incident_error(x), error) &&
            s->succeeded_at < MAX((int64_t)x->page, x->outage_at + INCIDENT_QUIET_MS)) {
            x->outage_at = MAX(x->outage_at, harmed_at);
            is_reported = true;
        }
    }
    return is_reported;
}

/* The messages since the last success leave the active incident for one with its own page. */
static void review_late_messages(struct incident_state *s, const struct incident_facts *f) {
    struct objective_incident *old = incidents_find_active(s, INCIDENT_LATE, ERROR_MIXED);
    if (old == NULL || f->late_without_success == 0 ||
        extend_reported_outage(s, old->first_error, f->now))
        return;
    const struct objective_incident before = *old;
    struct harm harm = old->harm;
    harm.first_at = MAX(harm.first_at, MIN(s->succeeded_at, harm.last_at));
    old->harm.last_at = MAX(old->harm.first_at, harm.first_at - 1);
    incident_list_deactivate(old);
    struct objective_incident *incident = incident_list_open(s, INCIDENT_LATE, f->now, harm);
    incident->reason = before.reason;
    incident->first_error = before.first_error;
}

/* True if no other rule would page for these deaths. */
static bool are_deaths_taken(const struct incident_state *s, const struct incident_facts *f) {
    const struct error_facts facts = error_facts_of(&f->deaths, s->streak.error, f->now);
    return facts.is_acknowledged || triage_mutes_deaths(s, &f->objectives, facts.is_muted) ||
           triage_find_page(s, &f->objectives, s->streak.error, facts.is_placeholder, f->now) !=
               NULL;
}

/* One burst of bad messages is no outage. */
static void review_deaths(struct incident_state *s, const struct incident_facts *f) {
    if (deaths_in_a_row(s) <= SURGE_TOLERATED_DEATHS || !error_id_is_known(s->streak.error) ||
        extend_reported_outage(s, s->streak.error, s->streak.harmed_at) ||
        s->streak.harmed_at - s->streak.first_at < SURGE_MINUTES * MINUTE_MS ||
        !are_deaths_taken(s, f))
        return;
    struct objective_incident *old = incidents_find_active(s, INCIDENT_DYING, s->streak.error);
    if (old != NULL)
        incident_list_deactivate(old);
    struct objective_incident *incident = incident_list_open(s, INCIDENT_DYING, f->now, s->streak);
    incident->counts = (struct finish_counts){s->streak.deaths, s->streak.deaths};
    incident->is_active = incidents_count_active(s, INCIDENT_DYING) <= DYING_ACTIVE_MAX; /* I2 */
    s->must_count_letters = true;
}

void outage_review(struct incident_state *s, const struct incident_facts *f) {
    if (s->lacks_successes ||
        deaths_in_a_row(s) + f->late_without_success <= SURGE_TOLERATED_DEATHS)
        return;
    review_late_messages(s, f);
    review_deaths(s, f);
}
