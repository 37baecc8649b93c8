/* The consumer service decides which consumer gets which message, for every protocol. It owns turns, credit, isolation,
 * single-active and exclusive consumers, browsing, and the deletion of unused queues. A front end embeds a struct consumer
 * and supplies its transport's room, a delivery function and a notice of the end. Loop thread.
 *
 * See src/engine/delivery/README.md#consumers. */
#pragma once

#include "base/deadlines.h"
#include "engine/key_locks.h"
#include "health/unseen_failures.h"
#include "net/reply_budget.h"
#include "service/consumers/credit.h"
#include "service/consumers/unsettled.h"
#include "service/workers.h"

#include <sys/queue.h>

struct consumer;
struct consumer_queue;
struct consumers;
struct effective_policy;
struct service;
struct time_share;
struct unread_stream;

/* What a transport can take in one delivery. */
struct room {
    uint32_t messages;
    size_t bytes; /* of payload; the first message may exceed it */
    enum err
        refusal; /* not OK: the consumer may not receive any more, and is ended with this error */
};

struct consumer_ops {
    /* After reporting no room, the front end calls consumer_wake when there may be some. `is_urgent`: the queue drops
     * the messages that are not taken, so more output than usual may be buffered. */
    struct room (*room)(struct consumer *c, bool is_urgent);
    /* Sends claimed messages. Only a poll may detach here. */
    void (*deliver)(struct consumer *c, const uint64_t *ids, size_t n);
    /* The service has detached the consumer, which may now be freed. `why` is ERR_NO_QUEUE, a refusal, the error of a
     * poll's claim, or OK if a poll has expired. */
    void (*ended)(struct consumer *c, enum err why);
    /* CONSUME_KEY only: the consumer now holds the lock on this key. */
    void (*locked)(struct consumer *c, struct span key);
};

enum consumer_kind {
    CONSUMER_STREAM,   /* a client that stays attached */
    CONSUMER_POLL,     /* a request that ends after one delivery (long_poll.h) */
    CONSUMER_OUTBOUND, /* the server itself (service/dispatcher.h) */
};

enum consumer_mode {
    CONSUME_READY,   /* takes turns with the queue's other consumers */
    CONSUME_KEY,     /* the messages of one locked key */
    CONSUME_LETTERS, /* the dead letters that the queue stores */
    BROWSE_MESSAGES, /* reads each unfinished message once, without claiming it */
    BROWSE_LETTERS,
};

TAILQ_HEAD(consumer_tailq, consumer);

/* Consumers that fail together, such as those of one connection. Without a process id, the group stands for its process. */
struct consumer_group {
    struct consumer_tailq members; /* the least recently served first */
    uint32_t in_flight;
    uint64_t process; /* its hash as a process; 0 until it is needed */
    LIST_HEAD(consumer_owned_list, consumer_queue) owned; /* its exclusive queues */
};

struct consumer {
    /* Set by the front end before consumer_attach. All but `ops` may be zero. */
    const struct consumer_ops *ops;
    enum consumer_kind kind;
    enum consumer_mode mode;
    struct claim claim;           /* the lease, the worker's name and other options of its claims */
    struct consumer_group *group; /* NULL: a group of its own */
    struct credit credit;
    struct credit *shared_credit;  /* a second limit, shared with other members of its group */
    uint64_t bytes_max;            /* of the payloads in flight; 0 = unlimited */
    struct reply_account *account; /* of its transport; NULL: deliveries need no reply memory */
    int32_t priority;
    bool is_exclusive;
    bool is_presettled;       /* a message succeeds when it is delivered, and uses no credit */
    bool is_round_robin;      /* it and the other streams of its queue take one message per turn */
    bool reports_settlements; /* credit returns with consumer_settled, not with the lease */
    bool keeps_unread; /* see unread.h; needs a `who`, and credit that returns with the lease */
    /* `is_presettled` implies its own. Once it is attached, only consumer_set_feedback changes it. */
    enum feedback feedback;

    /* Read-only for the front end. */
    struct delivery_source *source; /* its queue; NULL while it is detached */
    struct span queue; /* the name; valid while it is attached, and during its callbacks */
    const struct worker *worker; /* may be NULL */
    struct key_lock lock;        /* CONSUME_KEY; claim.lock points here once it is held */

    /* Private. */
    struct consumers *all;
    struct consumer_list *list;
    TAILQ_ENTRY(consumer) in_list, in_queue, in_group;
    struct deadline next_offer; /* while it is held back */
    struct consumer_group own_group;
    struct worker_origin origin;
    uint64_t browse_from;
    struct reply_waiter memory;
    struct unread_stream *unread; /* with `keeps_unread` */
};

/* -- consumers -------------------------------------------------------------------------------- */

/* Creates the queue if necessary. Deliveries begin with the next consumers_serve. Unless `who` is NULL, the consumer is listed
 * as a worker. ERR_IN_USE if it conflicts with an exclusive consumer, and the errors of engine_watch. */
enum err consumer_attach(struct consumers *all, struct consumer *c, struct span queue,
                         const struct worker_who *who) MUST_CHECK;
/* Its messages stay in flight. An auto-delete queue is deleted with its last stream. Does nothing if it is detached. */
void consumer_detach(struct consumer *c);
/* Detaches it and calls `ended`. */
void consumer_end(struct consumer *c, enum err why);

/* For an attached consumer of the queue's messages, whose deliveries have shown more about it. */
void consumer_set_feedback(struct consumer *c, enum feedback feedback);

/* Its transport may have room again. Does nothing if it is detached. */
void consumer_wake(struct consumer *c);
/* Delivers to this consumer now, out of turn, and never ends it. Returns true if it stopped only to bound the work. */
bool consumer_fill(struct consumer *c);
/* With `reports_settlements`: returns the credit of one delivery, also after the consumer was detached. */
void consumer_settled(struct consumer *c);
/* With `keeps_unread`: call it before engine_settle, with the items of one client's request. */
void consumers_note_settlements(struct consumers *all, struct span queue,
                                const struct settle *items, size_t n);
/* A message can go bad between its claim and its delivery. This returns it to its queue, where it is set aside. */
void consumers_withdraw(struct consumers *all, struct span queue, uint64_t id);
/* The same for a stream, during `deliver`. The message takes no credit, and is not settled as delivered. */
void consumer_withdraw(struct consumer *c, uint64_t id);

/* CONSUME_KEY: locks the key and calls `locked`. Errors are those of engine_key_lock. If `key` is NULL it takes the next
 * free one; after ERR_NO_MESSAGE the consumer waits for it. The front end unlocks c->lock. */
enum err consumer_lock_key(struct consumer *c, const struct span *key) MUST_CHECK;

/* False while another consumer is the queue's single active one. */
bool consumer_is_active(const struct consumer *c);
/* The policy of its queue, for CONSUME_READY and CONSUME_KEY. */
const struct effective_policy *consumer_policy(const struct consumer *c);

/* -- groups ----------------------------------------------------------------------------------- */

void consumer_group_init(struct consumer_group *g);
void consumer_group_wake(struct consumer_group *g);
/* A message from consumers_fetch is no longer in flight. */
void consumer_group_settled(struct consumer_group *g);
/* Makes a new queue exclusive to the group. */
void consumer_group_own(struct consumers *all, struct consumer_group *g, struct span queue);
/* Deletes its exclusive queues, over several loop iterations if there are many. Its members must be detached. */
void consumer_group_end(struct consumer_group *g);

/* -- single requests -------------------------------------------------------------------------- */

/* Serves the consumers of one queue now. Call it before consumers_fetch, so that a request does not overtake them. */
void consumers_serve_queue(struct consumers *all, struct span queue);
/* Claims without waiting, as engine_claim does. Unless `group` is NULL, the messages are in flight in that group. */
enum err consumers_fetch(struct consumers *all, struct span queue, const struct claim *claim,
                         struct consumer_group *group, uint64_t *ret_ids, size_t *ret_n) MUST_CHECK;
/* As engine_claim_deferred. */
enum err consumers_fetch_deferred(struct consumers *all, struct span queue,
                                  const struct claim *claim, bool is_letters,
                                  const uint64_t *sequences, uint64_t *ret_ids) MUST_CHECK;

/* -- queues ----------------------------------------------------------------------------------- */

/* Answers the long polls of one process now. */
void consumers_end_polls(struct consumers *all, struct span queue, struct span process_id);
/* The number of streams that receive the queue's messages. */
unsigned consumers_count(const struct consumers *all, struct span queue);
/* The group to which the queue is exclusive, or NULL. */
const struct consumer_group *consumers_owner(const struct consumers *all, struct span queue);
/* The time to settle a delivery that has no lease: the queue's, or else the server's, capped by the queue's time limit.
 * 0 means no limit. If the consumer has waived the timeout, only the time limit applies. */
int64_t consumers_ack_timeout_ms(const struct consumers *all, struct span queue, bool is_waived);
/* Restarts the queue's idle time. */
void consumers_touch(struct consumers *all, struct span queue);
/* Applies a deletion or a change of settings now. Otherwise the next consumers_serve does. */
void consumers_refresh(struct consumers *all, struct span queue);
/* Deletes the queue now if its owner has ended. Call it before a client uses the name. */
void consumers_reap(struct consumers *all, struct span queue);
/* Deletes the queue with engine_queue_vacate, and ends its consumers. */
enum err consumers_delete_queue(struct consumers *all, struct span queue, struct span actor,
                                const char *reason) MUST_CHECK;

/* -- the server ------------------------------------------------------------------------------- */

struct consumers *consumers_new(struct service *s); /* after workers_init */
void consumers_free(struct consumers *all);         /* after all are detached; accepts NULL */
struct isolation *consumers_isolation(const struct consumers *all);
void consumers_set_ack_timeout(struct consumers *all, int64_t timeout_ms);
/* Call it when any client connection closes, before its front end returns its messages. */
void consumers_note_disconnect(struct consumers *all, const char *peer);

/* Once in each loop iteration: returns abandoned deliveries and deletes idle queues, in bounded steps. */
void consumers_work(struct consumers *all);
/* Flushes settlements and delivers each queue's new messages, a bounded part of its older backlog, and all that its length limit
 * would drop. */
void consumers_serve(struct consumers *all);
/* The same, but each queue delivers its older backlog only for one time slice. */
void consumers_serve_sliced(struct consumers *all, struct time_share *share);
/* When the next loop iteration is needed: `now`, a later time, or TIME_NEVER. */
int64_t consumers_due_at(struct consumers *all, int64_t now);
