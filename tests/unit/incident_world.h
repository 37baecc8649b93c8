/* A queue's incidents without an engine, and the steps of the scripts in test_incidents.c. */
#pragma once

#include "check.h"
#include "health/incident_digest.h"

#include <stdlib.h>
#include <string.h>

enum { MINUTE = 60 * 1000, LETTERS_MAX = 4096 };
#define START INT64_C(1800000000000) /* a whole minute */

struct world {
    struct incident_state state;
    struct incident_facts facts;
    struct schedule_facts schedules[26];
    struct stored_letter {
        char error;
        int64_t died_at;
        enum { HERE, ELSEWHERE, DEAD_ELSEWHERE } place;
    } letters[LETTERS_MAX]; /* by id */
    size_t letter_count;
    int64_t due_times[64]; /* of the unfinished messages, the oldest first */
    size_t due_count;
    struct cause {
        int64_t acknowledged_until, attended_until;
        bool is_muted;
    } causes[128]; /* by the name of the error */
    struct overdue_cause overdue[128];
    char failing;            /* the error of the late messages and the runs */
    enum late_reason reason; /* of the newest late message */
    int64_t first_failed_at; /* of the messages that await a retry, or 0 */
};

static struct error_id error_named(char name) {
    return (struct error_id){.cause = (uint64_t)name, .title_hash = (uint64_t)name};
}

static bool is_unattended(const struct world *w, const struct stored_letter *l) {
    const struct cause *cause = &w->causes[(int)l->error];
    return l->error != 0 && !cause->is_muted && l->died_at > cause->attended_until;
}

/* Of one error, or of all. */
static uint64_t count_unattended(const struct world *w, struct error_id error) {
    uint64_t count = 0;
    for (const struct stored_letter *l = w->letters; l < w->letters + w->letter_count; l++)
        count += is_unattended(w, l) &&
                 (error_id_is_mixed(error) || error.title_hash == (uint64_t)l->error);
    return count;
}

static uint64_t count_letters(void *ctx, const struct objective_incident *incident) {
    const struct world *w = ctx;
    if (incident->kind == INCIDENT_UNATTENDED)
        return count_unattended(w, incident->harm.error);
    uint64_t count = 0;
    for (const struct stored_letter *l = w->letters; l < w->letters + w->letter_count; l++) {
        const bool is_mixed = error_id_is_mixed(incident->harm.error);
        const struct error_id error = is_mixed ? incident->harm.error : error_named(l->error);
        count += l->error != 0 && l->place == HERE && incident_covers(incident, error, l->died_at);
    }
    return count;
}

static struct resent_outcomes count_resent(void *ctx, const struct resent_letters *r) {
    const struct world *w = ctx;
    struct resent_outcomes found = {0};
    for (const struct stored_letter *l = w->letters + r->first_id; l <= w->letters + r->last_id;
         l++) {
        found.unfinished += l->error != 0 && l->place == ELSEWHERE;
        found.unproven += l->error != 0 && l->place == DEAD_ELSEWHERE;
    }
    return found;
}

static int64_t newest_due_at(void *ctx, int64_t until) {
    const struct world *w = ctx;
    int64_t newest = 0;
    for (size_t i = 0; i < w->due_count && w->due_times[i] <= until; i++)
        newest = w->due_times[i];
    return newest;
}

static struct error_facts error_facts(void *ctx, struct error_id error, int64_t now) {
    const struct world *w = ctx;
    const uint64_t name = error.cause != 0 ? error.cause : error.title_hash;
    return (struct error_facts){
        .is_acknowledged = now < w->causes[name].acknowledged_until,
        .awaits_fix = now<w->causes[name].acknowledged_until, .is_placeholder = name == '?',
                          .is_muted = w->causes[name].is_muted,
                          .has_unattended_letters = count_unattended(w, error)> 0};
}

static uint64_t count_deaths(void *ctx, struct error_id error, int64_t from, int64_t until,
                             uint64_t max) {
    const struct world *w = ctx;
    uint64_t count = 0;
    for (const struct stored_letter *l = w->letters; l < w->letters + w->letter_count; l++)
        count += error.title_hash == (uint64_t)l->error && from < l->died_at && l->died_at <= until;
    return count < max ? count : max;
}

static uint64_t peak_deaths(void *ctx, struct error_id error, int64_t until) {
    const struct world *w = ctx;
    const struct stored_letter *end = w->letters + w->letter_count;
    uint64_t peak = 0;
    for (const struct stored_letter *first = w->letters; first < end; first++) {
        uint64_t count = 0;
        for (const struct stored_letter *l = first;
             l < end && l->died_at <= until &&
             l->died_at - first->died_at < (int64_t)SURGE_MINUTES * MINUTE;
             l++)
            count += error.title_hash == (uint64_t)l->error;
        peak = count > peak ? count : peak;
    }
    return peak;
}

static void list_overdue(struct world *w) {
    struct overdue_cause *listed[128] = {0};
    w->facts.overdue_count = 0;
    for (const struct stored_letter *l = w->letters; l < w->letters + w->letter_count; l++) {
        struct overdue_cause **cause = &listed[(int)l->error];
        if (*cause == NULL && is_unattended(w, l) && w->facts.objectives.triage_ms != 0 &&
            w->facts.now - l->died_at >= w->facts.objectives.triage_ms) {
            *cause = &w->overdue[w->facts.overdue_count++];
            **cause = (struct overdue_cause){error_named(l->error), .died_at = l->died_at};
        }
        if (*cause != NULL)
            (*cause)->last_died_at = l->died_at;
    }
}

static void succeed(struct world *w, uint64_t count) {
    incidents_advance(&w->state, &w->facts.deaths, w->facts.now);
    incidents_note_successes(&w->state, w->facts.now, count);
    w->facts.late_without_success = 0;
}

static struct death_note death_of(struct world *w, char error, int64_t died_at) {
    return (struct death_note){error_named(error),
                               .died_at = died_at,
                               .first_failed_at = w->first_failed_at,
                               .leaves_no_letter = error == '!',
                               .awaits_error = error == '?',
                               .is_placeholder = error == '?',
                               .is_acknowledged =
                                   died_at < w->causes[(int)error].acknowledged_until};
}

static void decide(struct world *w, char step, char error) {
    struct cause *cause = &w->causes[(int)error];
    if (step == 'u') {
        cause->is_muted = true;
    } else {
        cause->acknowledged_until = step == 'a' ? w->facts.now + INT64_C(1440) * MINUTE : 0;
        cause->attended_until = step == 'a' ? cause->acknowledged_until - 1 : w->facts.now;
    }
    w->state.must_count_letters = true;
}

static struct late_subject newest_late_subject(void *ctx) {
    const struct world *w = ctx;
    if (w->facts.lacks_workers)
        return (struct late_subject){.reason = LATE_NO_WORKER};
    return (struct late_subject){w->reason, error_named(w->failing)};
}

static struct error_id schedule_error(void *ctx, const struct objective_incident *incident) {
    (void)incident;
    return error_named(((const struct world *)ctx)->failing);
}

/* The error `?` awaits a report, and `!` leaves no letter. */
static void die(struct world *w, char error) {
    const struct death_note death = death_of(w, error, w->facts.now);
    incidents_note_death(&w->state, &w->facts.deaths, w->facts.now, &death);
    w->facts.deaths.retrying -= w->facts.deaths.retrying > 0;
    if (error != '!')
        w->letters[w->letter_count++] = (struct stored_letter){error, w->facts.now, HERE};
}

static void trickle(struct world *w, long minutes, char error) {
    for (; minutes > 0; minutes--, w->facts.now += MINUTE) {
        die(w, error);
        succeed(w, 1);
    }
}

/* Applies a step to the oldest letter with this error. */
static void change_letter(struct world *w, char step, char error) {
    struct stored_letter *l = w->letters;
    while (l->error != (step == 'e' ? '?' : error) || (step == 't' && l->place != HERE))
        l++;
    if (step == 'e') {
        const struct death_note death = death_of(w, error, l->died_at);
        incidents_note_late_error(&w->state, &w->facts.objectives, error_named('?'), &death);
        l->error = error;
    } else if (step == 'r') {
        CHECK(incidents_note_repeat(&w->state, &w->facts.objectives, error_named(error), l->died_at,
                                    w->facts.now));
        l->died_at = w->facts.now;
    } else if (step == 't') {
        const uint64_t id = (uint64_t)(l - w->letters);
        const struct resent_letters letter = {
            error_named(error),     l->died_at, l->died_at, id, id, .count = 1,
            .sent_at = w->facts.now};
        incidents_note_resent(&w->state, &letter);
        l->place = ELSEWHERE;
    } else if (step == 'f') {
        l->place = DEAD_ELSEWHERE;
    } else {
        if (step == 'x')
            incidents_note_removal(&w->state, 0, l->died_at);
        else
            incidents_note_lost_letter(&w->state, error_named(error), l->died_at);
        l->error = 0;
    }
}

static void change_due_times(struct world *w, long count, char step) {
    struct incident_facts *f = &w->facts;
    if (strchr("LHBPQ", step) != NULL) {
        w->reason = step == 'H'                      ? LATE_RUNNING
                    : step == 'B'                    ? LATE_BLOCKED
                    : step == 'P'                    ? LATE_POSTPONED
                    : step == 'Q' || w->failing == 0 ? LATE_BACKLOG
                                                     : LATE_RETRYING;
        w->due_times[w->due_count++] = f->now - f->objectives.finish_ms;
    } else if (step == 'O') {
        w->due_count = count > 0;
        w->due_times[0] = f->now - count * MINUTE;
    } else if (step == 'F') {
        memmove(w->due_times, w->due_times + 1, --w->due_count * sizeof *w->due_times);
    } else {
        w->due_count--;
    }
    f->oldest_due_at = w->due_count > 0 ? w->due_times[0] : 0;
    f->newest_late_at = newest_due_at(w, f->now - f->objectives.finish_ms);
}

static void change_schedule(struct world *w, long count, char step, char name) {
    const struct incident_facts *f = &w->facts;
    w->schedules[name - 'A'] =
        (struct schedule_facts){.schedule = (uint64_t)name,
                                .is_dead = step == 'D',
                                .dead_due_at = step == 'D' ? f->now : 0,
                                .next_due_at = step == 'D' ? f->now + count * MINUTE : 0,
                                .overdue = step == 'V' ? f->now - MINUTE : 0,
                                .has_unfinished_run = step == 'V' || step == 'U',
                                .succeeded_at = step == 'S' ? f->now : 0};
}

/* A step is a count, a verb, and for most verbs the name of an error or a schedule. */
static void take_step(struct world *w, long count, char step, char name) {
    struct incident_facts *f = &w->facts;
    switch (step) {
    case 'm': /* minutes pass, with one review at their end */
        f->now += count * MINUTE;
        break;
    case 's': /* successes */
        succeed(w, (uint64_t)count);
        break;
    case 'd': /* deaths */
        while (count-- > 0)
            die(w, name);
        break;
    case 'p': /* minutes pass with a death and a success in each */
        trickle(w, count, name);
        break;
    case 'R': /* so many messages await a retry; each death is one of them */
        f->deaths.retrying = (uint64_t)count;
        w->first_failed_at = f->now;
        break;
    case 'a': /* a person acknowledges a cause, */
    case 'u': /* mutes it, */
    case 'z': /* or resolves it */
        decide(w, step, name);
        break;
    case 'W': /* the workers go or return */
        f->lacks_workers = !f->lacks_workers;
        break;
    case 'E': /* from now on, late messages and runs have this error */
        w->failing = name;
        break;
    case 'G': /* so many late messages have failed without a success since */
        f->late_without_success = (uint64_t)count;
        break;
    case 'x': /* an operator removes letters, or they succeed, */
    case 't': /* they are sent to another queue, */
    case 'f': /* they fail there, */
    case 'l': /* retention removes them, */
    case 'r': /* their redrive fails, */
    case 'e': /* or a report gives them an error */
        while (count-- > 0)
            change_letter(w, step, name);
        break;
    case 'L': /* a message becomes late while it waits or is retried, */
    case 'H': /* while it runs, */
    case 'B': /* while it is blocked, */
    case 'P': /* while it is postponed, */
    case 'Q': /* or while it waits behind failures; */
    case 'F': /* the first late message finishes, */
    case 'N': /* or the newest; */
    case 'O': /* the oldest message is so many minutes old, and none is late */
        change_due_times(w, count, step);
        break;
    case 'X': /* an operator removes a late message */
        incidents_note_removal(&w->state, START - f->objectives.finish_ms, 0);
        break;
    case 'C': /* the queue only collects letters */
        w->state.lacks_successes = true;
        break;
    case 'D': /* a run dies, and the next is due in so many minutes, */
    case 'V': /* a schedule is overdue, */
    case 'U': /* a later run is only enqueued, */
    case 'S': /* or a run succeeds */
        change_schedule(w, count, step, name);
        break;
    default:
        abort();
    }
}

/* "late dying:A dying:B+ (dying:C)": `+` shares the page before it, and parentheses mark an inactive one. An incident of the kind
 * INCIDENT_UNATTENDED is "kept". */
static void describe(const struct incident_state *s, struct buf *out) {
    static const char *const kinds[] = {"late", "dying:", "silent", "schedule:", "kept:"};
    for (const struct objective_incident *x = s->open; x < s->open + s->open_count; x++) {
        buf_printf(out, "%s%s%s", x > s->open ? " " : "", x->is_active ? "" : "(", kinds[x->kind]);
        if (x->kind == INCIDENT_DYING || x->kind == INCIDENT_UNATTENDED)
            buf_add_byte(out, error_id_is_mixed(x->harm.error) ? '*'
                                                               : (uint8_t)x->harm.error.title_hash);
        if (x->kind == INCIDENT_SCHEDULE)
            buf_add_byte(out, (uint8_t)x->schedule);
        buf_printf(out, "%s%s", x->page != x->id ? "+" : "", x->is_active ? "" : ")");
    }
    buf_add_byte(out, '\0');
}

static struct world *world_new(const struct objectives *objectives) {
    struct world *w = calloc(1, sizeof *w);
    if (w == NULL)
        abort();
    w->facts = (struct incident_facts){
        .now = START,
        .objectives = *objectives,
        .schedules = w->schedules,
        .schedule_count = 26,
        .newest_due_at = newest_due_at,
        .count_letters = count_letters,
        .count_resent = count_resent,
        .deaths = {&w->facts.objectives, 0, error_facts, peak_deaths, count_deaths, w},
        .overdue_causes = w->overdue,
        .newest_late_subject = newest_late_subject,
        .schedule_error = schedule_error,
        .ctx = w};
    incidents_judge(&w->state, &w->facts);
    return w;
}

static void world_free(struct world *w) {
    incidents_release(&w->state);
    free(w);
}

static void play(struct world *w, const char *script) {
    while (*script != '\0') {
        char *rest;
        const long count = strtol(script, &rest, 10);
        const char name = rest[1] != ' ' ? rest[1] : '\0';
        take_step(w, rest == script ? 1 : count, rest[0], name);
        list_overdue(w);
        incidents_judge(&w->state, &w->facts);
        script = rest + (name != '\0' ? 2 : 1);
        script += *script == ' ';
    }
}
