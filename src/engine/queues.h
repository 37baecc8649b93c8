/* The verbs of queues: settings, a view of one or all, totals, and who waits at them. engine.h says what holds for
 * all verbs. */
#pragma once

#include "health/drops.h"
#include "model/message.h"
#include "model/policy/effective_policy.h"
#include "model/policy/policy.h"
#include "model/policy/policy_removal.h"
#include "model/triage.h"
#include "protection/slowdown.h"

#include <stdbool.h>

struct engine;

/* -- queues ---------------------------------------------------------------------------------- */

/* Makes the queue with this policy (NULL: the default), or gives it the policy (NULL: leaves it; else
 * texts belong to it). ERR_TOO_MANY_QUEUES, ERR_DISK_FULL; ERR_TARGET_CYCLE, ERR_TARGET_REFUSED;
 * ERR_NOT_EMPTY when the order would change while there are messages. */
enum err engine_queue_put(struct engine *e, int64_t now, struct span queue,
                          const struct policy *policy, const struct policy_texts *texts,
                          const struct act *act, bool *ret_created) MUST_CHECK;

struct queue_config {
    const struct policy *policy;
    const struct policy_texts *texts;
    const struct span *protocols; /* model/policy/protocol_settings.h; NULL: unchanged */
    bool is_always_audited;       /* the caller makes a further change that has no audit entry */
    bool moves_dead_letters;      /* the existing ones go to the dead-letter target, too */
    bool is_patch; /* based on the current policy, so a deleted queue's mask is not added back */
    bool may_postpone;   /* ERR_UNCACHED if a new mask has to read uncached letters */
    bool sets_retention; /* explicitly, even if to the current value (engine/retention.h) */
    const struct queue_declare
        *declaration; /* that the caller makes next, or NULL; its removals are counted too */
};
enum queue_change { QUEUE_UNCHANGED, QUEUE_CREATED, QUEUE_CHANGED };
struct queue_plan {
    enum queue_change change;
    struct letter_place retention_start;
    struct policy_removals removals;
};
/* The dry run of engine_queue_configure, with the same errors. */
enum err engine_queue_plan(struct engine *e, int64_t now, struct span queue,
                           const struct queue_config *config, struct queue_plan *ret) MUST_CHECK;
/* Like engine_queue_put, and stores the protocol settings in the same record. */
enum err engine_queue_configure(struct engine *e, int64_t now, struct span queue,
                                const struct queue_config *config, const struct act *act,
                                bool *ret_created) MUST_CHECK;

/* While a queue is paused its claims get nothing; all else goes on. Pausing a paused queue gives it
 * the new actor and reason. Resuming also closes the circuit breaker and ends throttling. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_queue_pause(struct engine *e, int64_t now, struct span queue, bool paused,
                            const struct act *act) MUST_CHECK;
/* Ends throttling (model/pushback.h) and the slowdowns of `protect`, for example because the queue has another endpoint. */
void engine_queue_unthrottle(struct engine *e, int64_t now, struct span queue);
/* The server's defaults (model/policy/defaults.h), which apply to all queues at once. Not durable. */
void engine_set_policy_defaults(struct engine *e, const struct policy_defaults *defaults);
/* They apply only once the log is read, but the due times that follow from it depend on them. Call this before reading. */
void engine_expect_policy_defaults(struct engine *e, const struct policy_defaults *defaults);

/* While a key is parked nobody gets its messages, whenever they came; all others go on. Parking it again gives it the new
 * actor and reason. What is in work already is not taken back. ERR_NO_QUEUE, ERR_TOO_MANY_KEYS, ERR_DISK_FULL. */
enum err engine_key_park(struct engine *e, int64_t now, struct span queue, struct span key,
                         bool parked, const struct act *act) MUST_CHECK;
struct parked_key_view {
    struct span key, by, reason;
    int64_t parked_at;
    /* of it that are held. In a queue without order that has many thousand messages they are still being
     * looked for just after the key was parked, or the server started */
    uint64_t messages;
};
/* Those of the queue, in the order in which they were parked. ERR_NO_QUEUE. */
enum err engine_parked_keys(const struct engine *e, struct span queue,
                            void (*f)(void *ctx, const struct parked_key_view *key),
                            void *ctx) MUST_CHECK;

/* ERR_NOT_EMPTY unless `discard`; ERR_NO_QUEUE, ERR_DISK_FULL. The name is free at once; its
 * messages go in later turns of engine_tick. */
enum err engine_queue_delete(struct engine *e, int64_t now, struct span queue, bool discard,
                             const struct act *act) MUST_CHECK;

/* What is counted since the start of the engine and is not durable: for metrics. */
#define DELIVERY_BUCKETS 7
struct deliveries_at_end {
    uint64_t count[DELIVERY_BUCKETS]; /* by delivery_bucket_most; the last: more than all of them */
    uint64_t deliveries;              /* of all of them together */
};
/* The most deliveries of a message in this bucket (not the last). */
uint32_t delivery_bucket_most(unsigned number);
struct queue_tally {
    uint64_t claims;         /* messages handed out; of them: */
    uint64_t redeliveries;   /* that were handed out before, for whatever reason they came back */
    uint64_t retries;        /* that had failed before, since they were last sent again */
    uint64_t redriven_again; /* letters sent again that had been sent again before */
    uint64_t throttles;      /* waits after a consumer's pushback */
    struct deliveries_at_end succeeded, died;
};

struct throttle_view {
    int64_t until;     /* 0 = the queue is not throttled */
    int64_t since;     /* the first pushback after the last success; 0 = none */
    struct span cause; /* the error class */
};

struct queue_view {
    struct span name;
    int64_t created_at;
    int64_t deleted_at; /* it only holds its dead letters; 0 = it is in use */
    const struct policy *policy;
    const struct effective_policy *effective;
    struct span protocols;   /* model/policy/protocol_settings.h */
    struct span alert_state; /* see engine_change_alert_state */
    /* messages now, by state; STATE_SUCCEEDED: what retention still holds */
    uint64_t count[STATE_COUNT];
    uint64_t not_returned;      /* retained letters that were sent to a broker; not in `count` */
    uint64_t ready;             /* part of pending that can be claimed */
    uint64_t retrying;          /* unfinished messages that have failed here */
    uint64_t scheduled;         /* part of pending: waiting for a time, and no retry */
    uint64_t delayed;           /* part of pending: waiting for the time of another delivery */
    uint64_t suspended;         /* part of pending: retries that are due, but await evidence */
    uint64_t moved_letters;     /* part of pending: letters that died in other queues */
    uint64_t dead_letters;      /* that it owns or stores; not set by engine_queue_brief */
    uint64_t letters_in_flight; /* further ones, which consumers of a dead-letter queue hold */
    uint64_t
        owned_letters; /* of both kinds; those of a deleted source count where they are stored */
    uint32_t letters_by[REASON_COUNT]; /* dead_letters by reason */
    /* payload and headers of what is pending, processing, parked or dead */
    uint64_t bytes;
    struct ledger ledger;
    struct drop_counts dropped;            /* part of the ledger's discards */
    uint64_t deliveries, failures, deaths; /* totals, as counted since the log was begun */
    uint64_t deaths_by[REASON_COUNT];      /* the same by reason */
    uint64_t dead_by[REASON_COUNT];        /* dead now */
    /* replays and redrives since ever, and what came of them */
    uint64_t redriven, redriven_succeeded, redriven_died;
    int64_t oldest_ready_at; /* since when the first in line has been as it is, 0 = none */
    int64_t paused_at;       /* 0 = not paused */
    struct span paused_by, pause_reason;
    uint64_t groups;            /* cause groups that have letters */
    int64_t oldest_retained_at; /* the oldest death that the queue's own retention covers, or 0 */
    int64_t soonest_expiry;     /* when retention takes the next dead letter, 0 = never */
    int64_t oldest_death_at;    /* of the letters, those that moved here among them, 0 = none */
    int64_t claimed_at;         /* when a worker last asked for work, since the start; 0 = never */
    unsigned waiting;           /* consumers that watch it */
    const struct policy_texts *texts;
    uint64_t held;        /* part of pending: behind the head of their key */
    uint64_t parked_keys; /* whose head is dead */
    uint32_t keys_parked_by_hand;
    uint64_t alone_claims;
    enum breaker_state breaker;
    int64_t breaker_at, breaker_until; /* in this state since; open: half open from */
    uint64_t breaker_opened;
    struct span breaker_cause;
    struct throttle_view throttle;
    struct slowdown slowdown; /* not in a brief view */
    /* NULL: nothing was counted; good as long as the queue is, and nothing happens */
    const struct queue_tally *tally;
    bool has_old_dramatiq_hook;
    /* First failure of the message that has been failing for longest and is not over yet, as far as
     * that is known: of those that failed or were handed out again since the last one that was known
     * ended. 0 = none. Not in a brief view. */
    int64_t failing_since;
    const uint64_t *durations; /* of attempts since the start: [n] took up to 2^n ms; 32, or NULL */
};

/* True when the equation of conservation holds for it. */
bool queue_view_holds(const struct queue_view *q);
/* Another number, below 2^53, when a message came to the queue, or it is another queue of the name. */
uint64_t queue_view_fence(const struct queue_view *q);

/* ERR_NO_QUEUE */
enum err engine_queue(struct engine *e, struct span queue, struct queue_view *ret) MUST_CHECK;
/* The same without what messages have to be looked at for (groups, oldest_death_at, soonest_expiry,
 * oldest_ready_at, failing_since): costs nothing, for the path of each claim. */
enum err engine_queue_brief(struct engine *e, struct span queue, struct queue_view *ret) MUST_CHECK;

/* Walks the queues in order of creation, beginning after the named one (empty: from the first;
 * ERR_NO_QUEUE); stops when f says false. */
enum err engine_queues(struct engine *e, struct span after,
                       bool (*f)(void *ctx, const struct queue_view *q), void *ctx) MUST_CHECK;

/* Some of the queues, in the order of their names. */
struct queue_range {
    struct span prefix; /* of their names */
    struct span after;  /* only names behind this one, which nothing needs to have */
    struct span target; /* not empty: only queues whose dead letters move there */
};
/* Walks them; stops when f says false. The views are brief, and cost is that of what is shown. */
void engine_queues_in(struct engine *e, const struct queue_range *range,
                      bool (*f)(void *ctx, const struct queue_view *q), void *ctx);

/* Calls f for the queues, each once and as it is now, whose breakers opened, closed or went half open since *seen, and
 * moves that on; from 0 it begins with the start. Of very many, the last ones. */
void engine_breakers_turned(const struct engine *e, uint64_t *seen,
                            void (*f)(void *ctx, const struct queue_view *q), void *ctx);

/* Since when there is something ready and nobody takes it: 0 = somebody may, or the queue wants no worker. A worker
 * that has messages of the queue, waits for one, or asked within LIMIT_WORKER_SEEN_MS is there; after a start each has
 * so long to come back. */
int64_t engine_queue_unattended(const struct engine *e, int64_t now, const struct queue_view *q);

/* -- all together --------------------------------------------------------------------------- */

struct engine_stats {
    uint64_t queues, messages;
    uint64_t live_bytes;    /* what the live records take in the log */
    struct ledger deleted;  /* of the queues that are gone */
    uint64_t cleaned_bytes; /* carried forward since the start */
    uint64_t groups, jobs_active;
    uint64_t audit_entries, audit_first; /* kept; the number of the oldest */
};
struct engine_stats engine_stats(const struct engine *e);

/* -- waiting -------------------------------------------------------------------------------- */

/* Waiting consumers: a watched queue that has ready messages is reported by engine_woken, once,
 * until it is asked again. Watches nest. A queue handle stays valid while it is watched, even when
 * the queue is deleted. */
struct queue;
/* makes it */
enum err engine_watch(struct engine *e, int64_t now, struct span queue,
                      struct queue **ret) MUST_CHECK;
void engine_unwatch(struct engine *e, struct queue *q);
/* The handle of a queue that is watched; NULL when nobody waits for it. */
struct queue *engine_watched(const struct engine *e, struct span queue);
struct queue *engine_woken(struct engine *e); /* NULL when there is none (any more) */

struct watch_view {
    struct span name;
    const struct effective_policy *policy;
    uint64_t backlog;  /* messages that are ready, or behind the head of their key */
    uint64_t arrivals; /* messages that were ever accepted or moved in */
    bool is_over;      /* more are ready than its length limit allows */
    bool is_deleted;
};
struct watch_view engine_watch_view(const struct queue *q);

/* Reports, once each, the watched queues whose settings were written, and the queues whose idle expiry has changed.
 * After a start these are all queues that expire. Returns false if there are no more. */
bool engine_queue_changed(struct engine *e, struct span *ret_queue, int64_t *ret_idle_expiry_ms);
