#include "health/incident_list.h"

#include "base/mem.h"

#include <string.h>
#include <sys/param.h>

void harm_add(struct harm *to, const struct harm *more) {
    to->first_at = MIN(to->first_at, more->first_at);
    to->last_at = MAX(to->last_at, more->last_at);
    to->harmed_at = MAX(to->harmed_at, more->harmed_at);
    to->deaths += more->deaths;
    to->lost += more->lost;
    to->minute_deaths += more->minute_deaths;
}

bool harm_covers(const struct harm *harm, struct error_id error, int64_t at) {
    return error_id_equal(harm->error, error) && harm->first_at <= at && at <= harm->last_at;
}

struct objective_incident *incidents_find_active(const struct incident_state *s,
                                                 enum incident_kind kind, struct error_id error) {
    for (uint32_t i = 0; i < s->open_count; i++)
        if (s->open[i].kind == kind && s->open[i].is_active &&
            error_id_equal(s->open[i].harm.error, error))
            return &s->open[i];
    return NULL;
}

unsigned incidents_count_active(const struct incident_state *s, enum incident_kind kind) {
    unsigned count = 0;
    for (uint32_t i = 0; i < s->open_count; i++)
        count += s->open[i].kind == kind && s->open[i].is_active;
    return count;
}

void incident_list_deactivate(struct objective_incident *incident) {
    incident->is_active = false;
    incident->history = (struct death_history){.peak = death_history_peak(&incident->history)};
}

void incident_list_end(struct incident_state *s, uint32_t index) {
    s->open_count--;
    memmove(s->open + index, s->open + index + 1, (s->open_count - index) * sizeof *s->open);
}

/* The first page above `after` that has an incident about a schedule, or 0. */
static uint64_t next_schedule_page(const struct incident_state *s, uint64_t after) {
    uint64_t page = 0;
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->kind == INCIDENT_SCHEDULE && x->page > after && (page == 0 || x->page < page))
            page = x->page;
    return page;
}

/* I6. Each schedule keeps its own incident, so that it can end by itself, and only their pages merge. */
static void merge_schedules(struct incident_state *s) {
    const uint64_t first = next_schedule_page(s, 0), second = next_schedule_page(s, first);
    unsigned count = 0;
    for (uint64_t page = first; page != 0; page = next_schedule_page(s, page))
        count++;
    for (uint32_t i = 0; count >= INCIDENT_SCHEDULE_PAGES_MAX && i < s->open_count; i++)
        if (s->open[i].page == second)
            s->open[i].page = first;
}

static void merge(struct incident_state *s, uint32_t first_index, uint32_t second_index) {
    struct objective_incident *first = &s->open[first_index], *second = &s->open[second_index];
    if (!error_id_equal(first->harm.error, second->harm.error))
        first->harm.error = ERROR_MIXED;
    harm_add(&first->harm, &second->harm);
    first->letters += second->letters;
    first->last_id = second->last_id;
    incident_list_end(s, second_index);
}

/* I6. Two incidents of one page come first, because merging them ends no page. False if the kind is below the limit. Any number of causes
 * can have unattended letters, so active incidents of that kind merge too. */
static bool merge_inactive(struct incident_state *s, enum incident_kind kind) {
    uint32_t inactive[INCIDENT_INACTIVE_MAX], count = 0;
    for (uint32_t i = 0; i < s->open_count && count < INCIDENT_INACTIVE_MAX; i++)
        if (s->open[i].kind == kind && (!s->open[i].is_active || kind == INCIDENT_UNATTENDED))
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

static bool is_recent(const struct objective_incident *incident, int64_t at) {
    return (uint64_t)(at - incident->opened_at) <= INCIDENT_SHARED_PAGE_MS;
}

uint64_t incident_list_new_page(const struct incident_state *s, enum incident_kind kind,
                                int64_t at) {
    /* A page's first incident may have ended, but its id is the time at which that opened. */
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        if (x->kind == kind && is_recent(x, at) && at - (int64_t)x->page <= INCIDENT_SHARED_PAGE_MS)
            return x->page;
    return 0;
}

struct error_id incident_error(const struct objective_incident *incident) {
    const bool is_about_letters =
        incident->kind == INCIDENT_DYING || incident->kind == INCIDENT_UNATTENDED;
    return is_about_letters ? incident->harm.error : incident->first_error;
}

enum incident_kind incident_first_kind(const struct objective_incident *incident) {
    return incident->kind == INCIDENT_UNATTENDED ? incident->first_kind : incident->kind;
}

bool incident_list_is_quiet(const struct incident_state *s,
                            const struct objective_incident *incident, int64_t quiet_ms,
                            int64_t now) {
    const int64_t quiet_from = end_of_minute(incident->harm.harmed_at);
    return now - quiet_from >= quiet_ms &&
           (s->succeeded_at >= quiet_from ||
            (incident->kind != INCIDENT_LATE && s->lacks_successes));
}

void incident_list_share_page(struct incident_state *s, struct objective_incident *incident) {
    const struct error_id error = incident_error(incident);
    const bool has_error = error_id_is_known(error);
    if (incident->kind != INCIDENT_SCHEDULE && incident->reason != LATE_NO_WORKER)
        incident->page = incident_list_new_page(s, incident->kind, incident->opened_at);
    for (const struct objective_incident *x = s->open; has_error && x < incident; x++)
        if (incident->page == incident->id && is_recent(x, incident->opened_at) &&
            error_id_equal(incident_error(x), error))
            incident->page = x->page;
}

/* The id follows from the time, so that it differs from those of an earlier queue with the same name. */
struct objective_incident *incident_list_open(struct incident_state *s, enum incident_kind kind,
                                              int64_t at, struct harm harm) {
    if (kind == INCIDENT_SCHEDULE)
        merge_schedules(s);
    else
        while (merge_inactive(s, kind)) {}
    const uint64_t id = s->last_id = MAX(s->last_id + 1, (uint64_t)at); /* I5 */
    s->open = mem_grow(s->open, (s->open_count + 1) * sizeof *s->open);
    s->open[s->open_count] = (struct objective_incident){.id = id,
                                                         .page = id,
                                                         .last_id = id,
                                                         .kind = kind,
                                                         .is_active = true,
                                                         .opened_at = at,
                                                         .harm = harm};
    return &s->open[s->open_count++];
}
