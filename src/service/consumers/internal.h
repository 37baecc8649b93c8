/* The state that the files of the consumer service share. Loop thread. */
#pragma once

#include "base/deadlines.h"
#include "engine/queues.h"
#include "net/time_share.h"
#include "service/consumers/isolation.h"
#include "service/consumers/settler.h"
#include "service/consumers/unread.h"
#include "service/service.h"

/* In order of priority, then of arrival in the list. */
struct consumer_list {
    struct consumer_tailq items;
    unsigned count;
};

/* The in-memory state of a queue. It exists while it is referenced, owned or expiring. Each consumer, each unsettled
 * delivery and the `due` list hold a reference. */
struct consumer_queue {
    struct delivery_source source; /* first */
    struct hash_link by_name;
    struct consumers *all;
    bool is_deleted; /* it is not in the table, so that the name can be used again */

    struct consumer_tailq consumers; /* all of them, oldest first */
    struct queue *handle;            /* while `watchers` is above 0 */
    unsigned watchers;               /* the consumers of its messages */
    unsigned stream_count;           /* the streams among them */
    unsigned round_robin_count;      /* the streams that take one message per turn */
    bool has_exclusive, is_auto_delete;

    /* Turns (scheduler.c). */
    struct consumer_list streams, polls, key_waiters;
    TAILQ_ENTRY(consumer_queue) in_due;
    bool is_due, was_poll;
    struct time_account time;
    uint64_t arrivals_seen;     /* at its last step, or when its first consumer came */
    struct deadlines held_back; /* its CONSUME_READY consumers in that list, by their next offer */
    uint64_t probe_epoch;       /* for which those times hold */

    /* Single active consumer. */
    struct consumer *active;
    bool is_single_active;
    bool is_preemptive; /* a higher priority replaces it, as in a quorum queue */
    bool is_preempted;  /* it gets nothing more, and is replaced once it has settled */

    /* Deletion (lifecycle.c). */
    struct consumer_group *owner;
    LIST_ENTRY(consumer_queue) in_owner;
    bool is_orphan;         /* its owner has ended */
    struct deadline expiry; /* its next check for idleness */
    int64_t used_at;
    uint64_t arrivals; /* of messages, at the last check for idleness */
    int64_t idle_ms;   /* -1 = it does not expire */
};

struct consumers {
    struct service *service;
    struct hash_table queues;
    struct settler *settler;
    uint64_t withdrawn[LIMIT_BATCH]; /* from the current presettled delivery, in its order */
    size_t withdrawn_count;
    uint64_t auto_ack_count;

    TAILQ_HEAD(consumer_queue_tailq, consumer_queue) due;
    unsigned due_count;
    struct consumer_list due_consumers; /* those that take no turns */
    bool is_busy;                       /* false if all that is due waits for disk space */

    /* The engine reports nothing to these consumers, so a change of a counter wakes them all. */
    struct consumer_list letter_waiters, browsers;
    uint64_t letter_arrivals, log_position;

    struct unread_streams *unread;
    struct isolation *isolation;
    struct consumer_list held_back; /* by the isolation of their processes */
    int64_t held_back_at;
    uint64_t groups_seen; /* numbers their processes */

    int64_t ack_timeout_ms; /* the default; 0 = none */
    struct deadlines expiries;
    int64_t expiry_at; /* no queue expires earlier */
    unsigned orphan_count;
};

static inline struct consumer_queue *queue_of(struct delivery_source *source) {
    return (struct consumer_queue *)source;
}

/* -- lifecycle.c ------------------------------------------------------------------------------ */

struct consumer_queue *queue_find(const struct consumers *all, struct span name);
/* Drops references, and frees the state if nothing needs it. */
void queue_unref(struct consumer_queue *q, unsigned count);
/* If the queue was deleted, ends its consumers and returns false. The caller holds a reference. */
bool queue_check(struct consumer_queue *q);
/* Chooses the single active consumer. */
void queue_elect(struct consumer_queue *q);
/* Applies the engine's reports of changed settings. */
void queues_follow_changes(struct consumers *all);

/* -- scheduler.c ------------------------------------------------------------------------------ */

/* Moves it to the end of its priority in a list. With NULL, it is in no list until it is woken. */
void consumer_move(struct consumer *c, struct consumer_list *to);
/* The worker's origin, with `group` as its process unless it has sent an id. `group` may be NULL. */
struct worker_origin consumers_origin(struct consumers *all, uint32_t worker,
                                      struct consumer_group *group);
/* Ends a poll whose time is up, after a last offer if its queue is due. False, and it stays, while its messages are being prefetched. */
bool consumer_expire(struct consumer *c);
