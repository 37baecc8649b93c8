#include "health/incident_deaths.h"

#include "base/mem.h"
#include "health/incident_known.h"
#include "health/incident_list.h"
#include "health/incident_outage.h"
#include "health/incident_triage.h"

#include <string.h>
#include <sys/param.h>

enum {
    ACTIVE_ERRORS_MAX = DYING_ACTIVE_MAX - 1, /* I2 */
    PENDING_MAX = 24,
    RESENT_MAX = 16,
    ERROR_WAIT_MS = 15 * 1000, /* for which a death with a placeholder waits for its error */
};

/* -- deaths that belong to no incident yet ----------------------------------------------------- */

static struct harm take_pending(struct incident_state *s, uint32_t index) {
    const struct harm harm = s->pending[index].harm;
    s->pending_count--;
    memmove(s->pending + index, s->pending + index + 1,
            (s->pending_count - index) * sizeof *s->pending);
    return harm;
}

static bool join_pending(struct incident_state *s, const struct pending_deaths *deaths) {
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (s->pending[i].judge_at == deaths->judge_at &&
            s->pending[i].is_known == deaths->is_known &&
            error_id_equal(s->pending[i].harm.error, deaths->harm.error)) {
            harm_add(&s->pending[i].harm, &deaths->harm);
            return true;
        }
    }
    return false;
}

/* At the limit, the rarest error gives up its name, so that a frequent one is still recognized. */
static void add_pending(struct incident_state *s, struct pending_deaths deaths) {
    if (join_pending(s, &deaths))
        return;
    s->pending = mem_grow(s->pending, (s->pending_count + 1) * sizeof *s->pending);
    s->pending[s->pending_count++] = deaths;
    if (s->pending_count <= PENDING_MAX || error_id_is_mixed(deaths.harm.error))
        return;
    uint32_t rarest = s->pending_count - 1;
    for (uint32_t i = s->pending_count; i-- > 0;)
        if (!error_id_is_mixed(s->pending[i].harm.error) &&
            s->pending[i].harm.deaths <= s->pending[rarest].harm.deaths)
            rarest = i;
    deaths = s->pending[rarest];
    deaths.harm.error = ERROR_MIXED;
    (void)take_pending(s, rarest);
    if (!join_pending(s, &deaths))
        s->pending[s->pending_count++] = deaths;
}

/* A muted cause leads only if it is alone, and several errors only if no single one is left. */
static int lead_rank(const struct incident_state *s, const struct death_facts *d,
                     struct error_id error) {
    if (error_id_is_mixed(error))
        return 0;
    return error_facts_of(d, error, s->minute_end).is_muted ? 1 : 2;
}

/* The index of the error that leads the tolerated deaths, or -1. */
static int find_lead(const struct incident_state *s, const struct death_facts *d) {
    int found = -1, found_rank = -1;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (s->pending[i].judge_at != 0)
            continue;
        const struct harm *harm = &s->pending[i].harm;
        const int rank = lead_rank(s, d, harm->error);
        if (rank > found_rank ||
            (rank == found_rank && harm->deaths > s->pending[found].harm.deaths)) {
            found = (int)i;
            found_rank = rank;
        }
    }
    return found;
}

static void forget_tolerated(struct incident_state *s) {
    for (uint32_t i = s->pending_count; i-- > 0;)
        if (s->pending[i].judge_at == 0)
            (void)take_pending(s, i);
    s->unreported = 0;
    s->unreported_counts = (struct finish_counts){0};
}

/* A person may have acknowledged a cause after its deaths were tolerated. This asks for the cause alone, and not for its title. */
static void forget_acknowledged(struct incident_state *s, const struct death_facts *d) {
    for (uint32_t i = s->pending_count; i-- > 0;) {
        const struct error_id cause = {s->pending[i].harm.error.cause, ERROR_UNKNOWN.title_hash};
        if (s->pending[i].judge_at == 0 && error_facts_of(d, cause, s->minute_end).is_acknowledged)
            s->unreported -= (int64_t)take_pending(s, i).deaths * EXCESS_PER_LETTER;
    }
    s->unreported = MAX(s->unreported, 0);
}

/* The messages whose death may still have to be judged. */
static uint64_t count_undecided(const struct incident_state *s, const struct death_facts *d) {
    uint64_t count = d->retrying;
    for (uint32_t i = 0; i < s->pending_count; i++)
        count += s->pending[i].judge_at != 0 ? s->pending[i].harm.deaths : 0;
    return count;
}

/* -- the end of a minute ----------------------------------------------------------------------- */

/* False if no active incident takes these deaths. */
static bool join_active(struct incident_state *s, const struct harm *deaths) {
    struct objective_incident *incident = incidents_find_active(s, INCIDENT_DYING, deaths->error);
    if (incident == NULL)
        incident = incidents_find_active(s, INCIDENT_DYING, ERROR_MIXED);
    if (incident == NULL)
        return false;
    if (!error_id_is_mixed(incident->harm.error))
        incident->harm.error = deaths->error; /* with its current title */
    harm_add(&incident->harm, deaths);
    return true;
}

/* I2. With a limit above 0, the errors of an outage open one after another, so naming more of them could take a second page. Acknowledged
 * errors stay active for a day, and would leave new ones without a page of their own for as long. */
static bool has_room_for_error(const struct incident_state *s, const struct death_facts *d,
                               struct death_limit limit) {
    unsigned errors = 0, pages = 0;
    uint64_t last_page = 0; /* the incidents of a page are adjacent among the dying ones */
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active &&
            !error_facts_of(d, x->harm.error, s->minute_end).is_acknowledged) {
            errors++;
            pages += x->page != last_page;
            last_page = x->page;
        }
    }
    if (incidents_count_active(s, INCIDENT_DYING) >= ACTIVE_ERRORS_MAX)
        return false;
    if (limit.allowed > 0)
        return errors < INCIDENT_ERRORS_MAX;
    return pages < INCIDENT_ERRORS_MAX ||
           incident_list_new_page(s, INCIDENT_DYING, s->minute_end) != 0;
}

static struct objective_incident *open_dying(struct incident_state *s, struct harm deaths,
                                             struct finish_counts counts) {
    struct objective_incident *incident =
        incident_list_open(s, INCIDENT_DYING, s->minute_end, deaths);
    incident->counts = counts;
    death_history_add(&incident->history, 1, deaths.minute_deaths);
    incident->harm.minute_deaths = 0;
    incident_list_share_page(s, incident);
    return incident;
}

/* True if the leading error has more deaths than are tolerated, even without the others. */
static bool next_lead_exceeds(const struct incident_state *s, const struct death_facts *d,
                              struct death_limit limit) {
    const int index = find_lead(s, d);
    if (index < 0 || s->unreported <= death_limit_tolerance(limit))
        return false;
    const struct harm *deaths = &s->pending[index].harm;
    return (int64_t)deaths->deaths * EXCESS_PER_LETTER > death_limit_tolerance(limit) &&
           !error_facts_of(d, deaths->error, s->minute_end).is_muted;
}

/* With a limit of 0, each error gets an incident. Otherwise the leading one does, and each that would by itself. */
static void report_tolerated(struct incident_state *s, const struct death_facts *d,
                             struct death_limit limit) {
    for (int index; (index = find_lead(s, d)) >= 0;) {
        struct harm deaths = take_pending(s, (uint32_t)index);
        if (!join_active(s, &deaths)) {
            if (!has_room_for_error(s, d, limit))
                deaths.error = ERROR_MIXED;
            (void)open_dying(s, deaths, s->unreported_counts);
            triage_join_page(s, d, s->minute_end);
        }
        s->unreported -= (int64_t)deaths.deaths * EXCESS_PER_LETTER;
        if (limit.allowed > 0 && !next_lead_exceeds(s, d, limit))
            break;
    }
    forget_tolerated(s);
}

/* Assigns the deaths that are due for judgement, and returns their number. */
static uint64_t assign_deaths(struct incident_state *s) {
    uint64_t count = 0;
    for (uint32_t i = 0; i < s->pending_count;) {
        if (s->pending[i].judge_at == 0 || s->pending[i].judge_at > s->minute_end) {
            i++;
            continue;
        }
        const bool is_known = s->pending[i].is_known;
        struct harm deaths = take_pending(s, i);
        deaths.minute_deaths = deaths.deaths;
        count += deaths.deaths;
        i = 0; /* the list may change before i */
        if (join_active(s, &deaths))
            continue;
        if (is_known) {
            known_deaths_add(s, &deaths);
        } else {
            s->unreported += (int64_t)deaths.deaths * EXCESS_PER_LETTER;
            add_pending(s, (struct pending_deaths){.harm = deaths});
        }
    }
    return count;
}

static void add_counts(struct finish_counts *to, struct finish_counts more) {
    to->finished += more.finished;
    to->died += more.died;
}

/* The deaths of the last five minutes. */
static struct harm recent_harm(const struct incident_state *s, struct harm harm,
                               const struct death_history *history) {
    harm.first_at = MAX(harm.first_at, harm.last_at + 1 - (int64_t)SURGE_MINUTES * MINUTE_MS);
    harm.harmed_at = s->minute_end - 1;
    harm.deaths = death_history_recent(history);
    harm.lost = MIN(harm.lost, harm.deaths);
    harm.minute_deaths = history->minutes[0];
    return harm;
}

/* `counts` are those of the last minute. */
static void open_surge(struct incident_state *s, struct harm surge, struct finish_counts counts) {
    counts.finished += surge.deaths - surge.minute_deaths;
    counts.died += surge.deaths - surge.minute_deaths;
    open_dying(s, surge, counts)->history.peak = surge.deaths;
}

/* Removes the deaths of its surge, and their letters, from an incident. */
static struct harm split_surge(const struct incident_state *s, struct objective_incident *old) {
    const struct harm surge = recent_harm(s, old->harm, &old->history);
    if (surge.first_at > old->harm.first_at)
        old->harm.last_at = surge.first_at - 1;
    old->harm.deaths -= MIN(surge.deaths, old->harm.deaths - 1);
    old->harm.lost = MIN(old->harm.lost, old->harm.deaths);
    incident_list_deactivate(old);
    return surge;
}

/* An incident that can outlast several bursts is compared with the worst of them. */
static bool has_surge(const struct incident_state *s, const struct death_facts *d,
                      const struct objective_incident *incident) {
    if (incident->kind != INCIDENT_DYING || !incident->is_active ||
        !death_history_has_surge(&incident->history, 0))
        return false;
    const struct error_facts facts = error_facts_of(d, incident->harm.error, s->minute_end);
    const bool is_lasting =
        facts.is_acknowledged || (!error_id_is_mixed(incident->harm.error) &&
                                  triage_extends_page(s, d->objectives, facts.is_placeholder));
    return !is_lasting || death_history_has_surge(&incident->history, incident->history.peak);
}

static struct objective_incident *find_surge(const struct incident_state *s,
                                             const struct death_facts *d) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (has_surge(s, d, x))
            return x;
    return NULL;
}

/* Gives up the error's name if too many incidents are active (I2). False if an active one has its deaths already. */
static bool admit_known(const struct incident_state *s, struct harm *deaths) {
    if (incidents_count_active(s, INCIDENT_DYING) >= ACTIVE_ERRORS_MAX)
        deaths->error = ERROR_MIXED;
    return incidents_find_active(s, INCIDENT_DYING, deaths->error) == NULL &&
           incidents_find_active(s, INCIDENT_DYING, ERROR_MIXED) == NULL;
}

static void open_surges(struct incident_state *s, const struct death_facts *d,
                        struct finish_counts counts) {
    for (struct objective_incident *x; (x = find_surge(s, d)) != NULL;)
        open_surge(s, split_surge(s, x), counts);
    for (struct known_deaths known; known_deaths_take_surge(s, d, &known);) {
        struct harm surge = recent_harm(s, known.harm, &known.history);
        if (admit_known(s, &surge))
            open_surge(s, surge, counts);
    }
    for (struct known_deaths known; known_deaths_take_slow_surge(s, d, &known);)
        if (admit_known(s, &known.harm))
            open_dying(s, known.harm, known.counts)->history.peak =
                death_history_peak(&known.history);
}

/* Lowers the excess of the deaths that belong to no incident, and reports them if it is too high. */
static void judge_unreported(struct incident_state *s, const struct death_facts *d,
                             struct death_limit limit, int64_t allowed, int64_t floor) {
    s->unreported -= allowed;
    if (s->unreported > death_limit_tolerance(limit))
        forget_acknowledged(s, d);
    if (s->unreported > death_limit_tolerance(limit)) {
        report_tolerated(s, d, limit);
    } else if (s->unreported <= floor) {
        forget_tolerated(s);
        s->unreported = floor;
        s->unreported_counts = excess_floor_counts(limit, floor);
    }
    for (uint32_t i = 0; i < s->pending_count; i++)
        s->pending[i].harm.minute_deaths = 0;
}

/* Judges the outcomes of one minute, or lets several minutes without any pass. */
static void judge_deaths(struct incident_state *s, const struct death_facts *d,
                         struct death_limit limit, int64_t minutes) {
    const uint64_t died = assign_deaths(s);
    const struct finish_counts counts = {.finished = s->minute_successes + died, .died = died};
    const int64_t allowed = death_limit_allows(limit, counts.finished, minutes);
    const int64_t floor = excess_floor(limit, count_undecided(s, d));
    s->minute_successes = 0;
    s->must_count_letters = true;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active) {
            add_counts(&x->counts, counts);
            death_history_add(&x->history, minutes, x->harm.minute_deaths);
            x->harm.minute_deaths = 0;
        }
    }
    known_deaths_end_minute(s, minutes, counts);
    add_counts(&s->unreported_counts, counts);
    judge_unreported(s, d, limit, allowed, floor);
    s->excess = limit.allowed > 0 ? excess_after(s->excess, died, allowed, floor) : 0;
    /* The tolerated deaths of a large batch are no surge. */
    if (limit.allowed == 0 || s->excess > death_limit_tolerance(limit))
        open_surges(s, d, counts);
}

static bool has_calmed(const struct incident_state *s, const struct death_facts *d,
                       const struct objective_incident *incident, struct death_limit limit) {
    const bool is_quiet = incident_list_is_quiet(s, incident, INCIDENT_QUIET_MS, s->minute_end);
    if (!incident->is_active || incident->kind != INCIDENT_DYING)
        return incident->kind == INCIDENT_LATE && is_quiet;
    return (is_quiet || (limit.allowed > 0 && s->excess <= 0)) &&
           !error_facts_of(d, incident->harm.error, s->minute_end).is_acknowledged;
}

/* I3. Where some deaths are tolerated, this also ends a dying incident, but not before the one of its surge. A silence ends with the
 * minute of a success. */
static void deactivate_calm(struct incident_state *s, const struct death_facts *d,
                            struct death_limit limit) {
    for (uint32_t i = s->open_count; i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        if (has_calmed(s, d, incident, limit))
            incident_list_deactivate(incident);
        if (incident->kind == INCIDENT_DYING && limit.allowed > 0 &&
            incidents_find_active(s, INCIDENT_DYING, incident->harm.error) == NULL)
            triage_end_incident(s, d, i, s->minute_end);
        else if (incident->kind == INCIDENT_SILENT && s->succeeded_at >= incident->opened_at)
            incident_list_end(s, i);
    }
}

/* After the clock was set back, nothing waits for its old time. */
static void follow_clock_back(struct incident_state *s, int64_t now) {
    const int64_t step_ms = s->minute_end - now;
    s->minute_end = end_of_minute(now);
    s->succeeded_at = MIN(s->succeeded_at, now);
    s->silent_from = MIN(s->silent_from, now);
    s->triage_from = MIN(s->triage_from, now);
    s->failed_at = MIN(s->failed_at, now);
    s->known_count = 0;
    s->streak = (struct harm){0};
    for (uint32_t i = 0; i < s->pending_count; i++) {
        s->pending[i].judge_at = MIN(s->pending[i].judge_at, s->minute_end);
        s->pending[i].harm.harmed_at = MIN(s->pending[i].harm.harmed_at, now);
    }
    for (uint32_t i = 0; i < s->open_count; i++) {
        struct objective_incident *incident = &s->open[i];
        incident->opened_at = MIN(incident->opened_at, now);
        incident->outage_at = MIN(incident->outage_at, now);
        incident->harm.harmed_at = MIN(incident->harm.harmed_at, now);
        if (incident->kind == INCIDENT_LATE)
            incident->harm.last_at = MIN(incident->harm.last_at, now);
        else if (incident->harm.first_at > now) /* an operator may correct its letters' times */
            incident->harm.first_at = MAX(incident->harm.first_at - step_ms, 0);
    }
}

/* True if the coming minutes can be judged together. */
static bool is_idle(const struct incident_state *s) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (s->pending[i].judge_at != 0)
            return false;
    for (uint32_t i = 0; i < s->open_count; i++)
        if (death_history_recent(&s->open[i].history) > 0)
            return false;
    for (uint32_t i = 0; i < s->known_count; i++)
        if (death_history_recent(&s->known[i].history) > 0)
            return false;
    return s->minute_successes == 0;
}

void incidents_advance(struct incident_state *s, const struct death_facts *d, int64_t now) {
    if (now < s->minute_end - MINUTE_MS)
        follow_clock_back(s, now);
    while (now >= s->minute_end) {
        const struct death_limit limit = death_limit_of(d->objectives, s->lacks_successes);
        const int64_t minutes = is_idle(s) ? (now - s->minute_end) / MINUTE_MS + 1 : 1;
        s->minute_end += (minutes - 1) * MINUTE_MS;
        judge_deaths(s, d, limit, minutes);
        deactivate_calm(s, d, limit);
        s->minute_end += MINUTE_MS;
    }
}

/* -- events ------------------------------------------------------------------------------------ */

/* Only with a limit of 0 does an incident keep the letters of its time that have another error. */
static bool may_keep_letter(const struct objective_incident *incident, struct death_limit limit,
                            int64_t died_at) {
    const struct harm *harm = &incident->harm;
    return (limit.allowed == 0 || error_id_is_mixed(harm->error)) &&
           (died_at == 0 || (harm->first_at <= died_at && died_at <= harm->last_at));
}

/* The letter stays in its incident, but has lost the time by which that was known. So this extends all with the error, or else all that
 * may have kept it. */
bool incidents_note_repeat(struct incident_state *s, const struct objectives *o,
                           struct error_id error, int64_t first_died_at, int64_t died_at) {
    const struct death_limit limit = death_limit_of(o, s->lacks_successes);
    bool has_error = false, is_kept = false;
    for (uint32_t i = 0; i < s->open_count; i++)
        has_error |=
            s->open[i].kind == INCIDENT_DYING && error_id_equal(s->open[i].harm.error, error);
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind != INCIDENT_DYING || !(has_error ? error_id_equal(x->harm.error, error)
                                                     : may_keep_letter(x, limit, first_died_at)))
            continue;
        x->harm.first_at = MIN(x->harm.first_at, died_at);
        x->harm.last_at = MAX(x->harm.last_at, end_of_minute(died_at) - 1);
        is_kept = s->must_count_letters = true;
    }
    return is_kept;
}

/* Adds the death to the page that takes it, unless that has a dying incident. True if the death may open no incident but a surge.
 * With a limit of 0, each death that is not acknowledged needs an incident, which keeps its letter. */
static bool note_if_known(struct incident_state *s, const struct objectives *o,
                          const struct death_note *death, int64_t now) {
    struct objective_incident *taker =
        triage_find_page(s, o, death->error, death->is_placeholder, now);
    const bool is_accepted = death->is_acknowledged || triage_mutes_deaths(s, o, death->is_muted);
    if (taker == NULL || taker->kind == INCIDENT_DYING)
        return is_accepted;
    taker->harm.harmed_at = MAX(taker->harm.harmed_at, now);
    return is_accepted || (taker->kind == INCIDENT_UNATTENDED &&
                           death_limit_of(o, s->lacks_successes).allowed > 0);
}

void incidents_note_death(struct incident_state *s, const struct death_facts *d, int64_t now,
                          const struct death_note *death) {
    const struct objectives *o = d->objectives;
    for (uint32_t i = 0; i < s->open_count; i++)
        s->open[i].has_removal = false; /* I4 */
    if (!objectives_are_set(o))
        return;
    incidents_advance(s, d, now);
    if (o->triage_ms != 0 && s->triage_from == 0)
        s->triage_from = now;
    s->failed_at = now;
    const bool is_known = note_if_known(s, o, death, now);
    if (!objectives_limit_deaths(o))
        return;
    const struct harm harm = {.error = death->error,
                              .first_at = death->died_at,
                              .last_at = end_of_minute(death->died_at) - 1,
                              .harmed_at = now,
                              .deaths = 1,
                              .lost = death->leaves_no_letter};
    outage_note_death(s, &harm, death->first_failed_at);
    const int64_t wait_ms = death->awaits_error ? ERROR_WAIT_MS : 0;
    add_pending(s, (struct pending_deaths){harm, end_of_minute(now + wait_ms), is_known});
}

/* Moves one death of the entry to another error. */
static void move_pending(struct incident_state *s, uint32_t index, struct error_id to,
                         bool is_known) {
    struct pending_deaths moved = s->pending[index];
    moved.harm.error = to;
    moved.harm.deaths = 1;
    moved.harm.lost = 0;
    moved.judge_at = MIN(moved.judge_at, s->minute_end);
    moved.is_known = is_known;
    if (--s->pending[index].harm.deaths == 0)
        (void)take_pending(s, index);
    if (moved.judge_at == 0 && (join_active(s, &moved.harm) || is_known))
        s->unreported = MAX(s->unreported - EXCESS_PER_LETTER, MIN(s->unreported, 0));
    else
        add_pending(s, moved);
}

/* An incident that has reported the death already takes the new error, and so that opens none. */
void incidents_note_late_error(struct incident_state *s, const struct objectives *o,
                               struct error_id from, const struct death_note *death) {
    const struct error_id to = death->error;
    const int64_t died_at = death->died_at;
    const bool is_known = note_if_known(s, o, death, died_at);
    s->must_count_letters = true;
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind != INCIDENT_DYING && error_id_equal(s->open[i].first_error, from))
            s->open[i].first_error = to;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (harm_covers(&s->pending[i].harm, from, died_at)) {
            move_pending(s, i, to, is_known);
            return;
        }
    }
    for (uint32_t i = 0; i < s->open_count; i++)
        if (incident_covers(&s->open[i], from, died_at) &&
            incidents_find_active(s, INCIDENT_DYING, to) == NULL)
            s->open[i].harm.error = to;
}

/* The harm that includes a letter, or NULL. Its error may have changed since. */
static struct harm *find_harm(struct incident_state *s, struct error_id error, int64_t died_at) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (harm_covers(&s->pending[i].harm, error, died_at))
            return &s->pending[i].harm;
    struct harm *found = NULL;
    for (uint32_t i = s->open_count; i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        if (incident_covers(incident, error, died_at))
            return &incident->harm;
        if (incident_covers(incident, incident->harm.error, died_at))
            found = &incident->harm;
    }
    return found;
}

void incidents_note_lost_letter(struct incident_state *s, struct error_id error, int64_t died_at) {
    struct harm *harm = find_harm(s, error, died_at);
    if (harm != NULL)
        harm->lost = MIN(harm->lost + 1, harm->deaths);
    s->must_count_letters = true;
}

static bool can_join(struct incident_state *s, const struct resent_letters *r,
                     const struct resent_letters *letter) {
    const uint64_t id_range = MAX(r->last_id, letter->last_id) - MIN(r->first_id, letter->first_id);
    return r->job == letter->job && (r->job != 0 || id_range < INCIDENT_RESENT_IDS_MAX) &&
           find_harm(s, r->error, r->first_at) == find_harm(s, letter->error, letter->first_at);
}

void incidents_note_resent(struct incident_state *s, const struct resent_letters *letter) {
    s->must_count_letters = true;
    if (find_harm(s, letter->error, letter->first_at) == NULL)
        return;
    for (struct resent_letters *r = s->resent; r < s->resent + s->resent_count; r++) {
        if (!can_join(s, r, letter))
            continue;
        r->first_at = MIN(r->first_at, letter->first_at);
        r->last_at = MAX(r->last_at, letter->last_at);
        r->first_id = MIN(r->first_id, letter->first_id);
        r->last_id = MAX(r->last_id, letter->last_id);
        r->count += letter->count;
        r->sent_at = letter->sent_at;
        return;
    }
    if (s->resent_count == RESENT_MAX) {
        incidents_note_lost_letter(s, letter->error, letter->first_at);
        return;
    }
    s->resent = mem_grow(s->resent, (s->resent_count + 1) * sizeof *s->resent);
    s->resent[s->resent_count++] = *letter;
}

void incidents_note_lost_message(struct incident_state *s, uint64_t id) {
    for (const struct resent_letters *r = s->resent; r < s->resent + s->resent_count; r++)
        if (r->first_id <= id && id <= r->last_id)
            incidents_note_lost_letter(s, r->error, r->first_at);
}

/* -- the review -------------------------------------------------------------------------------- */

static bool has_pending_deaths(const struct incident_state *s, struct error_id error) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (s->pending[i].judge_at != 0 &&
            (error_id_is_mixed(error) || error_id_equal(s->pending[i].harm.error, error)))
            return true;
    return false;
}

bool incidents_expect_one(const struct incident_state *s, const struct objectives *o) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (s->pending[i].judge_at != 0 && !s->pending[i].is_known)
            return death_limit_of(o, s->lacks_successes).allowed == 0;
    return false;
}

/* A surge may have divided them between two incidents. */
static bool owns_resent(struct incident_state *s, const struct objective_incident *incident,
                        const struct resent_letters *r) {
    return incident_covers(incident, r->error, r->last_at) ||
           find_harm(s, r->error, r->first_at) == &incident->harm;
}

/* Adds the letters that are elsewhere to their incidents, and forgets those that are resolved. */
static void count_resent(struct incident_state *s, const struct incident_facts *f) {
    for (uint32_t i = s->resent_count; i-- > 0;) {
        struct resent_letters *r = &s->resent[i];
        const struct resent_outcomes outcomes = f->count_resent(f->ctx, r);
        const uint64_t unproven = f->now - r->sent_at < INCIDENT_LOSS_MS ? outcomes.unproven : 0;
        const uint64_t unresolved = MIN(outcomes.unfinished + unproven, r->count);
        for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
            if (owns_resent(s, x, r)) {
                x->letters += unresolved;
                x->unproven += MIN(unproven, r->count);
            }
        }
        if (unresolved == 0 || find_harm(s, r->error, r->first_at) == NULL)
            memmove(r, r + 1, (--s->resent_count - i) * sizeof *r);
    }
}

/* I8. */
static void ask_for_letters(struct incident_state *s, const struct incident_facts *f) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind != INCIDENT_DYING)
            continue;
        x->letters = f->count_letters(f->ctx, x);
        x->unproven = 0;
    }
    count_resent(s, f);
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        x->letters = MIN(x->letters, MAX(x->harm.deaths - x->harm.lost, 1));
}

/* A surge or an outage that began after the mute has more deaths than are ever tolerated, and stays open while it is active. */
static bool is_ended_by_mute(const struct incident_state *s, const struct incident_facts *f,
                             const struct objective_incident *incident) {
    if (incident->is_active && incident->harm.deaths > SURGE_TOLERATED_DEATHS)
        return false;
    return triage_mutes_deaths(s, &f->objectives,
                               error_facts_of(&f->deaths, incident->harm.error, f->now).is_muted);
}

void deaths_review(struct incident_state *s, const struct incident_facts *f) {
    const bool has_limit = objectives_limit_deaths(&f->objectives);
    if (!has_limit) {
        forget_tolerated(s);
        s->pending_count = s->known_count = s->resent_count = 0;
        s->excess = 0;
        s->streak = (struct harm){0};
    }
    if (s->must_count_letters)
        ask_for_letters(s, f);
    for (uint32_t i = s->open_count; i-- > 0;) {
        const struct objective_incident *incident = &s->open[i];
        const struct harm *harm = &incident->harm;
        if (incident->kind != INCIDENT_DYING)
            continue;
        const bool has_loss = harm->lost > 0 && f->now - harm->harmed_at < INCIDENT_LOSS_MS;
        const bool continues = incident->is_active && has_pending_deaths(s, harm->error);
        if (!has_limit || (incident->letters == 0 && !has_loss && !continues) ||
            is_ended_by_mute(s, f, incident)) /* I4 */
            triage_end_incident(s, &f->deaths, i, f->now);
    }
}
