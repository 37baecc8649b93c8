/* The incidents of a queue, as a table. Each row is a script of steps, and the incidents that are open after it. */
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
    char failing; /* the error of the late messages and the runs */
};

static struct error_id error_named(char name) {
    return (struct error_id){.cause = (uint64_t)name, .title_hash = (uint64_t)name};
}

static bool is_unattended(const struct world *w, const struct stored_letter *l) {
    const struct cause *cause = &w->causes[(int)l->error];
    return w->facts.objectives.triage_ms != 0 && l->error != 0 && !cause->is_muted &&
           l->died_at > cause->attended_until;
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
    return (struct error_facts){.is_acknowledged = now < w->causes[name].acknowledged_until,
                                .is_placeholder = name == '?',
                                .is_muted =
                                    w->facts.objectives.triage_ms != 0 && w->causes[name].is_muted,
                                .has_unattended_letters = count_unattended(w, error) > 0};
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
        if (*cause == NULL && is_unattended(w, l) &&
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
}

static struct death_note death_of(struct world *w, char error, int64_t died_at) {
    return (struct death_note){error_named(error),
                               .died_at = died_at,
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

static struct error_id error_of(void *ctx, const struct objective_incident *incident) {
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
    if (step == 'L' || step == 'H') {
        f->is_newest_late_running = step == 'H';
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
        for (; count > 0; count--, f->now += MINUTE) {
            die(w, name);
            succeed(w, 1);
        }
        break;
    case 'R': /* so many messages await a retry; each death is one of them */
        f->deaths.retrying = (uint64_t)count;
        break;
    case 'a': /* a person acknowledges a cause, */
    case 'u': /* mutes it, */
    case 'z': /* or resolves it */
        decide(w, step, name);
        break;
    case 'W': /* the workers are gone */
        f->lacks_workers = true;
        break;
    case 'E': /* from now on, late messages and runs have this error */
        w->failing = name;
        f->newest_late_error = error_named(name);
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
    case 'L': /* a message becomes late while it waits, */
    case 'H': /* or while it runs; */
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
    w->facts =
        (struct incident_facts){.now = START,
                                .objectives = *objectives,
                                .schedules = w->schedules,
                                .schedule_count = 26,
                                .newest_due_at = newest_due_at,
                                .count_letters = count_letters,
                                .count_resent = count_resent,
                                .deaths = {&w->facts.objectives, 0, error_facts, peak_deaths, w},
                                .overdue_causes = w->overdue,
                                .error_of = error_of,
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

#define TRIAGE                                                                                     \
    .finish_ms = INT64_C(10) * MINUTE, .triage_ms = INT64_C(1440) * MINUTE, .has_dead_share = true
static const struct objectives triage = {TRIAGE, .dead_share = 0.1}, triage_zero = {TRIAGE};
static const struct objectives none = {0}, zero = {.has_dead_share = true},
                               tenth = {.has_dead_share = true, .dead_share = 0.1},
                               hourly = {.has_dead_per_hour = true, .dead_per_hour = 60},
                               finish = {.finish_ms = INT64_C(10) * MINUTE},
                               all = {.finish_ms = INT64_C(10) * MINUTE,
                                      .success_ms = INT64_C(60) * MINUTE,
                                      .has_dead_share = true};

static const struct {
    const struct objectives *objectives;
    const char *script, *expected;
} rows[] = {
    {&none, "50dA 1m", ""},

    /* Late */
    {&finish, "L", "late"},
    {&finish, "L 1m L 40m L", "late"},
    {&finish, "L 1m 6O s", "late"},
    {&finish, "L 1m 5O s", ""},
    {&finish, "L 1m dA 0O 600m", "late"}, /* I4 */
    {&finish, "L 1m 0O X", ""},
    {&finish, "L 1m X", "late"},
    {&finish, "L 1m X dA 0O", "late"},
    {&finish, "L 1m dA 0O xA", ""},
    {&finish, "dA 1m L 1m xA 0O", "late"},
    {&finish, "L 1m s 29m L", "late"},
    {&finish, "L 1m s 30m L", "(late) late"}, /* I3 */
    {&finish, "L 1m s 30m L 1m 0O s", ""},
    {&finish, "L 99m s 10m L", "late"},
    {&finish, "L 99m s 11m L", "(late) late"},
    {&finish, "H 9m H 5m L 9m L 9m H 9m L", "late"},
    {&finish, "H 6m L 9m H 9m L", "(late) late"},
    {&finish, "H 6m L 1m N s", "(late)"}, /* I8 */
    {&finish, "H 6m L 1m N", "(late) late"},
    {&finish, "H 6m L 1m N s 6m L", "(late) late"},
    {&finish, "H 6m L 1m F s", "late"},

    /* A share of 0 */
    {&zero, "dA", ""}, /* I7 */
    {&zero, "dA 1m", "dying:A"},
    {&zero, "dA xA 1m", ""},
    {&zero, "2dA 1m xA 1000s 9999m", "(dying:A)"}, /* I4 */
    {&zero, "2dA 1m 2xA", ""},
    {&zero, "dA 600m dA 1m", "dying:A"},
    {&zero, "dA 1m s 29m dA 1m", "dying:A"},
    {&zero, "dA 1m s 30m dA 1m", "(dying:A) dying:A"},
    {&zero, "dA 1m s 30m dA 1m xA", "dying:A"},
    {&zero, "dA 1m s 30m rA 1m", "(dying:A)"},
    {&zero, "dA 2dB 1m", "dying:B dying:A+"},
    {&zero, "dA 5m dB 1m", "dying:A dying:B+"},
    {&zero, "dA 6m dB 1m", "dying:A dying:B"},
    {&zero, "dA 3m dB 3m dC 1m", "dying:A dying:B+ dying:C"},
    {&zero, "dA 9m dB 9m dC 9m dD 9m dE 1m", "dying:A dying:B dying:C dying:*"}, /* I2 */
    {&zero, "dA dB dC dD 20m dE 1m", "dying:A dying:B+ dying:C+ dying:D+ dying:E"},
    {&zero, "dA 9m dB 9m dC dD 9m dE 1m", "dying:A dying:B dying:C dying:D+ dying:*"},
    {&zero, "dA dB dC dD dE dF dG dH dI dJ dK dL dM dN 1m",
     "dying:A dying:B+ dying:C+ dying:D+ dying:E+ dying:F+ dying:G+ dying:H+ dying:I+ dying:J+ dying:K+ dying:L+ dying:*+"},
    {&zero, "d! 1439m", "dying:!"},
    {&zero, "d! 1440m", ""},
    {&zero, "dA 1m lA 1438m", "dying:A"},
    {&zero, "dA lA 1440m", ""},

    /* Letters in other queues */
    {&zero, "dA 60m dB 1m tA tB xB", "dying:A"}, /* I8 */
    {&zero, "dA 60m dB 1m tA tB xA", "dying:B"},
    {&zero, "dA tA 9999m", "dying:A"},
    {&zero, "2dA 1m 2tA xA", "dying:A"},
    {&zero, "dA 9999m tA fA 1439m", "dying:A"},
    {&zero, "dA 9999m tA fA 1440m", ""},

    /* Surges */
    {&zero, "28pA 99dA 1m", "dying:A"},
    {&zero, "29pA 99dA 1m", "(dying:A) dying:A"},
    {&zero, "28pA 99dA 600m", "(dying:A) dying:A"},
    {&zero, "60pA 45dA 1m", "dying:A"},
    {&zero, "60pA 46dA 1m", "(dying:A) dying:A"},
    {&zero, "60pA 46dA 1m 999dA 1m", "(dying:A) dying:A"},
    {&zero, "60pA 46dA 1m 56xA", "dying:A"},
    {&zero, "dA 99m 10dA 1m", "dying:A"},
    {&zero, "dA 99m 11dA 1m", "(dying:A) dying:A"},
    {&zero, "50dA 64m 99dA 1m", "dying:A"},
    {&zero, "50dA 65m 99dA 1m", "(dying:A) dying:A"},
    {&tenth, "20dA 70pA 99dA 20m", "(dying:A) dying:A"},
    {&tenth, "20dA 70pA 99dA 20m 200s 1m", ""},
    {&tenth, "999dA 120m 20dA 280s 1m", "dying:A"},
    {&tenth, "999dA 120m 20dA 279s 1m", "(dying:A) dying:A"},

    /* Acknowledged causes */
    {&zero, "dA 1m aA s 1439m", "dying:A"},
    {&zero, "dA 1m aA s 1440m", "(dying:A)"},
    {&zero, "dA 1m aA s 60m zA 1m", "(dying:A)"},
    {&zero, "aA dA 1m s 60m dA 1m", ""},
    {&zero, "aA dA 1440m dA 1m", "dying:A"},
    {&zero, "aA dA dB 1m", "dying:B"},
    {&zero, "dA 1m aB s 60m", "(dying:A)"},
    {&zero, "dA 1m aA xA zA", ""},
    {&zero, "dA 1m s 40m aA 60m dA 1m", "(dying:A)"}, /* I3 */
    {&zero, "30dA 1m s 40m aA 299dA 1m", "(dying:A)"},
    {&zero, "30dA 1m s 40m aA 300dA 1m", "(dying:A) dying:A"},
    {&zero, "dA 1m aA 60m 11dA 1m s 60m 11xA 1m", "(kept:A) dying:A"},
    {&zero, "dA 9m aA dB 9m aB dC 9m aC dD 9m dE 1m", "dying:A dying:B dying:C dying:D dying:E"},
    {&tenth, "20dA 9m aA 20dB 9m aB 20dC 9m aC 20dD 9m 20dE 1m",
     "dying:A dying:B dying:C dying:D dying:E"},
    {&all, "dA 1m aA s 60m", "dying:A silent"},
    {&all, "s 1m dA 1m aA 60m", "dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 299dA 1m", "dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m", "(dying:A) dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m 999s 600m 999dA 1m", "(dying:A) dying:A"},
    {&tenth, "30dA 1m aA 999s 600m 300dA 1m 999s zA 1m", ""},
    {&tenth, "30dA 1m aA 999s 600m zA 1m", ""},
    {&tenth, "30dA 1m 999s 600m aA 299dA 1m", ""}, /* without an incident */
    {&tenth, "30dA 1m 999s 600m aA 300dA 1m", "dying:A"},
    {&tenth, "aA 200pA", ""},
    {&tenth, "aA 200pA 50dA 1m", "dying:A"},
    {&tenth, "10dA 1m aA 5dB 1m", ""},
    {&finish, "EA L aA F s 600m", "(kept:A)"}, /* I9 */
    {&finish, "EA L aA F s 1440m", ""},
    {&finish, "EA L aA F s zA", ""},
    {&none, "EA DB aA SB", "(kept:A)"},
    {&all, "EA L aA 5m 99dA 1m", "late"},

    /* Credit for the messages that await a retry */
    {&tenth, "20R 980s 4m 20dA 1m", ""},
    {&tenth, "100R 900s 4m 100dA 1m", ""},
    {&tenth, "120R 880s 4m 120dA 1m", "dying:A"},
    {&tenth, "5R 9999s 4m 30dA 1m", "dying:A"},
    {&tenth, "20R 980s 1m 0R 1m 20dA 1m", "dying:A"},
    {&tenth, "20R 980s 4m 20d? 5m", ""},
    {&hourly, "20R 60m 20dA 1m", "dying:A"},

    /* Unattended letters */
    {&triage, "dA 1439m", ""},
    {&triage, "dA 1440m", "kept:A"},
    {&triage, "dA 1m s 1440m", "(kept:A)"},
    {&triage, "dA 1440m xA", ""},
    {&triage, "dA 1440m zA", ""},
    {&triage, "dA 1440m uA", ""},
    {&triage, "dA 1440m aA 1439m", "kept:A"},
    {&triage, "dA 1440m aA dA 1440m", ""},
    {&triage, "dA 1m aA 9999m", ""},
    {&triage, "dA 5m dB 1435m 5m", "kept:A kept:B+"},
    {&triage, "dA 6m dB 1434m 6m", "kept:A kept:B"},
    {&triage_zero, "dA 1m s 9999m", "(dying:A)"},

    /* One page for one problem */
    {&triage, "30dA 1m 999s 9999m", "(kept:A)"},
    {&triage, "30dA 1m 999s 1400m 30dA 1m 999s 1400m 299dA 1m", "kept:A"},
    {&triage, "30dA 1m 999s 1400m 300dA 1m", "kept:A dying:A"},
    {&triage, "30dA 1m 999s 1441m 30dA 1m", "(kept:A) dying:A"},
    {&triage, "30dA 2000m 30dA 1m", "dying:A"},
    {&triage, "30dA 1m 999s 600m 30dB 1m", "kept:A dying:B"},
    {&triage, "30d? 2m 999s 40m 30d? 2m", "(kept:?) dying:?"},
    {&triage, "EA L F dA s 600m L", "kept:A late+"},
    {&triage, "EA L F dA s 600m L F s", "kept:A"},
    {&triage, "EA L F dA s 600m EB L", "kept:A late"},
    {&triage, "EA L F dA s 600m W L", "kept:A late"},
    {&triage, "EA L F dA s 600m L 6m W L", "kept:A (late+) late"},
    {&triage, "EA L F dA s 600m L 6m EB L", "kept:A (late+) late"},
    {&triage, "EA L 60m 99dA 1m", "late dying:A+"},
    {&triage, "EA 99DB dA SB 600m 99DB", "kept:A schedule:B+"},
    {&triage_zero, "EA L 29m s dA 1m", "late dying:A+"},
    {&triage_zero, "dA 1m s 40m dA 1m", "(dying:A) dying:A"},

    /* Outages of a known cause */
    {&tenth, "aA 1m s 1m 5dA 29m 5dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 29m 6dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 30m 6dA", "dying:A"},
    {&tenth, "aA 1m s 1m 5dA 15m s 15m 6dA 1m", ""},
    {&tenth, "aA 1m s 1m 5dA 30m 6dA 99m s 99m 9dA 30m 9dA 1m", "dying:A"},
    {&tenth, "C aA 1m 5dA 30m 6dA 1m", ""},
    {&triage, "dA 1m s 1000m dA 440m 1m s 1m 5dA 30m 6dA", "kept:A dying:A"},
    {&triage, "30dA 1m 999s 600m 5dA 30m 6dA 1m", "kept:A"},

    /* Muted causes */
    {&triage, "uA 20dA 1m", "dying:A"},
    {&triage, "uA 20dA dB 1m", "dying:B"},
    {&triage, "uA 20dA dB 9m 20dA 1m", "dying:B dying:A+"},
    {&triage, "uA 20dA 1m 999s 1m", ""},
    {&tenth, "uA 20dA dB 1m", "dying:A"},

    /* Errors that are reported late */
    {&zero, "d? eA 1m", "dying:A"},
    {&zero, "d? 10m eA 10m", "dying:A"},
    {&zero, "dA 10m d? 4m eA 10m", "dying:A"},
    {&zero, "dA 10m d? 2m eB 1m", "dying:A dying:B"},
    {&zero, "dA 10m d? 6m", "dying:A dying:?"},

    /* A share above 0 */
    {&tenth, "20dA 80s 1m", ""},
    {&tenth, "20dA 80s 1m dA 4s 1m", "dying:A"},
    {&tenth, "1000s 1m 12dA 1m", "dying:A"},
    {&tenth, "5dA 9dB 1m", "dying:B"},
    {&tenth, "50dA 1m 199s 1m", "dying:A"},
    {&tenth, "50dA 1m 200s 1m", ""},
    {&tenth, "50dA 1m s 29m", "dying:A"},
    {&tenth, "50dA 1m s 30m", ""},
    {&tenth, "50dA 9999m", "dying:A"},
    {&tenth, "50dA 1m 50xA", ""},
    {&tenth, "999dA 10m 11dB 1m", "dying:A"},
    {&tenth, "999dA 10m 12dB 1m", "dying:A dying:B"},
    {&tenth, "50dA 1m 50dB 1m 50dC 1m 50dD 1m", "dying:A dying:B+ dying:C+ dying:*+"},
    {&tenth, "dB dC dD dE dF dG dH dI dJ dK dL dM dN dO dP dQ dR dS dT dU dV dW dX dY dZ 3dA 1m",
     "dying:A"},

    /* Deaths per hour */
    {&tenth, "C dA 60m dA 60m dA 60m dA 60m dA 60m dA 60m dA 60m 9dA 1m", ""},
    {&tenth, "C 10dA 1m", ""},
    {&tenth, "C 11dA 30m", "dying:A"},
    {&tenth, "C 11dA 31m", ""},
    {&zero, "C dA 31m dA 1m", "(dying:A) dying:A"},
    {&hourly, "11dA 1m", ""},
    {&hourly, "12dA 1m", "dying:A"},

    /* Silent */
    {&all, "59m", ""},
    {&all, "60m", "silent"},
    {&all, "30m s 59m", ""},
    {&all, "60m s", "silent"},
    {&all, "60m s 1m", ""},
    {&all, "L 600m", "late"},
    {&all, "dA 1m s 60m", "(dying:A) silent"},
    {&all, "60m L", "silent late"},
    {&all, "99DA 60m", "schedule:A"},
    {&all, "99DA 1m s 60m", "schedule:A silent"},

    /* Schedules */
    {&none, "DA DB", "schedule:A schedule:B"},
    {&none, "DA DB SA", "schedule:B"},
    {&none, "DA UA", ""},
    {&finish, "VA 1m UA", "schedule:A"},
    {&finish, "VA 1m SA", ""},
    {&finish, "10DA", "schedule:A"},
    {&finish, "9DA 9m", ""},
    {&finish, "9DA 10m", "schedule:A"},
    {&finish, "4DA 4m 4DA 3m", ""},
    {&finish, "4DA 4m 4DA 4m 4DA", "schedule:A"},
    {&finish, "4DA 4m SA 4m 4DA 9m", ""},

    /* Pages with several kinds */
    {&all, "EA L VB dA 1m", "late schedule:B+ dying:A+"},
    {&all, "EA dA 6m L", "dying:A late+"},
    {&all, "EA dA 7m L", "dying:A late"},
    {&all, "EB L dA 1m", "late dying:A"},
    {&all, "L VB dA 1m", "late schedule:B+ dying:A"},
    {&all, "VB 1m L", "schedule:B late+"},
    {&all, "L 60m VB", "late schedule:B+"},
    {&all, "L 99DB", "late schedule:B"},
    {&all, "E? 99DB d? eA 1m", "schedule:B dying:A+"},
    {&none, "EA DA DB 6m DC", "schedule:A schedule:B+ schedule:C"},
};

static void each_script_leaves_its_incidents(void) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct world *w = world_new(rows[i].objectives);
        struct buf text = {.max = SIZE_MAX};
        play(w, rows[i].script);
        describe(&w->state, &text);
        if (strcmp((const char *)text.p, rows[i].expected) != 0)
            printf("# \"%s\" leaves \"%s\"\n", rows[i].script, (const char *)text.p);
        CHECK(strcmp((const char *)text.p, rows[i].expected) == 0);
        buf_release(&text);
        world_free(w);
    }
}

static void only_an_incident_that_would_keep_a_letter_takes_its_next_death(void) {
    struct world *w = world_new(&zero);
    play(w, "9m dA 9m");
    CHECK(!incidents_note_repeat(&w->state, &zero, error_named('B'), START, w->facts.now));
    CHECK(!incidents_note_repeat(&w->state, &tenth, error_named('B'), 0, w->facts.now));
    CHECK(incidents_note_repeat(&w->state, &zero, error_named('B'), w->letters[0].died_at,
                                w->facts.now));
    world_free(w);
}

/* I6 */
static void old_incidents_merge_and_keep_their_letters(void) {
    struct world *w = world_new(&zero);
    for (int i = 0; i < 3 * INCIDENT_INACTIVE_MAX; i++) {
        play(w, i % 2 == 0 ? "s 40m dA 1m" : "s 40m dB 1m");
        const struct objective_incident *newest = &w->state.open[w->state.open_count - 1];
        CHECK(newest->opened_at == w->facts.now && newest->page == newest->id);
    }
    CHECK_EQ(w->state.open_count, INCIDENT_INACTIVE_MAX);
    play(w, "24xA 23xB");
    CHECK_EQ(w->state.open_count, 1);
    world_free(w);
}

static void outages_with_many_errors_end_no_older_page(void) {
    struct world *w = world_new(&zero);
    for (int i = 1; i <= INCIDENT_INACTIVE_MAX - 1; i++) {
        play(w, "s 40m dA dB dC dD dE dF dG dH dI dJ dK dL dM 1m");
        int pages = 0;
        for (uint32_t k = 0; k < w->state.open_count; k++)
            pages += w->state.open[k].page == w->state.open[k].id;
        CHECK_EQ(pages, i);
        CHECK(w->state.open_count <= 28);
    }
    world_free(w);
}

static void any_number_of_overdue_causes_share_a_page(void) {
    struct world *w = world_new(&triage);
    for (char name = 'A'; name <= 'Z'; name++)
        play(w, (char[]){'d', name, ' ', '9', 's', '\0'});
    play(w, "1440m 60m 60m");
    CHECK_EQ(w->state.open_count, INCIDENT_INACTIVE_MAX);
    for (uint32_t i = 0; i < w->state.open_count; i++)
        CHECK_EQ(w->state.open[i].page, w->state.open[0].id);
    world_free(w);
}

static void schedules_share_a_page_at_the_limit(void) {
    struct world *w = world_new(&none);
    for (char name = 'A'; name <= 'Z'; name++)
        play(w, (char[]){'D', name, '\0'});
    unsigned pages = 0;
    for (uint32_t i = 0; i < w->state.open_count; i++)
        pages += w->state.open[i].page == w->state.open[i].id;
    CHECK_EQ(w->state.open_count, 26);
    CHECK_EQ(pages, INCIDENT_SCHEDULE_PAGES_MAX);
    CHECK(w->state.open[25].page == w->state.open[25].id);
    world_free(w);
}

static void a_clock_that_is_set_back_delays_no_page(void) {
    struct world *w = world_new(&zero);
    play(w, "9999m dA -9000m 1m");
    CHECK_EQ(w->state.open_count, 1);
    world_free(w);
}

static void only_harm_is_worth_a_record(void) {
    struct world *w = world_new(&tenth);
    play(w, "100s 5dA");
    CHECK(incidents_digest(&w->state, &tenth) == 0);
    play(w, "100dA");
    const uint64_t digest = incidents_digest(&w->state, &tenth);
    play(w, "100dA");
    CHECK(digest != 0 && incidents_digest(&w->state, &tenth) == digest);
    world_free(w);
}

int main(void) {
    RUN(each_script_leaves_its_incidents);
    RUN(only_an_incident_that_would_keep_a_letter_takes_its_next_death);
    RUN(old_incidents_merge_and_keep_their_letters);
    RUN(outages_with_many_errors_end_no_older_page);
    RUN(any_number_of_overdue_causes_share_a_page);
    RUN(schedules_share_a_page_at_the_limit);
    RUN(a_clock_that_is_set_back_delays_no_page);
    RUN(only_harm_is_worth_a_record);
    return check_done();
}
