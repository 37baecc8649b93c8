#include "health/incidents.h"

#include "base/hash.h"
#include "base/mem.h"
#include "diagnosis/fingerprint/title.h"
#include "health/incident_deaths.h"
#include "health/incident_list.h"
#include "health/incident_outage.h"
#include "health/incident_triage.h"
#include "model/content/mask.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

struct error_id error_id_of(uint64_t cause, struct span title) {
    const bool is_alone = title_is_of_part(title) || span_equal_str(title, MASK_PLACEHOLDER) ||
                          span_ends_with(title, ": " MASK_PLACEHOLDER);
    const uint64_t hash = is_alone ? hash64(title, cause) : title_error_hash(title);
    return (struct error_id){cause, MAX(hash, ERROR_UNKNOWN.title_hash)};
}

bool error_id_equal(struct error_id a, struct error_id b) {
    return a.title_hash == b.title_hash || (a.cause != 0 && a.cause == b.cause);
}

void incidents_release(struct incident_state *s) {
    free(s->open);
    free(s->pending);
    free(s->known);
    free(s->resent);
    free(s->awaited);
    *s = (struct incident_state){0};
}

void incidents_note_removal(struct incident_state *s, int64_t due_at, int64_t died_at) {
    s->must_count_letters = true;
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        x->has_removal |= x->kind == INCIDENT_LATE &&
                          ((due_at != 0 && due_at <= x->harm.last_at) || died_at >= x->opened_at);
}

void incidents_note_return(struct incident_state *s) {
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        x->has_removal |= x->kind == INCIDENT_LATE;
}

static bool is_overdue_schedule(const struct objective_incident *incident) {
    return incident->kind == INCIDENT_SCHEDULE && incident->harm.last_at != 0;
}

/* A schedule misses its run because its queue is late. Either may be noticed first. */
static bool is_same_delay(const struct objective_incident *earlier,
                          const struct objective_incident *later) {
    if (earlier->kind == INCIDENT_LATE)
        return earlier->is_active && is_overdue_schedule(later);
    return later->kind == INCIDENT_LATE && is_overdue_schedule(earlier) &&
           later->opened_at - earlier->opened_at <= INCIDENT_SHARED_PAGE_MS;
}

/* For a late or schedule incident that has just opened. */
static void share_page(struct incident_state *s, const struct incident_facts *f,
                       struct objective_incident *incident, bool may_join_error) {
    incident_list_share_page(s, incident);
    if (incident->page == incident->id && may_join_error)
        triage_join_page(s, &f->deaths, f->now);
    for (const struct objective_incident *x = s->open;
         x < incident && incident->page == incident->id; x++)
        if (is_same_delay(x, incident))
            incident->page = x->page;
}

/* -- late messages ----------------------------------------------------------------------------- */

/* Its messages have only waited for a worker. */
static bool is_about_waiting(const struct objective_incident *late) {
    return late->reason <= LATE_BACKLOG;
}

/* Messages that are late for another reason can keep the incident of a backlog open long after the backlog. */
static bool takes_lateness(const struct incident_state *s, const struct objective_incident *x,
                           int64_t now) {
    return x->kind == INCIDENT_LATE &&
           !(is_about_waiting(x) && incident_list_is_quiet(s, x, INCIDENT_QUIET_MS, now));
}

/* I3. An outage, a pause or an absence of the workers also explains the backlog that it leaves. */
static bool explains(const struct incident_state *s, const struct objective_incident *late,
                     struct late_subject subject) {
    if (subject.reason == LATE_NO_WORKER && s->succeeded_at >= late->outage_at + INCIDENT_QUIET_MS)
        return false;
    if (error_id_is_known(subject.error))
        return error_id_equal(late->first_error, subject.error) &&
               is_about_waiting(late) == (subject.reason == LATE_BACKLOG);
    if (subject.reason == LATE_BACKLOG)
        return is_about_waiting(late);
    return late->reason == subject.reason &&
           (!error_id_is_known(late->first_error) || !error_id_is_mixed(subject.error));
}

/* The newest incident that takes such messages, or else a new one. */
static struct objective_incident *need_late_incident(struct incident_state *s,
                                                     const struct incident_facts *f,
                                                     struct harm harm,
                                                     struct late_subject subject) {
    unsigned errors = 0;
    for (uint32_t i = s->open_count; i-- > 0;) {
        if (!takes_lateness(s, &s->open[i], f->now))
            continue;
        if (explains(s, &s->open[i], subject))
            return &s->open[i];
        errors += error_id_is_known(s->open[i].first_error);
    }
    if (errors >= INCIDENT_ERRORS_MAX && error_id_is_known(subject.error)) /* I2 */
        return need_late_incident(s, f, harm, (struct late_subject){.reason = subject.reason});
    struct objective_incident *incident = incident_list_open(s, INCIDENT_LATE, f->now, harm);
    incident->reason = subject.reason;
    incident->first_error = error_id_is_known(subject.error) ? subject.error : ERROR_MIXED;
    /* Who has accepted a dead letter has not accepted that it blocks healthy messages. */
    share_page(s, f, incident, subject.reason != LATE_BLOCKED);
    return incident;
}

/* I1 */
static void add_late_harm(struct incident_state *s, const struct incident_facts *f,
                          struct harm harm, struct late_subject subject) {
    struct objective_incident *incident = need_late_incident(s, f, harm, subject);
    for (struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        x->is_active = x->kind == INCIDENT_LATE ? x == incident : x->is_active;
    harm_add(&incident->harm, &harm);
    incident->has_removal = false;
    incident->outage_at = subject.reason == LATE_NO_WORKER ? f->now : incident->outage_at;
}

static bool has_message_due(const struct incident_facts *f, int64_t from, int64_t until) {
    return f->oldest_due_at != 0 && f->oldest_due_at <= until &&
           (f->oldest_due_at >= from || f->newest_due_at(f->ctx, until) >= from);
}

/* I4, I8. A backlog, and the incident with the newest late message, also have those that are about to become late. */
static bool late_has_ended(const struct incident_state *s, const struct incident_facts *f,
                           const struct objective_incident *incident, bool is_newest) {
    const int64_t finish_ms = f->objectives.finish_ms;
    const struct harm *harm = &incident->harm;
    if (incident->is_active && f->drops.late_since != 0)
        return false;
    if (incident_has_only_drops(incident))
        return true;
    if (finish_ms == 0 || f->now - harm->first_at < finish_ms) /* the objective has changed */
        return true;
    int64_t until = f->now - finish_ms / 2 - 1;
    const bool is_backlog = is_about_waiting(incident) && takes_lateness(s, incident, f->now);
    if (!(is_newest || is_backlog) || (!incident->is_active && incident->has_removal))
        until = MIN(until, harm->last_at);
    return (incident->has_removal || s->succeeded_at >= harm->harmed_at) &&
           !has_message_due(f, harm->first_at, until);
}

/* The due time of the newest message that an open incident has reported as late, or 0. */
static int64_t newest_reported_at(const struct incident_state *s) {
    int64_t newest = 0;
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++)
        newest = x->kind == INCIDENT_LATE ? MAX(newest, x->harm.last_at) : newest;
    return newest;
}

static void review_late(struct incident_state *s, const struct incident_facts *f) {
    for (uint32_t i = s->open_count; i-- > 0;)
        if (s->open[i].kind == INCIDENT_LATE &&
            late_has_ended(s, f, &s->open[i], s->open[i].harm.last_at == newest_reported_at(s)))
            triage_end_incident(s, &f->deaths, i, f->now);
    const int64_t reported_until = newest_reported_at(s);
    if (f->newest_late_at > reported_until) {
        const struct harm harm = {.first_at = MAX(f->oldest_due_at, reported_until + 1),
                                  .last_at = f->newest_late_at,
                                  .harmed_at = f->now};
        add_late_harm(s, f, harm, f->newest_late_subject(f->ctx));
    }
    if (f->drops.late_since != 0) {
        const struct harm harm = {.first_at = f->drops.since, .harmed_at = f->drops.last_at};
        add_late_harm(s, f, harm, (struct late_subject){.reason = f->drops_reason});
    }
}

/* -- schedules --------------------------------------------------------------------------------- */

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

/* The due time of the schedule's first dead run since its last success. */
static int64_t first_dead_due_at(const struct incident_state *s, const struct schedule_facts *x,
                                 int64_t now) {
    for (const struct awaited_run *run = s->awaited; run < s->awaited + s->awaited_count; run++)
        if (run->schedule == x->schedule && x->succeeded_at <= run->due_at)
            return MIN(run->due_at, now);
    return MIN(x->dead_due_at, now);
}

static void review_schedules(struct incident_state *s, const struct incident_facts *f) {
    for (uint32_t i = s->open_count; i-- > 0;)
        if (s->open[i].kind == INCIDENT_SCHEDULE && !is_still_broken(&s->open[i], f))
            triage_end_incident(s, &f->deaths, i, f->now);
    struct awaited_run *awaited = NULL;
    uint32_t awaited_count = 0;
    for (const struct schedule_facts *x = f->schedules; x < f->schedules + f->schedule_count; x++) {
        if ((!x->is_dead && x->overdue == 0) || x->is_acknowledged ||
            find_schedule(s, x->schedule) != NULL)
            continue;
        const int64_t due_at = first_dead_due_at(s, x, f->now);
        if (x->next_due_at != 0 && MAX(x->next_due_at, f->now) < due_at + f->objectives.finish_ms) {
            awaited = mem_grow(awaited, (awaited_count + 1) * sizeof *awaited);
            awaited[awaited_count++] = (struct awaited_run){x->schedule, due_at};
            continue;
        }
        const struct harm harm = {
            .first_at = x->overdue, .last_at = x->overdue, .harmed_at = f->now};
        struct objective_incident *incident =
            incident_list_open(s, INCIDENT_SCHEDULE, f->now, harm);
        incident->schedule = x->schedule;
        incident->first_error = f->schedule_error(f->ctx, incident);
        share_page(s, f, incident, !f->lacks_workers);
    }
    free(s->awaited);
    s->awaited = awaited;
    s->awaited_count = awaited_count;
}

/* -- silence ----------------------------------------------------------------------------------- */

/* An active incident explains a silence already, unless a success has followed its schedule's fault or its deaths have stopped. */
static bool is_silence_explained(const struct incident_state *s, const struct incident_facts *f) {
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        const bool is_about_deaths = x->kind == INCIDENT_UNATTENDED || x->kind == INCIDENT_DYING;
        const bool is_over =
            x->kind == INCIDENT_SCHEDULE
                ? x->opened_at <= s->succeeded_at
                : is_about_deaths && f->now - x->harm.harmed_at >= f->objectives.success_ms;
        if (x->is_active && !is_over)
            return true;
    }
    return false;
}

static void review_silence(struct incident_state *s, const struct incident_facts *f) {
    const int64_t success_ms = f->objectives.success_ms;
    s->silent_from = success_ms == 0       ? 0
                     : s->silent_from == 0 ? f->now
                                           : MAX(s->silent_from, s->succeeded_at);
    const struct objective_incident *silent =
        incidents_find_active(s, INCIDENT_SILENT, ERROR_MIXED);
    const bool is_missed = success_ms != 0 && f->now - s->silent_from >= success_ms;
    if (is_missed && !is_silence_explained(s, f))
        (void)incident_list_open(s, INCIDENT_SILENT, f->now, (struct harm){.harmed_at = f->now});
    else if (!is_missed && silent != NULL && s->succeeded_at < silent->opened_at)
        incident_list_end(s, (uint32_t)(silent - s->open)); /* the objective has changed */
}

/* -- the review -------------------------------------------------------------------------------- */

static void check_invariants(const struct incident_state *s) {
    assert(incidents_count_active(s, INCIDENT_LATE) <= 1 &&
           incidents_count_active(s, INCIDENT_SILENT) <= 1); /* I2 */
    assert(incidents_count_active(s, INCIDENT_DYING) <= DYING_ACTIVE_MAX);
    for (uint32_t i = 0; i < s->open_count; i++) { /* I5 */
        assert(s->open[i].page <= s->open[i].id && s->open[i].last_id <= s->last_id);
        assert(i == 0 || s->open[i - 1].id < s->open[i].id);
    }
}

void incidents_judge(struct incident_state *s, const struct incident_facts *f) {
    incidents_advance(s, &f->deaths, f->now);
    review_late(s, f);
    outage_review(s, f);
    deaths_review(s, f);
    review_schedules(s, f);
    triage_review(s, f);
    review_silence(s, f);
    s->must_count_letters = false;
    check_invariants(s);
}

void incidents_adopt_excess(struct incident_state *s, const struct death_excess *x,
                            const struct incident_facts *f) {
    const uint64_t deaths = (uint64_t)(x->amount / EXCESS_PER_LETTER) + x->minute.died;
    if (deaths == 0)
        return;
    const struct harm harm = {
        .first_at = x->began_at, .last_at = f->now, .harmed_at = x->died_at, .deaths = deaths};
    struct objective_incident *incident = incident_list_open(
        s, INCIDENT_DYING, x->failing_since != 0 ? x->failing_since : f->now, harm);
    incident->is_active = false;
    incident->letters = MIN(f->count_letters(f->ctx, incident), deaths);
    incident->harm.lost = deaths - incident->letters;
}

/* -- results ----------------------------------------------------------------------------------- */

bool incident_covers(const struct objective_incident *incident, struct error_id error,
                     int64_t died_at) {
    return incident->kind == INCIDENT_DYING && harm_covers(&incident->harm, error, died_at);
}

bool incident_has_only_drops(const struct objective_incident *incident) {
    return incident->kind == INCIDENT_LATE && incident->harm.last_at == 0;
}

struct death_excess incidents_as_excess(const struct incident_state *s, struct death_limit limit) {
    struct death_excess x = {.amount = MAX(s->excess, 0), .minute_end = s->minute_end};
    for (uint32_t i = 0; i < s->open_count; i++) {
        const struct objective_incident *incident = &s->open[i];
        const struct harm *harm = &incident->harm;
        if (incident->kind != INCIDENT_DYING)
            continue;
        if (limit.allowed == 0)
            x.amount += (int64_t)MAX(incident->letters + harm->lost, 1) * EXCESS_PER_LETTER;
        x.began_at = x.failing_since == 0 ? harm->first_at : MIN(x.began_at, harm->first_at);
        x.failing_since = x.failing_since == 0 ? MAX(incident->opened_at, 1) : x.failing_since;
        x.died_at = MAX(x.died_at, harm->harmed_at);
        x.total = incident->counts.died > x.total.died ? incident->counts : x.total;
    }
    return x;
}
