/* The incidents in which a queue misses its objectives (src/health/README.md#incidents). They follow from the declared objectives, the
 * outcomes of its messages and the built-in rules for surges and outages, and not from its health verdict. Pure functions; one owner.
 *
 * An incident is *active* while further harm of its kind and error belongs to it. It can stay open for much longer.
 *
 * I1 A message that becomes late belongs to an active incident. So do drops that have continued for as long, and a death, unless the
 *    objective tolerates it. The exceptions are the causes that a person has acknowledged or muted, or that an open page takes.
 * I2 At most one late incident is active, and one dying incident for each error. In each kind, the fourth error stands for all further
 *    ones. Acknowledged deaths do not count, and where no death is tolerated, the errors of one page count as one, up to twelve in all.
 * I3 An incident takes only harm of its own subject. A dying one that has become inactive takes none, whereas a late one can become
 *    active again. Its page can also take a new incident of the same error (incident_triage.h).
 * I4 A death ends no incident. Where no death is tolerated, only a mute ends one while a letter of it is stored.
 * I5 Ids grow, the list is in their order, and a page has the id of its first incident. It can have incidents of several kinds.
 * I6 A new incident is never dropped. Old ones merge instead, until its kind has fewer than INCIDENT_INACTIVE_MAX inactive incidents, or
 *    INCIDENT_SCHEDULE_PAGES_MAX pages about schedules.
 * I7 Deaths are judged at the end of their minute, however often the functions are called.
 * I8 No event lowers a count of unresolved letters or late messages. The review asks for those of each incident.
 * I9 No page ends while its error is acknowledged, or has letters that are unattended or only acknowledged. Its
 *    last incident of that error becomes one of the kind INCIDENT_UNATTENDED instead. */
#pragma once

#include "base/bytes.h"
#include "health/drops.h"
#include "health/objectives.h"
#include "health/surge.h"

enum {
    INCIDENT_QUIET_MS = 30 * 60 * 1000,
    INCIDENT_SHARED_PAGE_MS = 5 * 60 * 1000,
    INCIDENT_LOSS_MS = 24 * 3600 * 1000, /* for which a death without a letter keeps it open */
    INCIDENT_INACTIVE_MAX = 16,          /* of one kind */
    INCIDENT_SCHEDULE_PAGES_MAX = 16,
    INCIDENT_ERRORS_MAX = 3,       /* I2 */
    INCIDENT_RESENT_IDS_MAX = 256, /* the widest range of ids that the review may look up */
};

/* Stored by number: append only. */
enum incident_kind {
    INCIDENT_LATE,
    INCIDENT_DYING,
    INCIDENT_SILENT,
    INCIDENT_SCHEDULE,
    INCIDENT_UNATTENDED
};
#define INCIDENT_KIND_COUNT 5

/* Why messages are late or dropped. Stored by number: append only. */
enum late_reason {
    LATE_PAUSED,
    LATE_NO_WORKER,
    LATE_LIMITED,
    LATE_BACKLOG,
    LATE_BLOCKED,
    LATE_RUNNING,
    LATE_RETRYING,
    LATE_POSTPONED,
    LATE_FAILING,    /* it waits behind failures */
    LATE_DOWNTIME,   /* only of an incident */
    LATE_NO_SUCCESS, /* only of drops */
};

/* Two are the same error if either member agrees: an outage has many causes with one title, and a cause's title can change. Zeros stand
 * for several errors. A masked message says nothing about its error, so such a title agrees with no other cause. Nor does that of a
 * part, which a person has split off to treat it separately. */
struct error_id {
    uint64_t cause;      /* its key, or 0 */
    uint64_t title_hash; /* never 0 for one error */
};
#define ERROR_MIXED ((struct error_id){0})
#define ERROR_UNKNOWN ((struct error_id){.title_hash = 1})

struct error_id error_id_of(uint64_t cause, struct span title);
bool error_id_equal(struct error_id a, struct error_id b);

/* False for ERROR_MIXED and ERROR_UNKNOWN. */
static inline bool error_id_is_known(struct error_id error) {
    return error.cause != 0 || error.title_hash > ERROR_UNKNOWN.title_hash;
}

static inline bool error_id_is_mixed(struct error_id error) {
    return error.title_hash == 0;
}

/* Messages that have died, or that have become late. Dropped ones have no `last_at`. */
struct harm {
    struct error_id error;     /* of deaths */
    int64_t first_at, last_at; /* include the messages' times of death, or their due times */
    int64_t harmed_at;         /* when the last one was counted */
    uint64_t deaths;
    uint64_t
        lost; /* deaths whose letter is gone or has never existed, without a decision of an operator */
    uint64_t minute_deaths; /* in the minute that is being judged; otherwise 0 */
};

struct objective_incident {
    uint64_t id, page;
    uint64_t last_id; /* of the incidents that were merged into it; otherwise its own */
    enum incident_kind kind;
    enum incident_kind first_kind; /* unattended: the kind with which it opened (I9) */
    bool is_active;
    /* late: an operator has removed one of its messages since the last harm or death */
    bool has_removal;
    enum late_reason reason; /* late: as in struct late_subject */
    int64_t opened_at;
    int64_t outage_at; /* the last harm of an outage or absence that its page has reported, or 0 */
    struct harm harm;
    struct finish_counts counts; /* dying: of the whole queue, while it was active */
    uint64_t letters;  /* dying: those that are unresolved; unattended: those that are so */
    uint64_t unproven; /* of those, the ones whose redrive has ended elsewhere without a success */
    uint64_t schedule; /* a hash of the name */
    struct error_id first_error;  /* late, schedule: the error behind it when it opened, or zeros */
    struct death_history history; /* dying: while it is active; afterwards only its peak */
};

/* Letters of one incident that one job, or single actions, have sent to another queue or broker. */
struct resent_letters {
    struct error_id error;
    int64_t first_at, last_at;  /* include their times of death */
    uint64_t first_id, last_id; /* include the messages that were sent */
    uint32_t job;               /* or 0 */
    uint64_t count;
    int64_t sent_at; /* of the last one */
};

/* A schedule whose run has died, while a further run can still meet `finish_ms`. */
struct awaited_run {
    uint64_t schedule;
    int64_t due_at; /* of the first dead run since its last success */
};

/* Deaths of one error that belong to no incident yet. */
struct pending_deaths {
    struct harm harm;
    int64_t judge_at; /* the end of a minute; 0 once they have been judged and tolerated */
    bool is_known;    /* as in struct known_deaths */
};

/* The recent deaths of an error that is acknowledged, or that an open page takes. They open no incident but a surge. */
struct known_deaths {
    struct harm harm;
    struct death_history history;
    struct finish_counts counts; /* of the whole queue, since the first of them */
};

/* Zeros are the initial state. engine/state/objective_state.c lists the members that are stored. */
struct incident_state {
    struct objective_incident *open;
    struct pending_deaths *pending;
    struct known_deaths *known;
    struct resent_letters *resent;
    struct awaited_run *awaited;
    uint32_t open_count, pending_count, known_count, resent_count, awaited_count;
    uint64_t last_id;
    int64_t minute_end;
    uint64_t minute_successes;
    /* In units of EXCESS_PER_LETTER. The second has only the deaths that belong to no incident. */
    int64_t excess, unreported;
    struct finish_counts unreported_counts; /* of the whole queue, since that was 0 */
    int64_t succeeded_at;
    struct harm
        streak; /* the deaths that may be an outage, unless a success has followed the first */
    int64_t silent_from; /* the last success or the declaration; 0 without `success_ms` */
    int64_t
        triage_from; /* no letter is unattended for longer; 0 without `triage_ms`, and before the first letter */
    int64_t failed_at; /* of the latest failure that pages sooner if no success follows it, or 0 */
    bool lacks_successes;    /* its letters fail elsewhere, where the successes are too */
    bool must_count_letters; /* a letter has left, a cause has changed, or a minute has ended */
};

void incidents_release(struct incident_state *s);

/* -- events ------------------------------------------------------------------------------------ */

/* The state of a queue's causes with one error. */
struct error_facts {
    bool is_acknowledged; /* one of them is */
    bool is_placeholder;  /* their failures came without an error */
    /* One is acknowledged, and nobody has discarded its last letter. Its letters also outlast the acknowledgement. */
    bool awaits_fix;
    bool is_muted; /* all of them are */
    bool has_unattended_letters;
};

/* What the judgement of deaths needs to know about their queue. */
struct death_facts {
    const struct objectives *objectives;
    uint64_t retrying; /* messages, before the outcome that is being noted */
    struct error_facts (*error_facts)(void *ctx, struct error_id error, int64_t now);
    /* The most letters with this error that have died within SURGE_MINUTES, in the days up to `until`. */
    uint64_t (*peak_deaths)(void *ctx, struct error_id error, int64_t until);
    /* The letters with this error that have died after `from` and up to `until`. It may stop counting at `max`. */
    uint64_t (*count_deaths)(void *ctx, struct error_id error, int64_t from, int64_t until,
                             uint64_t max);
    void *ctx;
};

/* Zeros for several errors, or none. */
struct error_facts error_facts_of(const struct death_facts *d, struct error_id error, int64_t now);

static inline bool incidents_must_advance(const struct incident_state *s, int64_t now) {
    return (uint64_t)(s->minute_end - 1 - now) >= 60 * 1000;
}
/* I7. Judges the minutes that have ended. */
void incidents_advance(struct incident_state *s, const struct death_facts *d, int64_t now);

/* Follows incidents_advance. `count` may be 0 for a resent letter, which has already counted as a death. */
static inline void incidents_note_successes(struct incident_state *s, int64_t now, uint64_t count) {
    s->minute_successes += count;
    s->succeeded_at = now;
}

struct death_note {
    struct error_id error;
    int64_t died_at;
    int64_t first_failed_at; /* 0 if this is the first failure */
    bool leaves_no_letter;
    bool awaits_error; /* it has a placeholder, which a report may still replace */
    bool is_placeholder, is_acknowledged, is_muted; /* of its own cause */
};
void incidents_note_death(struct incident_state *s, const struct death_facts *d, int64_t now,
                          const struct death_note *death);
/* A letter has died again, or its discard was undone. `error` is the one that it had before, if that is known, and `first_died_at` its
 * earlier time of death, or 0. False if no open incident takes it. */
bool incidents_note_repeat(struct incident_state *s, const struct objectives *o,
                           struct error_id error, int64_t first_died_at, int64_t died_at);
/* A report has replaced the error of a letter. `death` has the new one. */
void incidents_note_late_error(struct incident_state *s, const struct objectives *o,
                               struct error_id from, const struct death_note *death);
/* A person is moving the letters of `from` to a cause with the error `to`. Their page follows them, unless that error has its own. */
void incidents_note_regrouping(struct incident_state *s, struct error_id from, struct error_id to);
/* Retention or a consumer has removed a letter. */
void incidents_note_lost_letter(struct incident_state *s, struct error_id error, int64_t died_at);
/* A letter was sent to another queue, or has left another broker's observation without proof. `letter` describes only that one. */
void incidents_note_resent(struct incident_state *s, const struct resent_letters *letter);
/* The resent message `id` has left its other queue without a success or a decision of an operator. */
void incidents_note_lost_message(struct incident_state *s, uint64_t id);
/* An operator has removed an unfinished message with this due time, or resolved a letter with this time of death. The other is 0. */
void incidents_note_removal(struct incident_state *s, int64_t due_at, int64_t died_at);
/* A worker has returned to a queue that has dropped its messages, so there may be none left that could succeed. */
void incidents_note_return(struct incident_state *s);

/* -- the review -------------------------------------------------------------------------------- */

struct schedule_facts {
    uint64_t schedule;
    bool is_unknown;                  /* the other members may not show its fault yet */
    bool is_dead;                     /* its latest finished run has died, or it cannot run */
    int64_t dead_due_at, next_due_at; /* of that run and of the next, or 0 without a dead run */
    int64_t overdue;                  /* a due time without a success within `finish_ms`, or 0 */
    bool has_unfinished_run;
    bool is_acknowledged; /* the cause of that dead or overdue run, which has letters */
    int64_t succeeded_at; /* 0 if that is unknown */
};

/* The resent letters that have neither succeeded nor been discarded. */
struct resent_outcomes {
    uint64_t unfinished;
    uint64_t unproven; /* they have died again, or nothing shows their success */
};

/* A cause that has had an unattended letter for longer than the objectives allow. */
struct overdue_cause {
    struct error_id error;
    int64_t died_at, last_died_at; /* of that letter, and of the cause's newest */
    bool
        has_moved_letters; /* a merge, a split or a regrouping has given it letters of another cause */
};

/* What makes a message late. */
struct late_subject {
    enum late_reason reason; /* LATE_BACKLOG includes LATE_LIMITED and LATE_FAILING */
    struct error_id error; /* zeros if there is none; ERROR_UNKNOWN until a restart has found it */
};

struct incident_facts {
    int64_t now;
    struct objectives objectives;
    struct death_facts deaths;
    /* The due times of the oldest unfinished message, and of the newest one that is late; or 0. */
    int64_t oldest_due_at, newest_late_at;
    uint64_t late_without_success; /* late retries whose first failure no success has followed */
    bool lacks_workers;            /* they are absent, or the queue is paused */
    struct drop_facts drops;
    enum late_reason drops_reason; /* as in struct late_subject */
    const struct schedule_facts *schedules;
    size_t schedule_count;
    const struct overdue_cause *overdue_causes; /* not every review lists them */
    size_t overdue_count;
    /* The latest due time up to `until` among the unfinished messages, or 0. */
    int64_t (*newest_due_at)(void *ctx, int64_t until);
    /* The letters of a dying or unattended incident that its queue has. It may be too high, unless there are none. */
    uint64_t (*count_letters)(void *ctx, const struct objective_incident *incident);
    struct resent_outcomes (*count_resent)(void *ctx, const struct resent_letters *letters);
    struct late_subject (*newest_late_subject)(void *ctx);
    /* The error behind a schedule's incident, or zeros. */
    struct error_id (*schedule_error)(void *ctx, const struct objective_incident *incident);
    void *ctx;
};

/* Opens and ends incidents. */
void incidents_judge(struct incident_state *s, const struct incident_facts *f);
/* Opens an inactive incident for the excess that release 0.8 has stored with a share of 0. */
void incidents_adopt_excess(struct incident_state *s, const struct death_excess *x,
                            const struct incident_facts *f);

/* -- results ----------------------------------------------------------------------------------- */

/* True if a letter of this error and time belongs to a dying incident of exactly that error. */
bool incident_covers(const struct objective_incident *incident, struct error_id error,
                     int64_t died_at);
/* True for a late incident whose messages were all dropped before they became late. */
bool incident_has_only_drops(const struct objective_incident *incident);
/* The error that it is about, or zeros. */
struct error_id incident_error(const struct objective_incident *incident);
/* The kind with which it opened. */
enum incident_kind incident_first_kind(const struct objective_incident *incident);
/* The incident that has reported a cause with this error, whose oldest unattended letter has died at that time; or NULL. */
const struct objective_incident *incidents_find_report(const struct incident_state *s,
                                                       const struct death_facts *d,
                                                       struct error_id error, int64_t died_at,
                                                       int64_t now);
/* True if no death is tolerated, and one that will open or join an incident awaits its judgement (I7). */
bool incidents_expect_one(const struct incident_state *s, const struct objectives *o);
unsigned incidents_count_active(const struct incident_state *s, enum incident_kind kind);
/* NULL if there is none. */
struct objective_incident *incidents_find_active(const struct incident_state *s,
                                                 enum incident_kind kind, struct error_id error);
/* The dying incidents, in the form of the verdict on `dead_share`. */
struct death_excess incidents_as_excess(const struct incident_state *s, struct death_limit limit);
