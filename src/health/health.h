/* The one verdict on a queue's health (src/health/README.md#rules). Pure functions; any thread. */
#pragma once

#include "health/backlog_trend.h"
#include "health/drops.h"
#include "health/evidence.h"
#include "health/incidents.h"
#include "health/schedule_fault.h"

/* From the best to the worst. The metric nixie_queue_health has these numbers. */
enum health_state {
    HEALTH_HEALTHY,
    HEALTH_PAUSED,
    HEALTH_DEGRADED,
    HEALTH_STALLED,
    HEALTH_FAILING
};
#define HEALTH_STATE_COUNT 5

#define HEALTH_STALL_MS (15 * 60 * 1000)

enum health_rule {
    HEALTH_RULE_NONE,
    HEALTH_RULE_PAUSE,
    /* Failing: */
    HEALTH_RULE_GONE,
    HEALTH_RULE_BREAKER,
    HEALTH_RULE_NO_SUCCESS,
    HEALTH_RULE_HARM,
    HEALTH_RULE_SURGE,
    HEALTH_RULE_DEAD_SHARE,
    HEALTH_RULE_REFUSED,
    /* Stalled: */
    HEALTH_RULE_ABSENT,
    HEALTH_RULE_HUNG,
    HEALTH_RULE_SLOW,
    HEALTH_RULE_LATE,
    HEALTH_RULE_DROPS,
    HEALTH_RULE_SILENT,
    /* Degraded: */
    HEALTH_RULE_SUSPECT,
    HEALTH_RULE_LOOP,
    HEALTH_RULE_SCHEDULE,
    HEALTH_RULE_UNATTENDED,
};

/* The server has refused messages for the queue. Zeros if it has not. */
struct producer_refusal {
    int64_t since, last_at;
    uint64_t accepted; /* the queue's total at `last_at` */
    bool lacks_memory; /* and not disk space */
};

/* The letters that keep a page open. Zeros if there are none. */
struct unattended_facts {
    int64_t since;
    uint64_t letters;
    uint64_t cause; /* the key of the leading one, or 0 */
};

/* A queue's objectives, and its current figures for them. */
struct objective_facts {
    struct objectives declared;
    int64_t late_since; /* 0 if `finish_ms` holds */
    int64_t age_ms;     /* of the oldest unfinished message, with `finish_ms` */
    enum due_stage stage;
    bool is_postponed; /* the late message of the stage DUE_RETRYING has not failed */
    struct unattended_facts unattended;
    struct drop_facts drops;
    struct death_limit limit;
    struct death_excess excess; /* advanced to the present */
    int64_t silent_since;       /* 0 without such an incident */
    int64_t silent_ms;          /* since the last success */
};

struct broken_schedules {
    uint64_t count;
    struct schedule_fault newest;
};

/* A time is 0 if its condition does not apply. */
struct health_facts {
    int64_t now;
    const struct health_evidence *evidence;
    struct objective_facts objectives;
    struct producer_refusal refusal;
    struct broken_schedules schedules;
    int64_t paused_at;
    bool is_endpoint_gone; /* the server has paused it for that reason */
    int64_t breaker_since; /* it has not closed since */
    uint64_t retrying;
    uint64_t
        unrecovered;    /* of those, the messages of causes that rarely recover and are not muted */
    bool has_letters;   /* dead ones, or resent ones that are unfinished */
    bool is_muted;      /* nearly all recent failures have muted causes */
    bool is_loop_alive; /* the message of the evidence's loop is unfinished */
    int64_t
        blocked_since; /* the first failure of the evidence's blocker, while others of its key wait for it */
    uint64_t ready, processing;
    int64_t
        waiting_since; /* of the oldest ready message, from HEALTH_STALL_MS on, if the queue needs workers and has no `finish_ms` */
    int64_t absent_since; /* of the workers */
    int64_t started_at;   /* of the server */
    int64_t attempt_ms;   /* the longest that is usual or declared */
    bool is_limited;      /* max_rate or max_processing holds ready messages back */
    bool
        has_outage; /* most attempts fail, or their failures make the server hold ready messages back */
    struct backlog_trend trend,
        long_trend;         /* with samples a quarter of HEALTH_STALL_MS apart, and all of it */
    uint64_t deliveries;    /* the queue's total, for the trend */
    bool has_fallen_behind; /* HEALTH_RULE_SLOW applied at the last review */
};

struct health {
    enum health_state state;
    enum health_rule rule;
    int64_t since; /* 0 if it is healthy */
    /* The rule about failures that applies, even if a pause or a stall takes precedence. */
    enum health_rule failure_rule;
    int64_t failing_since;
    int64_t
        outage_since; /* its breaker is open, or many messages in a row have failed for HEALTH_WINDOW_MS; or 0 */
    enum health_rule stall_rule; /* the same for stalls, even if failures take precedence */
    bool is_unattended;          /* it is stalled, and has had no worker for HEALTH_STALL_MS */
    uint64_t waiting;            /* ready messages */
    struct objective_facts objectives;
    struct broken_schedules schedules;
    enum late_reason late_reason; /* of HEALTH_RULE_LATE or HEALTH_RULE_DROPS */
    bool lacks_memory;            /* of HEALTH_RULE_REFUSED */
    bool is_muted;                /* its failures would be harmful */
    bool awaits_success;  /* its failures or drops give no verdict, but nothing shows a recovery */
    int64_t succeeded_at; /* 0 if no success is known */
    uint64_t messages, died; /* that are affected; and of those in the window */
    uint64_t message_id;     /* of HEALTH_RULE_LOOP */
    bool is_crash;
    bool all_fail; /* whichever worker runs them; it may be too early for a verdict */
    bool has_suspect;
    enum suspect_kind suspect_kind;
    struct scope_text suspect;
    uint64_t suspect_cause; /* the key of its own, or 0 */
    uint64_t cause;         /* the key of the leading one, which the engine adds; or 0 */
};

/* False if no rule about failures can apply, so that the facts about causes are not needed. */
bool health_may_fail(const struct health_facts *f);
struct health health_judge(const struct health_facts *f);
/* The condition of HEALTH_RULE_SLOW, which needs only the evidence and the facts about the backlog. */
bool health_falls_behind(const struct health_facts *f);

/* Why a message in this stage is late. Needs only the facts about the pause and the backlog. */
enum late_reason health_late_reason(const struct health_facts *f, enum due_stage stage);
/* Why the queue drops its messages. */
enum late_reason drops_late_reason(const struct drop_facts *f, bool is_paused);

const char *health_state_name(enum health_state state);
/* Appends one sentence in lower case, without a final period. It quotes nothing from messages. */
void health_describe(const struct health *h, struct buf *out);
/* Appends the reason, and the error without its values. */
void health_describe_with_error(const struct health *h, struct span error, struct buf *out);

static inline bool rule_misses_finish_time(enum health_rule rule) {
    return rule == HEALTH_RULE_LATE || rule == HEALTH_RULE_DROPS;
}

static inline bool health_is_bad(const struct health *h) {
    return h->state >= HEALTH_DEGRADED;
}

/* Unattended letters are for the pager. They can stay for days, and must not hide the next problem from the alert `unhealthy`. */
static inline bool health_has_current_problem(const struct health *h) {
    return health_is_bad(h) && h->rule != HEALTH_RULE_UNATTENDED;
}

/* The recent counts of one cause. */
struct cause_counts {
    uint64_t retrying, died, failures, recoveries;
    uint64_t died_in_excess; /* since the excess over `dead_share` began */
    bool allows_no_deaths;   /* that share is 0 */
    bool is_dying;           /* an active incident has its error */
};

/* Its retrying messages, unless a fifth of them recover. */
uint64_t cause_unrecovered(struct cause_counts c);
/* The cause's part in the failures that `rule` has found. */
uint64_t cause_weight(struct cause_counts c, enum health_rule rule);
/* `top_weight` is that of the queue's leading cause. */
bool cause_is_significant(struct cause_counts c, enum health_rule rule, uint64_t top_weight);
