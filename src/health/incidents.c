#include "health/incidents.h"

#include "base/hash.h"
#include "base/mem.h"
#include "diagnosis/fingerprint/title.h"
#include "model/content/mask.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    MINUTE_MS = 60 * 1000,
    /* I2. The first two apply where no death is tolerated. */
    ACTIVE_PAGES_MAX = 3,
    ACTIVE_ERRORS_MAX = 12,
    ACTIVE_ERRORS_WITH_TOLERANCE_MAX = 3,
    PENDING_MAX = 24,
    /* How long a death with a placeholder waits for its error. During an incident, it is probably one more of the same. */
    ERROR_WAIT_MS = 15 * 1000,
    ERROR_WAIT_IN_INCIDENT_MS = 5 * MINUTE_MS,
};

static const struct error_id MIXED_ERRORS;

static int64_t end_of_minute(int64_t at) {
    return at - at % MINUTE_MS + MINUTE_MS;
}

static bool has_masked_message(struct span title) {
    return span_equal_str(title, MASK_PLACEHOLDER) || span_ends_with(title, ": " MASK_PLACEHOLDER);
}

struct error_id error_id_of(uint64_t cause, struct span title) {
    const uint64_t hash =
        has_masked_message(title) ? hash64(title, cause) : title_error_hash(title);
    return (struct error_id){cause, MAX(hash, ERROR_UNKNOWN.title_hash)};
}

bool error_id_equal(struct error_id a, struct error_id b) {
    return a.title_hash == b.title_hash || (a.cause != 0 && a.cause == b.cause);
}

static void harm_add(struct harm *to, const struct harm *more) {
    to->first_at = MIN(to->first_at, more->first_at);
    to->last_at = MAX(to->last_at, more->last_at);
    to->harmed_at = MAX(to->harmed_at, more->harmed_at);
    to->deaths += more->deaths;
    to->lost += more->lost;
}

static bool harm_covers(const struct harm *harm, struct error_id error, int64_t at) {
    return error_id_equal(harm->error, error) && harm->first_at <= at && at <= harm->last_at;
}

void incidents_release(struct incident_state *s) {
    free(s->open);
    free(s->pending);
    *s = (struct incident_state){0};
}

/* -- the list ---------------------------------------------------------------------------------- */

static struct objective_incident *find_active(const struct incident_state *s,
                                              enum incident_kind kind, struct error_id error) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind == kind && s->open[i].is_active &&
            error_id_equal(s->open[i].harm.error, error))
            return &s->open[i];
    return NULL;
}

const struct objective_incident *incidents_find_active(const struct incident_state *s,
                                                       enum incident_kind kind,
                                                       struct error_id error) {
    return find_active(s, kind, error);
}

static unsigned count_active(const struct incident_state *s, enum incident_kind kind) {
    unsigned count = 0;
    for (uint32_t i = 0; i < s->open_count; i++)
        count += s->open[i].kind == kind && s->open[i].is_active;
    return count;
}

static void end_incident(struct incident_state *s, uint32_t index) {
    s->open_count--;
    memmove(s->open + index, s->open + index + 1, (s->open_count - index) * sizeof *s->open);
}

static void end_all(struct incident_state *s, enum incident_kind kind) {
    for (uint32_t i = s->open_count; i-- > 0;)
        if (s->open[i].kind == kind)
            end_incident(s, i);
}

/* I6. Each schedule keeps its own incident, so that it can end by itself, and only their pages merge. */
static void merge_schedules(struct incident_state *s) {
    uint64_t pages[2] = {0}, last_page = 0;
    unsigned count = 0;
    for (uint32_t i = 0; i < s->open_count; i++) {
        if (s->open[i].kind != INCIDENT_SCHEDULE || s->open[i].page == last_page)
            continue;
        last_page = s->open[i].page;
        if (count < 2)
            pages[count] = last_page;
        count++;
    }
    for (uint32_t i = 0; count >= INCIDENT_SCHEDULE_PAGES_MAX && i < s->open_count; i++)
        if (s->open[i].page == pages[1])
            s->open[i].page = pages[0];
}

static void merge(struct incident_state *s, uint32_t first_index, uint32_t second_index) {
    struct objective_incident *first = &s->open[first_index], *second = &s->open[second_index];
    if (!error_id_equal(first->harm.error, second->harm.error))
        first->harm.error = MIXED_ERRORS;
    harm_add(&first->harm, &second->harm);
    first->letters += second->letters;
    first->last_id = second->last_id;
    end_incident(s, second_index);
}

/* I6. Two incidents of one page come first, because merging them ends no page. False if the kind is below the limit. */
static bool merge_inactive(struct incident_state *s, enum incident_kind kind) {
    uint32_t inactive[INCIDENT_INACTIVE_MAX], count = 0;
    for (uint32_t i = 0; i < s->open_count && count < INCIDENT_INACTIVE_MAX; i++)
        if (s->open[i].kind == kind && !s->open[i].is_active)
            inactive[count++] = i;
    if (count < INCIDENT_INACTIVE_MAX)
        return false;
    for (uint32_t i = 1; i < count; i++) {
        if (s->open[inactive[i - 1]].page == s->open[inactive[i]].page) {
            merge(s, inactive[i - 1], inactive[i]);
            return true;
        }
    }
    merge(s, inactive[0], inactive[1]);
    return true;
}

/* The page of an open dying incident that began less than five minutes before, or 0. */
static uint64_t find_shared_page(const struct incident_state *s, int64_t at) {
    for (uint32_t i = 0; i < s->open_count; i++) {
        const struct objective_incident *other = &s->open[i];
        if (other->kind == INCIDENT_DYING && other->page == other->id &&
            (uint64_t)(at - other->opened_at) <= INCIDENT_SHARED_PAGE_MS)
            return other->page;
    }
    return 0;
}

/* The id follows from the time, so that it differs from those of an earlier queue with the same name. */
static struct objective_incident *open_incident(struct incident_state *s, enum incident_kind kind,
                                                int64_t at, struct harm harm) {
    if (kind == INCIDENT_SCHEDULE)
        merge_schedules(s);
    else
        while (merge_inactive(s, kind)) {}
    const uint64_t id = s->last_id = MAX(s->last_id + 1, (uint64_t)at); /* I5 */
    const uint64_t page = kind == INCIDENT_DYING ? find_shared_page(s, at) : 0;
    s->open = mem_grow(s->open, (s->open_count + 1) * sizeof *s->open);
    s->open[s->open_count] = (struct objective_incident){.id = id,
                                                         .page = page != 0 ? page : id,
                                                         .last_id = id,
                                                         .kind = kind,
                                                         .is_active = true,
                                                         .opened_at = at,
                                                         .harm = harm};
    return &s->open[s->open_count++];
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
    deaths.harm.error = MIXED_ERRORS;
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
    struct objective_incident *incident = find_active(s, INCIDENT_DYING, deaths->error);
    if (incident == NULL)
        incident = find_active(s, INCIDENT_DYING, MIXED_ERRORS);
    if (incident == NULL)
        return false;
    if (!error_id_is_mixed(incident->harm.error))
        incident->harm.error = deaths->error; /* with its current title */
    harm_add(&incident->harm, deaths);
    return true;
}

/* The incidents of a page are adjacent among the dying ones. */
static unsigned count_active_dying_pages(const struct incident_state *s) {
    unsigned count = 0;
    uint64_t last_page = 0;
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        if (x->kind == INCIDENT_DYING && x->is_active && x->page != last_page) {
            last_page = x->page;
            count++;
        }
    }
    return count;
}

/* I2. With a limit above 0, the errors of an outage open one after another, so naming more of them could take a second page. */
static bool has_room_for_error(const struct incident_state *s, struct death_limit limit) {
    const unsigned errors = count_active(s, INCIDENT_DYING);
    if (limit.allowed > 0)
        return errors < ACTIVE_ERRORS_WITH_TOLERANCE_MAX;
    return errors < ACTIVE_ERRORS_MAX && (count_active_dying_pages(s) < ACTIVE_PAGES_MAX ||
                                          find_shared_page(s, s->minute_end) != 0);
}

/* With a limit of 0, each error gets an incident. Otherwise only the most frequent one does. */
static void report_tolerated(struct incident_state *s, struct death_limit limit) {
    for (int index; (index = most_frequent(s)) >= 0;) {
        struct harm deaths = take_pending(s, (uint32_t)index);
        if (!join_active(s, &deaths)) {
            if (!has_room_for_error(s, limit))
                deaths.error = MIXED_ERRORS;
            open_incident(s, INCIDENT_DYING, s->minute_end, deaths)->counts = s->unreported_counts;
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
        const struct harm deaths = take_pending(s, i);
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

/* Judges the outcomes of one minute, or lets several minutes without any pass. */
static void judge_deaths(struct incident_state *s, struct death_limit limit, int64_t minutes) {
    const uint64_t died = assign_deaths(s);
    const struct finish_counts counts = {.finished = s->minute_successes + died, .died = died};
    const int64_t allowed = death_limit_allows(limit, counts.finished, minutes);
    s->minute_successes = 0;
    s->must_count_letters = true;
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind == INCIDENT_DYING && s->open[i].is_active)
            add_counts(&s->open[i].counts, counts);
    add_counts(&s->unreported_counts, counts);
    s->unreported -= allowed;
    if (s->unreported > death_limit_tolerance(limit))
        report_tolerated(s, limit);
    else if (s->unreported <= 0)
        forget_tolerated(s);
    s->excess = limit.allowed > 0 ? excess_after(s->excess, died, allowed) : 0;
    if (limit.allowed > 0 && s->excess == 0)
        end_all(s, INCIDENT_DYING);
}

/* I3. Where some deaths are tolerated, this also ends a dying incident. A silence ends with the minute of a success. */
static void deactivate_quiet(struct incident_state *s, struct death_limit limit) {
    for (uint32_t i = s->open_count; i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        const bool is_dying = incident->kind == INCIDENT_DYING;
        const int64_t quiet_from = end_of_minute(incident->harm.harmed_at);
        if ((is_dying || incident->kind == INCIDENT_LATE) &&
            s->minute_end - quiet_from >= INCIDENT_QUIET_MS &&
            (s->succeeded_at >= quiet_from || (is_dying && s->lacks_successes)))
            incident->is_active = false;
        if ((is_dying && !incident->is_active && limit.allowed > 0) ||
            (incident->kind == INCIDENT_SILENT && s->succeeded_at >= incident->opened_at))
            end_incident(s, i);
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
        incident->harm.harmed_at = MIN(incident->harm.harmed_at, now);
        if (incident->kind == INCIDENT_LATE)
            incident->harm.last_at = MIN(incident->harm.last_at, now);
        else if (incident->harm.first_at > now) /* an operator may correct its letters' times */
            incident->harm.first_at = MAX(incident->harm.first_at - step_ms, 0);
    }
}

static bool has_unjudged_deaths(const struct incident_state *s) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (s->pending[i].judge_at != 0)
            return true;
    return false;
}

/* I7 */
static void advance(struct incident_state *s, const struct objectives *o, int64_t now) {
    if (now < s->minute_end - MINUTE_MS)
        follow_clock_back(s, now);
    while (now >= s->minute_end) {
        const struct death_limit limit = death_limit_of(o, s->lacks_successes);
        const bool is_idle = s->minute_successes == 0 && !has_unjudged_deaths(s);
        const int64_t minutes = is_idle ? (now - s->minute_end) / MINUTE_MS + 1 : 1;
        s->minute_end += (minutes - 1) * MINUTE_MS;
        judge_deaths(s, limit, minutes);
        deactivate_quiet(s, limit);
        s->minute_end += MINUTE_MS;
    }
}

/* -- events ------------------------------------------------------------------------------------ */

void incidents_note_successes(struct incident_state *s, const struct objectives *o, int64_t now,
                              uint64_t count) {
    if ((uint64_t)(s->minute_end - 1 - now) >= MINUTE_MS)
        advance(s, o, now);
    s->minute_successes += count;
    s->succeeded_at = now;
}

/* The letter stays in its incident, but has lost the time by which that was known. So this extends all with the error, or else all. */
bool incidents_note_repeat(struct incident_state *s, struct error_id error, int64_t died_at) {
    bool has_error = false, is_kept = false;
    for (uint32_t i = 0; i < s->open_count; i++)
        has_error |=
            s->open[i].kind == INCIDENT_DYING && error_id_equal(s->open[i].harm.error, error);
    for (uint32_t i = 0; i < s->open_count; i++) {
        struct harm *harm = &s->open[i].harm;
        if (s->open[i].kind != INCIDENT_DYING || (has_error && !error_id_equal(harm->error, error)))
            continue;
        harm->first_at = MIN(harm->first_at, died_at);
        harm->last_at = MAX(harm->last_at, end_of_minute(died_at) - 1);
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
    advance(s, o, now);
    const struct harm harm = {.error = death->error,
                              .first_at = death->died_at,
                              .last_at = end_of_minute(death->died_at) - 1,
                              .harmed_at = now,
                              .deaths = 1,
                              .lost = death->leaves_no_letter};
    int64_t wait_ms = 0;
    if (death->awaits_error && find_active(s, INCIDENT_DYING, death->error) == NULL)
        wait_ms = count_active(s, INCIDENT_DYING) > 0 ? ERROR_WAIT_IN_INCIDENT_MS : ERROR_WAIT_MS;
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
    for (uint32_t i = 0; i < s->pending_count; i++) {
        if (harm_covers(&s->pending[i].harm, from, died_at)) {
            move_pending(s, i, to);
            return;
        }
    }
    for (uint32_t i = 0; i < s->open_count; i++)
        if (incident_covers(&s->open[i], from, died_at) &&
            find_active(s, INCIDENT_DYING, to) == NULL)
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

void incidents_note_success_elsewhere(struct incident_state *s) {
    struct objective_incident *incident = s->open;
    while (incident < s->open + s->open_count && incident->harm.lost == 0)
        incident++;
    if (incident < s->open + s->open_count)
        incident->harm.lost--;
}

void incidents_note_removal(struct incident_state *s, int64_t due_at, int64_t died_at) {
    s->must_count_letters = true;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        x->has_removal |= x->kind == INCIDENT_LATE &&
                          ((due_at != 0 && due_at <= x->harm.last_at) || died_at >= x->opened_at);
}

/* -- the review -------------------------------------------------------------------------------- */

/* I1. A hung job does not explain messages that are not running, unless they follow it closely. */
static void add_late_harm(struct incident_state *s, const struct incident_facts *f,
                          const struct harm *harm) {
    struct objective_incident *incident = find_active(s, INCIDENT_LATE, harm->error);
    if (incident != NULL && incident->is_only_running && !f->is_newest_late_running &&
        f->now - incident->harm.harmed_at > INCIDENT_SHARED_PAGE_MS)
        incident->is_active = false;
    if (incident == NULL || !incident->is_active) {
        incident = open_incident(s, INCIDENT_LATE, f->now, *harm);
        incident->is_only_running = true;
    }
    harm_add(&incident->harm, harm);
    incident->is_only_running &= f->is_newest_late_running;
    incident->has_removal = false;
}

static void review_late(struct incident_state *s, const struct incident_facts *f) {
    const int64_t finish_ms = f->objectives.finish_ms;
    const bool has_caught_up = f->oldest_due_at == 0 || f->now - f->oldest_due_at <= finish_ms / 2;
    int64_t reported_until = 0, harmed_at = 0;
    for (uint32_t i = s->open_count; i-- > 0;) {
        const struct objective_incident *incident = &s->open[i];
        if (incident->kind != INCIDENT_LATE)
            continue;
        reported_until = MAX(reported_until, incident->harm.last_at);
        harmed_at = MAX(harmed_at, incident->harm.harmed_at);
        const bool is_gone =
            has_caught_up || (!incident->is_active && f->oldest_due_at > incident->harm.last_at);
        const bool is_allowed = finish_ms == 0 || f->now - incident->harm.first_at < finish_ms;
        if (is_allowed ||
            (is_gone && incident->has_removal)) /* the first after a change of the objective */
            end_incident(s, i);
    }
    if (f->newest_late_at > reported_until) {
        const struct harm harm = {.first_at = MAX(f->oldest_due_at, reported_until + 1),
                                  .last_at = f->newest_late_at,
                                  .harmed_at = f->now};
        add_late_harm(s, f, &harm);
    } else if (has_caught_up && s->succeeded_at >= harmed_at) { /* I4 */
        end_all(s, INCIDENT_LATE);
    }
}

static bool has_pending_deaths(const struct incident_state *s, struct error_id error) {
    for (uint32_t i = 0; i < s->pending_count; i++)
        if (s->pending[i].judge_at != 0 &&
            (error_id_is_mixed(error) || error_id_equal(s->pending[i].harm.error, error)))
            return true;
    return false;
}

static void review_dying(struct incident_state *s, const struct incident_facts *f) {
    if (!death_limit_of(&f->objectives, s->lacks_successes).is_set) {
        end_all(s, INCIDENT_DYING);
        forget_tolerated(s);
        s->pending_count = 0;
        s->excess = 0;
    }
    for (uint32_t i = s->open_count; i-- > 0;) {
        struct objective_incident *incident = &s->open[i];
        const struct harm *harm = &incident->harm;
        if (incident->kind != INCIDENT_DYING)
            continue;
        if (s->must_count_letters)
            incident->letters =
                MIN(f->count_letters(f->ctx, incident), MAX(harm->deaths - harm->lost, 1));
        const bool has_loss = harm->lost > 0 && f->now - harm->harmed_at < INCIDENT_LOSS_MS;
        const bool continues = incident->is_active && has_pending_deaths(s, harm->error);
        if (incident->letters == 0 && !has_loss && !continues) /* I4 */
            end_incident(s, i);
    }
    s->must_count_letters = false;
}

static struct objective_incident *find_schedule(const struct incident_state *s, uint64_t schedule) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind == INCIDENT_SCHEDULE && s->open[i].schedule == schedule)
            return &s->open[i];
    return NULL;
}

/* After a missed due time, a later run that is only enqueued is no recovery. */
static bool is_still_broken(const struct objective_incident *incident,
                            const struct incident_facts *f) {
    for (const struct schedule_facts *x = f->schedules; x < f->schedules + f->schedule_count; x++)
        if (x->schedule == incident->schedule)
            return x->is_unknown || x->is_dead || x->overdue != 0 ||
                   (incident->harm.last_at != 0 && f->objectives.finish_ms != 0 &&
                    x->has_unfinished_run && x->succeeded_at < incident->opened_at);
    return false;
}

static void review_schedules(struct incident_state *s, const struct incident_facts *f) {
    for (uint32_t i = s->open_count; i-- > 0;)
        if (s->open[i].kind == INCIDENT_SCHEDULE && !is_still_broken(&s->open[i], f))
            end_incident(s, i);
    for (const struct schedule_facts *x = f->schedules; x < f->schedules + f->schedule_count; x++) {
        const struct harm harm = {
            .first_at = x->overdue, .last_at = x->overdue, .harmed_at = f->now};
        if ((x->is_dead || x->overdue != 0) && find_schedule(s, x->schedule) == NULL)
            open_incident(s, INCIDENT_SCHEDULE, f->now, harm)->schedule = x->schedule;
    }
}

/* An active incident explains a silence already, unless it is about a schedule and other messages have succeeded since. */
static bool is_silence_explained(const struct incident_state *s) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].is_active &&
            (s->open[i].kind != INCIDENT_SCHEDULE || s->open[i].opened_at > s->succeeded_at))
            return true;
    return false;
}

static void review_silence(struct incident_state *s, const struct incident_facts *f) {
    const int64_t success_ms = f->objectives.success_ms;
    s->silent_from = success_ms == 0       ? 0
                     : s->silent_from == 0 ? f->now
                                           : MAX(s->silent_from, s->succeeded_at);
    const struct objective_incident *silent = find_active(s, INCIDENT_SILENT, MIXED_ERRORS);
    const bool is_missed = success_ms != 0 && f->now - s->silent_from >= success_ms;
    if (is_missed && !is_silence_explained(s))
        (void)open_incident(s, INCIDENT_SILENT, f->now, (struct harm){.harmed_at = f->now});
    else if (!is_missed && silent != NULL && s->succeeded_at < silent->opened_at)
        end_all(s, INCIDENT_SILENT); /* the objective has changed */
}

static void check_invariants(const struct incident_state *s) {
    _Static_assert(INCIDENT_ACTIVE_MAX == 1 + 1 + ACTIVE_ERRORS_MAX + 1, "I2");
    assert(count_active(s, INCIDENT_LATE) <= 1 && count_active(s, INCIDENT_SILENT) <= 1); /* I2 */
    assert(count_active(s, INCIDENT_DYING) <= ACTIVE_ERRORS_MAX + 1);
    for (uint32_t i = 0; i < s->open_count; i++) { /* I5 */
        assert(s->open[i].page <= s->open[i].id && s->open[i].last_id <= s->last_id);
        assert(i == 0 || s->open[i - 1].id < s->open[i].id);
    }
}

void incidents_judge(struct incident_state *s, const struct incident_facts *f) {
    advance(s, &f->objectives, f->now);
    review_late(s, f);
    review_dying(s, f);
    review_schedules(s, f);
    review_silence(s, f);
    check_invariants(s);
}

void incidents_adopt_excess(struct incident_state *s, const struct death_excess *x,
                            const struct incident_facts *f) {
    const uint64_t deaths = (uint64_t)(x->amount / EXCESS_PER_LETTER) + x->minute.died;
    if (deaths == 0)
        return;
    const struct harm harm = {
        .first_at = x->began_at, .last_at = f->now, .harmed_at = x->died_at, .deaths = deaths};
    struct objective_incident *incident =
        open_incident(s, INCIDENT_DYING, x->failing_since != 0 ? x->failing_since : f->now, harm);
    incident->is_active = false;
    incident->letters = MIN(f->count_letters(f->ctx, incident), deaths);
    incident->harm.lost = deaths - incident->letters;
}

/* -- results ----------------------------------------------------------------------------------- */

bool incident_covers(const struct objective_incident *incident, struct error_id error,
                     int64_t died_at) {
    return incident->kind == INCIDENT_DYING && harm_covers(&incident->harm, error, died_at);
}

struct death_excess incidents_as_excess(const struct incident_state *s, struct death_limit limit) {
    struct death_excess x = {.amount = s->excess, .minute_end = s->minute_end};
    for (uint32_t i = 0; i < s->open_count; i++) {
        const struct objective_incident *incident = &s->open[i];
        const struct harm *harm = &incident->harm;
        if (incident->kind != INCIDENT_DYING)
            continue;
        if (limit.allowed == 0)
            x.amount += (int64_t)MAX(incident->letters + harm->lost, 1) * EXCESS_PER_LETTER;
        x.began_at = x.failing_since == 0 ? harm->first_at : MIN(x.began_at, harm->first_at);
        x.failing_since = x.failing_since == 0 ? incident->opened_at : x.failing_since;
        x.died_at = MAX(x.died_at, harm->harmed_at);
        x.total = incident->counts.died > x.total.died ? incident->counts : x.total;
    }
    return x;
}
