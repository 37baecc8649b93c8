/* The recent outcomes of one queue, from which health/health.h judges it (src/health/README.md#evidence). Bounded, and stored only with an
 * open alert. Pure functions; one owner. Zeros are the initial state.
 *
 * Thresholds are compared when a failure arrives, so a success costs a few increments, and an idle queue nothing. */
#pragma once

#include "health/objectives.h"
#include "protection/scopes.h"
#include "protection/slowdown.h"

enum {
    HEALTH_BUCKET_MS = 15 * 1000,
    HEALTH_BUCKETS = 12,
    HEALTH_WINDOW_MS = HEALTH_BUCKETS * HEALTH_BUCKET_MS,
    HEALTH_HOLD_MS = 45 * 1000,    /* failures may end within this time without a verdict */
    HEALTH_SURGE_MS = 90 * 1000,   /* before the first retry, a bug and a brief outage look alike */
    HEALTH_LINGER_MS = 120 * 1000, /* a verdict outlasts its last failure by this time */
    HEALTH_KEPT_MS = 24 * 3600 * 1000,  /* and by this time if too few messages succeed */
    HEALTH_SILENCE_MS = 15 * 60 * 1000, /* after it, dead letters are old */
    HEALTH_MANY = 10,
    HEALTH_SEVERAL = 3,
    HEALTH_SUSPECTS = 8,
};

/* Messages. */
struct outcome_counts {
    uint32_t succeeded, failed;
    uint32_t harmed; /* have failed twice, or died of their first failure */
    uint32_t died;
    uint32_t recovered; /* have succeeded after two failures or more */
};

/* A condition that failures keep confirming. */
struct health_signal {
    int64_t since, confirmed_at;
    int64_t due_at; /* it counts from then on; 0 = it has not lasted long enough */
};

/* The last HEALTH_MANY events of one kind, which extend the window of a queue with little traffic. */
struct event_trail {
    struct event_mark {
        int64_t at;                     /* 0 = unused */
        uint32_t successes, recoveries; /* the queue's totals at that time, modulo 2^32 */
    } marks[HEALTH_MANY];
    unsigned oldest;
};

/* The outcomes from the start of an incident to its last confirmation. */
struct harm_rate {
    uint64_t harmed, successes;
    uint64_t harmed_mark, successes_mark; /* the queue's totals at that confirmation */
};

/* The failures since the last success. */
struct failure_streak {
    int64_t since; /* 0 = there are none */
    int64_t last_new_at, last_at;
    uint32_t messages, successes_before; /* the latter in the window */
    uint32_t successes; /* a long streak survives the first few, if failures follow them */
    bool is_interrupted, has_harm;
    uint64_t stuck_id; /* a message that has failed several times, or 0 */
};

/* The time in which at least an eighth of the messages have failed. It counts from a quarter, and then until it ends. */
struct failure_surge {
    int64_t since;
    uint64_t failed, succeeded;
    bool has_counted;
};

enum suspect_kind { SUSPECT_HOST, SUSPECT_WORKER, SUSPECT_VERSION, SUSPECT_KEY };

struct suspect_counts {
    uint32_t failures, deliveries, all_failures, all_deliveries;
};

/* A host or version with a recent failure, or the worker or key that the protection slows. */
struct health_suspect {
    enum suspect_kind kind;
    uint32_t id;
    struct health_signal signal;
    int64_t since, failed_at, halved_at;
    struct suspect_counts recent; /* halved every minute */
    struct suspect_counts total;  /* since it last failed about as often as the others */
    struct scope_text name;
    uint64_t failed_id,
        cause; /* the message that it has last failed, and the key of most of its failures; or 0 */
    uint32_t cause_lead; /* over the other causes */
    /* It was reported, and has had no success since. Its failures may then be too rare to keep the signal on. */
    bool is_unproven;
    int64_t asked_at;          /* for work */
    uint32_t other_deliveries; /* since then */
};

/* The message that has last failed far too often, or has lost its worker once more. */
struct failure_loop {
    struct health_signal signal;
    uint64_t id;
    uint32_t failures;
    bool is_crash;
    int64_t blocking_since; /* others have been ready, and none has succeeded; or 0 */
};

/* The parts of the verdict before a restart that the outcomes do not show. A time is 0 if its rule did not apply. */
struct stored_verdict {
    int64_t absent_since, hung_since;
    int64_t active_at; /* evidence_active_at */
    bool has_failures; /* a rule about them applied */
};

/* engine/admin/health_snapshot.c lists the members that a restart keeps. */
struct health_evidence {
    struct outcome_counts buckets[HEALTH_BUCKETS];
    int64_t bucket_at; /* the start of the newest */
    unsigned newest;
    int64_t delivered_at, succeeded_at, failed_at, died_at;
    int64_t retry_succeeded_at;
    uint64_t successes, recoveries, harmed;
    bool has_dead_share;  /* so no rule counts deaths */
    bool lacks_successes; /* its last letter failed elsewhere, where the successes are too */
    struct event_trail deaths, repeats;
    struct health_signal harm;
    uint64_t harm_end; /* the value of `successes` that disproves it */
    struct harm_rate harm_rate;
    struct failure_streak streak;
    struct failure_surge surge;
    struct failure_loop loop;
    bool is_restored;
    bool has_unproven_suspect; /* may be true without one */
    struct stored_verdict stored;
    uint64_t blocker_id; /* the ordered message that has last failed after several attempts, or 0 */
    struct health_suspect
        *suspects; /* from the first failure on: HEALTH_SUSPECTS, and one for the protection */
};

/* The queue at the time of an outcome. */
struct health_moment {
    int64_t now;
    uint64_t retrying, suspended;
    const struct objectives *objectives;
};

struct worker_identity {
    uint32_t host; /* a hash; 0 = unknown */
    struct span host_name, version;
};

struct health_failure {
    uint64_t id;
    uint32_t number;  /* among the message's failures, from 1 */
    uint32_t excused; /* the earlier ones that have used no attempt */
    bool is_free;     /* it has used no attempt */
    bool is_of_slowed_worker;
    bool is_crash, is_ordered;
    bool has_backlog; /* other messages are ready */
    struct worker_identity worker;
};

/* Leaves the initial state. */
void evidence_release(struct health_evidence *ev);

/* Withdraws the verdicts that the objective replaces, unless it was declared before. */
void evidence_declare_dead_share(struct health_evidence *ev);

/* While `has_unproven_suspect` is set, call it for a request without any too. */
void evidence_note_deliveries(struct health_evidence *ev, int64_t now, uint32_t host,
                              struct span version, uint32_t count);
/* `failures` are the message's earlier ones. */
void evidence_note_success(struct health_evidence *ev, struct health_moment at, int64_t began_at,
                           uint32_t failures);
/* Call it for each success while `has_unproven_suspect` is set. */
void evidence_note_worker_success(struct health_evidence *ev, const struct worker_identity *w);
/* Successes of the queue whose consumer parks its letters here: `count` since the last call, and `recent` in the window. */
void evidence_note_other_successes(struct health_evidence *ev, struct health_moment at,
                                   uint64_t count, uint32_t recent);
void evidence_note_failure(struct health_evidence *ev, struct health_moment at,
                           const struct health_failure *f);
/* The cause of the message's last failure, for which evidence_note_failure has been called. */
void evidence_note_cause(struct health_evidence *ev, uint64_t id, uint64_t cause);
/* `failures` includes the last one, for which evidence_note_failure is called as well. */
void evidence_note_death(struct health_evidence *ev, struct health_moment at, uint32_t failures);
/* Call after a failure. */
void evidence_note_slowdown(struct health_evidence *ev, int64_t now, const struct slowdown *s);
/* A message that had failed twice before the server started. Only a later failure leads to a verdict. */
void evidence_note_stored_harm(struct health_evidence *ev, struct health_moment at);
/* A message that had failed several times before the server started. */
void evidence_note_stored(struct health_evidence *ev, int64_t now, uint64_t id);

/* Renews the restored signals that only further failures sustain, because none could arrive without a server. */
void evidence_resume(struct health_evidence *ev, int64_t now);

/* The time of the last delivery or outcome, or 0. */
int64_t evidence_active_at(const struct health_evidence *ev);
struct outcome_counts evidence_counts(const struct health_evidence *ev, int64_t now);

static inline bool signal_is_due(const struct health_signal *s, int64_t now) {
    return s->due_at != 0 && now >= s->due_at;
}

static inline bool signal_is_on(const struct health_signal *s, int64_t now) {
    return signal_is_due(s, now) && now - s->confirmed_at < HEALTH_LINGER_MS;
}

/* A host or version that has asked for no work for HEALTH_SILENCE_MS has left. */
static inline bool suspect_is_on(const struct health_suspect *s, int64_t now) {
    return signal_is_on(&s->signal, now) ||
           (s->is_unproven && now - s->asked_at < HEALTH_SILENCE_MS);
}

static inline bool surge_counts(const struct failure_surge *s, int64_t now) {
    return s->failed >= HEALTH_MANY && now - s->since >= HEALTH_SURGE_MS &&
           (s->has_counted ? 7 : 3) * s->failed >= s->succeeded;
}

static inline bool streak_is_current(const struct failure_streak *s, int64_t now) {
    return s->since != 0 && now - s->last_at < HEALTH_KEPT_MS;
}

/* True if no message has succeeded since a while before the last death. */
static inline bool evidence_ends_in_death(const struct health_evidence *ev, int64_t now) {
    return !ev->lacks_successes && ev->died_at - ev->succeeded_at >= HEALTH_HOLD_MS &&
           now - ev->died_at < HEALTH_KEPT_MS;
}

/* True from many deaths or repeated failures until enough messages have succeeded. */
bool evidence_shows_harm(const struct health_evidence *ev, int64_t now);
