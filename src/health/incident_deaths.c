#include "health/incident_deaths.h"

#include "base/mem.h"
#include "health/incident_list.h"

#include <string.h>
#include <sys/param.h>

enum {
    MINUTE_MS = 60 * 1000,
    /* I2. The first two apply where no death is tolerated. */
    ACTIVE_PAGES_MAX = 3,
    ACTIVE_ERRORS_MAX = DYING_ACTIVE_MAX - 1,
    ACTIVE_ERRORS_WITH_TOLERANCE_MAX = 3,
    PENDING_MAX = 24,
    RESENT_MAX = 16,
    /* How long a death with a placeholder waits for its error. During an incident, it is probably one more of the same. */
    ERROR_WAIT_MS = 15 * 1000,
    ERROR_WAIT_IN_INCIDENT_MS = 5 * MINUTE_MS,
};

static int64_t end_of_minute(int64_t at) {
    return at - at % MINUTE_MS + MINUTE_MS;
}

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

/* The index of the most frequent error among the tolerated deaths, or -1. */
static int most_frequent(const struct incident_state *s) {
    int found = -1;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        const struct harm *harm = &s->pending[i].harm;
        if (s->pending[i].judge_at == 0 &&
            (found < 0 || error_id_is_mixed(s->pending[found].harm.error) ||
             (!error_id_is_mixed(harm->error) && harm->deaths > s->pending[found].harm.deaths)))
            found = (int)i;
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

/* -- the end of a minute ----------------------------------------------------------------------- */

/* False if no active incident takes these deaths. */
static bool join_active(struct incident_state *s, const struct harm *deaths) {
    struct objective_incident *incident = incident_list_find(s, INCIDENT_DYING, deaths->error);
    if (incident == NULL)
        incident = incident_list_find(s, INCIDENT_DYING, ERROR_MIXED);
    if (incident == NULL)
        return false;
    if (!error_id_is_mixed(incident->harm.error))
        incident->harm.error = deaths->error; /* with its current title */
    harm_add(&incident->harm, deaths);
    return true;
}

/* I2. With a limit above 0, the errors of an outage open one after another, so naming more of them could take a second page. Acknowledged
 * errors stay active for a day, and would leave new ones without a page of their own for as long. */
static bool has_room_for_error(const struct incident_state *s, struct death_limit limit) {
    unsigned errors = 0, pages = 0;
    uint64_t last_page = 0; /* the incidents of a page are adjacent among the dying ones */
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active &&
            !incident_is_acknowledged(x, s->minute_end)) {
            errors++;
            pages += x->page != last_page;
            last_page = x->page;
        }
    }
    if (incidents_count_active(s, INCIDENT_DYING) >= ACTIVE_ERRORS_MAX)
        return false;
    if (limit.allowed > 0)
        return errors < ACTIVE_ERRORS_WITH_TOLERANCE_MAX;
    return pages < ACTIVE_PAGES_MAX || incident_list_dying_page(s, s->minute_end) != 0;
}

static void open_dying(struct incident_state *s, struct harm deaths, struct finish_counts counts) {
    struct objective_incident *incident =
        incident_list_open(s, INCIDENT_DYING, s->minute_end, deaths);
    incident->counts = counts;
    death_history_add(&incident->history, 1, deaths.minute_deaths);
    incident->harm.minute_deaths = 0;
    incident_list_share_page(s, incident);
}

/* With a limit of 0, each error gets an incident. Otherwise only the most frequent one does. */
static void report_tolerated(struct incident_state *s, struct death_limit limit) {
    for (int index; (index = most_frequent(s)) >= 0;) {
        struct harm deaths = take_pending(s, (uint32_t)index);
        if (!join_active(s, &deaths)) {
            if (!has_room_for_error(s, limit))
                deaths.error = ERROR_MIXED;
            open_dying(s, deaths, s->unreported_counts);
        }
        if (limit.allowed > 0)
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
        struct harm deaths = take_pending(s, i);
        deaths.minute_deaths = deaths.deaths;
        count += deaths.deaths;
        if (!join_active(s, &deaths)) {
            s->unreported += (int64_t)deaths.deaths * EXCESS_PER_LETTER;
            add_pending(s, (struct pending_deaths){.harm = deaths});
        }
        i = 0; /* the list may have changed before i */
    }
    return count;
}

static void add_counts(struct finish_counts *to, struct finish_counts more) {
    to->finished += more.finished;
    to->died += more.died;
}

static void deactivate(struct objective_incident *incident) {
    incident->is_active = false;
    incident->acknowledged_at = 0;
    incident->history = (struct death_history){.peak = incident->history.peak};
}

/* The deaths of the last five minutes, and their letters, move to a new incident. */
static void open_surge(struct incident_state *s, struct objective_incident *old,
                       struct finish_counts counts) {
    struct harm surge = old->harm;
    surge.first_at = MAX(surge.first_at, surge.last_at + 1 - (int64_t)SURGE_MINUTES * MINUTE_MS);
    surge.harmed_at = s->minute_end - 1;
    surge.deaths = death_history_recent(&old->history);
    surge.lost = MIN(surge.lost, surge.deaths);
    surge.minute_deaths = old->history.minutes[0];
    counts.finished += surge.deaths - surge.minute_deaths;
    counts.died += surge.deaths - surge.minute_deaths;
    if (surge.first_at > old->harm.first_at)
        old->harm.last_at = surge.first_at - 1;
    old->harm.deaths -= MIN(surge.deaths, old->harm.deaths - 1);
    old->harm.lost = MIN(old->harm.lost, old->harm.deaths);
    deactivate(old);
    open_dying(s, surge, counts);
}

/* An active dying incident whose last five minutes are a surge, or NULL. */
static struct objective_incident *find_surge(const struct incident_state *s) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->kind == INCIDENT_DYING && x->is_active &&
            death_history_has_surge(&x->history, incident_is_acknowledged(x, s->minute_end)))
            return x;
    return NULL;
}

/* Judges the outcomes of one minute, or lets several minutes without any pass. */
static void judge_deaths(struct incident_state *s, struct death_limit limit, int64_t minutes) {
    const uint64_t died = assign_deaths(s);
    const struct finish_counts counts = {.finished = s->minute_successes + died, .died = died};
    const int64_t allowed = death_limit_allows(limit, counts.finished, minutes);
    s->minute_successes = 0;
    s->must_count_letters = true;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active) {
            add_counts(&x->counts, counts);
            death_history_add(&x->history, minutes, x->harm.minute_deaths);
            x->harm.minute_deaths = 0;
        }
    }
    add_counts(&s->unreported_counts, counts);
    s->unreported -= allowed;
    if (s->unreported > death_limit_tolerance(limit))
        report_tolerated(s, limit);
    else if (s->unreported <= 0)
        forget_tolerated(s);
    for (uint32_t i = 0; i < s->pending_count; i++)
        s->pending[i].harm.minute_deaths = 0;
    s->excess = limit.allowed > 0 ? excess_after(s->excess, died, allowed) : 0;
    /* The tolerated deaths of a large batch are no surge. */
    const bool is_missed = limit.allowed == 0 || s->excess > death_limit_tolerance(limit);
    for (struct objective_incident *x; is_missed && (x = find_surge(s)) != NULL;)
        open_surge(s, x, counts);
}

static bool has_calmed(const struct incident_state *s, const struct objective_incident *incident,
                       struct death_limit limit) {
    const bool is_dying = incident->kind == INCIDENT_DYING;
    const int64_t quiet_from = end_of_minute(incident->harm.harmed_at);
    if ((!is_dying && incident->kind != INCIDENT_LATE) ||
        incident_is_acknowledged(incident, s->minute_end))
        return false;
    if (is_dying && limit.allowed > 0 && s->excess == 0)
        return true;
    return s->minute_end - quiet_from >= INCIDENT_QUIET_MS &&
           (s->succeeded_at >= quiet_from || (is_dying && s->lacks_successes));
}

/* I3. Where some deaths are tolerated, this also ends a dying incident, but not before the one of its surge. A silence ends with the
 * minute of a success. */
static void deactivate_calm(struct incident_state *s, struct death_limit limit) {
    for (uint32_t i = s->open_count; i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        if (has_calmed(s, incident, limit))
            deactivate(incident);
        if ((incident->kind == INCIDENT_DYING && limit.allowed > 0 &&
             incident_list_find(s, INCIDENT_DYING, incident->harm.error) == NULL) ||
            (incident->kind == INCIDENT_SILENT && s->succeeded_at >= incident->opened_at))
            incident_list_end(s, i);
    }
}

/* After the clock was set back, nothing waits for its old time. */
static void follow_clock_back(struct incident_state *s, int64_t now) {
    const int64_t step_ms = s->minute_end - now;
    s->minute_end = end_of_minute(now);
    s->succeeded_at = MIN(s->succeeded_at, now);
    s->silent_from = MIN(s->silent_from, now);
    for (uint32_t i = 0; i < s->pending_count; i++) {
        s->pending[i].judge_at = MIN(s->pending[i].judge_at, s->minute_end);
        s->pending[i].harm.harmed_at = MIN(s->pending[i].harm.harmed_at, now);
    }
    for (uint32_t i = 0; i < s->open_count; i++) {
        struct objective_incident *incident = &s->open[i];
        incident->opened_at = MIN(incident->opened_at, now);
        incident->acknowledged_at = MIN(incident->acknowledged_at, now);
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
    return s->minute_successes == 0;
}

void deaths_advance(struct incident_state *s, const struct objectives *o, int64_t now) {
    if (now < s->minute_end - MINUTE_MS)
        follow_clock_back(s, now);
    while (now >= s->minute_end) {
        const struct death_limit limit = death_limit_of(o, s->lacks_successes);
        const int64_t minutes = is_idle(s) ? (now - s->minute_end) / MINUTE_MS + 1 : 1;
        s->minute_end += (minutes - 1) * MINUTE_MS;
        judge_deaths(s, limit, minutes);
        deactivate_calm(s, limit);
        s->minute_end += MINUTE_MS;
    }
}

/* -- events ------------------------------------------------------------------------------------ */

void incidents_note_successes(struct incident_state *s, const struct objectives *o, int64_t now,
                              uint64_t count) {
    if ((uint64_t)(s->minute_end - 1 - now) >= MINUTE_MS)
        deaths_advance(s, o, now);
    s->minute_successes += count;
    s->succeeded_at = now;
}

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

void incidents_note_death(struct incident_state *s, const struct objectives *o, int64_t now,
                          const struct death_note *death) {
    for (uint32_t i = 0; i < s->open_count; i++)
        s->open[i].has_removal = false; /* I4 */
    if (!death_limit_of(o, s->lacks_successes).is_set)
        return;
    deaths_advance(s, o, now);
    const struct harm harm = {.error = death->error,
                              .first_at = death->died_at,
                              .last_at = end_of_minute(death->died_at) - 1,
                              .harmed_at = now,
                              .deaths = 1,
                              .lost = death->leaves_no_letter};
    int64_t wait_ms = 0;
    if (death->awaits_error && incident_list_find(s, INCIDENT_DYING, death->error) == NULL)
        wait_ms = incidents_count_active(s, INCIDENT_DYING) > 0 ? ERROR_WAIT_IN_INCIDENT_MS
                                                                : ERROR_WAIT_MS;
    add_pending(s, (struct pending_deaths){harm, end_of_minute(now + wait_ms)});
}

/* Moves one death of the entry to another error. */
static void move_pending(struct incident_state *s, uint32_t index, struct error_id to) {
    struct pending_deaths moved = s->pending[index];
    moved.harm.error = to;
    moved.harm.deaths = 1;
    moved.harm.lost = 0;
    moved.judge_at = MIN(moved.judge_at, s->minute_end);
    if (--s->pending[index].harm.deaths == 0)
        (void)take_pending(s, index);
    if (moved.judge_at == 0 && join_active(s, &moved.harm))
        s->unreported = MAX(s->unreported - EXCESS_PER_LETTER, 0);
    else
        add_pending(s, moved);
}

/* An incident that has reported the death already takes the new error, and so that opens none. */
void incidents_note_late_error(struct incident_state *s, int64_t died_at, struct error_id from,
                               struct error_id to) {
    s->must_count_letters = true;
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind != INCIDENT_DYING && error_id_equal(s->open[i].first_error, from))
            s->open[i].first_error = to;
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (harm_covers(&s->pending[i].harm, from, died_at)) {
            move_pending(s, i, to);
            return;
        }
    }
    for (uint32_t i = 0; i < s->open_count; i++)
        if (incident_covers(&s->open[i], from, died_at) &&
            incident_list_find(s, INCIDENT_DYING, to) == NULL)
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

static bool is_newest_of_error(const struct incident_state *s,
                               const struct objective_incident *incident) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->kind == INCIDENT_DYING && error_id_equal(x->harm.error, incident->harm.error) &&
            (x > incident || x->is_active))
            return false;
    return true;
}

/* I3. A person may get to a page only after its incident has become inactive. */
static void reactivate_if_acknowledged(struct incident_state *s, const struct incident_facts *f,
                                       struct objective_incident *incident) {
    if (error_id_is_mixed(incident->harm.error) || !is_newest_of_error(s, incident) ||
        incidents_count_active(s, INCIDENT_DYING) >= ACTIVE_ERRORS_MAX)
        return;
    const int64_t at = f->acknowledged_at(f->ctx, incident->harm.error);
    if (at - incident->harm.harmed_at < INCIDENT_QUIET_MS ||
        f->now - at >= INCIDENT_ACKNOWLEDGED_MS)
        return;
    incident->is_active = true;
    incident->acknowledged_at = at;
    incident->history.count = SURGE_HISTORY_MINUTES; /* a surge counts at once */
}

/* An acknowledgement from before an incident has opened is about an earlier one. */
static void ask_for_acknowledgements(struct incident_state *s, const struct incident_facts *f) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active) {
            const int64_t at = f->acknowledged_at(f->ctx, x->harm.error);
            x->acknowledged_at = at >= x->opened_at ? at : 0;
        } else if (x->kind == INCIDENT_DYING) {
            reactivate_if_acknowledged(s, f, x);
        }
    }
}

void deaths_review(struct incident_state *s, const struct incident_facts *f) {
    if (!death_limit_of(&f->objectives, s->lacks_successes).is_set) {
        incident_list_end_all(s, INCIDENT_DYING);
        forget_tolerated(s);
        s->pending_count = s->resent_count = 0;
        s->excess = 0;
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
        if (incident->letters == 0 && !has_loss && !continues) /* I4 */
            incident_list_end(s, i);
    }
    if (s->must_count_letters)
        ask_for_acknowledgements(s, f);
    s->must_count_letters = false;
}
