/* The verbs of messages: enqueue, claim, settle, take back, read. engine.h says what holds for all verbs. */
#pragma once

#include "engine/holders.h"
#include "engine/publish.h"
#include "log/log_part.h"
#include "model/message.h"
#include "model/policy/requeue_delay.h"
#include "model/pushback.h"
#include "model/triage.h"

#include <stdbool.h>

struct engine;
struct key_lock; /* model/key_lock.h */

/* -- producing ------------------------------------------------------------------------------- */

/* A limit of a queue that so many (`asked`) would exceed even if the queue was empty; name NULL: none. */
struct small_limit {
    const char *name, *unit; /* static: "max_bytes", "bytes of payload" */
    uint64_t asked, most;
};
/* After ERR_QUEUE_FULL: what makes waiting useless. */
struct small_limit engine_small_limit(const struct engine *e, struct span queue, uint64_t messages,
                                      uint64_t bytes);

/* The id of the message first enqueued with this idempotency key, when its window is still open.
 * ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err engine_key_find(struct engine *e, int64_t now, struct span queue, struct span key,
                         uint64_t *ret_id) MUST_CHECK;

/* -- consuming ------------------------------------------------------------------------------- */

/* A message on its last attempt after a crash or a timeout. It is always the only one of its claim. */
struct isolated_message {
    int64_t isolated_at;
    int64_t time_limit_ms; /* of its queue's attempts or acknowledgements; 0 = none */
    bool lost_worker;      /* its last worker seems to have died; false after a restart */
    bool was_requeued;     /* with others, by a consumer that went on; false after a restart */
    bool is_last;          /* the delivery limit allows no delivery after this one */
    bool has_delivery_limit;
    bool follows_poison; /* a message of its queue has lately lost two workers in a row */
};

enum isolated_action {
    ISOLATED_DELIVER,
    ISOLATED_SKIP, /* the claim goes on without any isolated message */
    ISOLATED_STOP,
};

struct claim {
    uint64_t id;      /* see engine/reclaim.h; 0 = none */
    size_t count;     /* 1..LIMIT_BATCH */
    int64_t lease_ms; /* 0 = the queue's; CLAIM_HELD: no time, it ends with the connection */
    /* of payload and headers together; the first message is given whatever its size */
    size_t bytes_max;
    size_t
        record_bytes_max; /* the same limit for whole records, with their metadata; 0 = the default */
    /* ERR_MEMORY_FULL if the first record is larger, or all records of an indivisible claim; 0 = no limit */
    size_t first_bytes_max;
    struct span worker, worker_version;
    uint32_t holder; /* as the caller counts (engine_follow_claims); 0 = nobody is told */
    /* For the queue's protection. 0 leaves the claim untracked (engine/delivery/controller.h). */
    uint32_t worker_id;
    uint32_t host_id;     /* outlasts a restart of the worker; 0 = unknown */
    uint16_t worker_port; /* 0 = unknown, or part of the address */
    struct span worker_address;
    const void *connection; /* as in struct publisher */
    bool *is_held_back;     /* set if the protection leaves the claim empty; may be NULL */
    bool keeps_order; /* it gets no other message than the next one, except as a breaker's probe */
    bool knows_time_limit; /* so the worker gets ATTEMPT_GRACE_MS to report a timeout itself */
    bool is_one_per_key;   /* takes no batch of a key, even with `order: batch` */
    bool may_wrap_tasks;   /* Celery keeps a task's headers in its payload over this protocol */
    bool is_push;          /* must match the queue's policy, else ERR_PUSH_QUEUE */
    bool is_one_shot;      /* waits for its whole batch instead of ending at an uncached message */
    const struct key_lock *lock; /* or NULL: takes only its key, and replaces lease_ms */
    /* Called when an isolated message is next, which may still not be delivered. NULL admits all. It must not call the engine. */
    enum isolated_action (*admit)(void *ctx, struct isolated_message m);
    void *admit_ctx;
};

#define CLAIM_HELD                                                                                 \
    (-1) /* whoever holds it settles it (SETTLE_RETURN), or engine_begin after a restart */

/* Hands out up to count ready messages; their deliveries are raised. *ret_n is 0 when there is
 * nothing (also when there is no such queue). ERR_DISK_FULL, ERR_UNCACHED. The lease token of a
 * message is its `deliveries`. */
enum err engine_claim(struct engine *e, int64_t now, struct span queue, const struct claim *claim,
                      uint64_t *ret_ids, size_t *ret_n) MUST_CHECK;

struct claim_info {
    uint32_t lease, payload_bytes;
    int64_t lease_until; /* 0 = none */
    bool is_isolated;
};
/* Describes a message that exists, such as one that engine_claim has just returned, without reading the
 * log. */
struct claim_info engine_claim_info(const struct engine *e, uint64_t id);

/* Has `told` called whenever a message that was claimed with a `holder` changes: EVENT_CLAIMED, EVENT_NONE (its
 * lease was extended), or what ended the claim. `until`: the end of its lease, 0 = it has none; `bytes`: of its
 * payload. Verbs are not to be called from there. */
void engine_follow_claims(struct engine *e, struct holders holders);

/* Makes the leases of the holders with HOLDER_HAS_DIED due for engine_tick. It examines every message in processing. */
void engine_expire_dead_holders(struct engine *e, int64_t now);

struct longest_attempt {
    uint64_t id; /* 0 = none */
    int64_t elapsed_ms;
    bool was_extended;
    int64_t
        usual_ms; /* the maximum time of the queue's successful attempts, in which older ones fade */
    uint64_t successes; /* since the server started */
};
/* Examines a bounded number of the queue's oldest messages in processing. */
struct longest_attempt engine_longest_attempt(struct engine *e, int64_t now, struct span queue);

enum settle_action {
    SETTLE_SUCCEED,
    SETTLE_FAIL,
    SETTLE_RELEASE,
    SETTLE_EXTEND,
    SETTLE_RETURN, /* AMQP's requeue: as release, but dead at once when it was tried too often */
    SETTLE_REJECT, /* dead at once with reason rejected, by its receiver */
    SETTLE_DEFER,  /* pending without a TTL, until engine_claim_deferred or engine_hurry */
};

/* How a message came back (SETTLE_RETURN). A release is WAS_BUFFERED if its worker declares that no handler started. */
enum tried {
    WAS_TRIED = 0, /* its receiver gave it back, or ended with nothing else in hand */
    WAS_BUFFERED, /* its receiver ended in order and held others, or we ended: nobody began with it */
    MAY_BE_POISON, /* it came back with others, any of which may be why */
    /* As WAS_TRIED and MAY_BE_POISON, after the death of a receiver that asked for the crash limit: */
    CRASHED_ALONE,
    CRASHED_WITH_OTHERS,
    OLDEST_AT_CLOSE, /* as WAS_BUFFERED, but its receiver would have begun with it, and may have closed because of it */
};

/* Replaces the JSON headers and the envelope of a message. */
struct amendment {
    struct span headers, envelope;
};

struct settle {
    enum settle_action action;
    enum tried tried;
    enum requeue requeue; /* return, fail: selects the queue's delay for requeued messages */
    uint64_t id;
    uint32_t lease; /* deliveries at the claim; 0 = whoever holds it */
    bool
        has_token; /* the client presented a token, which may be of another log or predate a restore */
    struct lease_origin origin; /* named by that token */
    int64_t
        delay_ms; /* fail, requeue: instead of the usual wait; release: until due again; -1 = not given */
    int64_t lease_ms;  /* extend: from now; 0 = the queue's */
    bool permanent;    /* fail: dead at once */
    bool asks_retry;   /* reject: a framework's hook knows that the failure is not final */
    bool is_automatic; /* succeed: on delivery, because its consumer does not acknowledge */
    /* succeed, extend: also when its lease ran out since: while it waits again, or whoever has it now */
    bool is_late;
    bool is_void_after_replay; /* is_late does not reach across a replay, redrive or move */
    bool
        is_stopping; /* extend, release: its worker is being stopped (interrupt_message in delivery/failure.h) */
    bool is_generic; /* fail: the front end supplied the texts, so a known error replaces them */
    bool is_delay_minimum;  /* fail: the backoff applies if it is longer than delay_ms */
    enum pushback pushback; /* fail, in a push queue */
    /* Of a failure, cut to their limits. A success in a push queue records `detail`. */
    struct span error, error_class, detail, fingerprint;
    struct job_result result;          /* succeed: RESULT_NONE, RESULT_STORED or RESULT_TOO_LARGE */
    const struct amendment *amendment; /* or NULL; ignored by succeed, extend and is_late */
};

/* Settles n (1..LIMIT_BATCH) items in order, each OK or an error in ret_results: ERR_NO_MESSAGE,
 * ERR_WRONG_STATE, ERR_STALE_LEASE; ERR_TOO_LARGE (an amendment, a result); ERR_DISK_FULL (an amendment);
 * ERR_REFUSED (engine/letter_leases.h). Returns ERR_NO_QUEUE, ERR_DISK_FULL, ERR_TOO_LARGE for the
 * whole. */
enum err engine_settle(struct engine *e, int64_t now, struct span queue, const struct settle *items,
                       size_t n, enum err *ret_results) MUST_CHECK;
/* True for the token of another log, such as another shard's. engine_settle finds it stale. */
bool engine_is_foreign_lease(const struct engine *e, struct lease_origin origin);

/* -- messages that wait (cancel.c) ------------------------------------------------------------ */

/* A pending message is taken back: discarded as a letter is, and undiscard makes it a dead letter
 * (manual). ERR_WRONG_STATE, also when a worker has it. */
enum err engine_cancel(struct engine *e, int64_t now, struct span queue, uint64_t id,
                       enum discard_reason why, const struct act *act) MUST_CHECK;
/* One that waits for its time, scheduled or as a retry, or that was deferred, is due now. ERR_WRONG_STATE. */
enum err engine_hurry(struct engine *e, int64_t now, struct span queue, uint64_t id,
                      const struct act *act) MUST_CHECK;

/* The same for the scheduled messages and retries that match a filter, in order of arrival. None is delayed by it. */
struct filter; /* model/filter/filter.h */
struct hurry {
    const struct filter *filter; /* of FILTER_WAITING */
    struct span filter_text;
    uint64_t rate_milli; /* messages in 1000 seconds; 0 = all at once */
    int64_t began_at;
    uint64_t fence, count_max; /* UINT64_MAX = none; the first step sets the fence */
    bool is_dry_run;
    /* -- progress */
    uint64_t count, unjudged, after;
    bool is_done;
};
/* One step, with its own audit entry. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_hurry_some(struct engine *e, int64_t now, struct span queue, const struct act *act,
                           struct hurry *h) MUST_CHECK;
/* When the message with this index is due, after `began_at`. */
int64_t hurry_offset_ms(const struct hurry *h, uint64_t index);

/* -- reading --------------------------------------------------------------------------------- */

/* For deliveries. ERR_NO_QUEUE, ERR_NO_MESSAGE; ERR_CORRUPT if it is damaged, where other functions set `is_damaged`. */
enum err engine_message(struct engine *e, struct span queue, uint64_t id,
                        struct message_view *ret) MUST_CHECK;

/* The same, or that of any queue when none is named, but for a payload of more than
 * LIMIT_PAYLOAD_AT_ONCE: its p is NULL, and *ret_payload reads it, else that is NULL. The caller frees it;
 * ret_payload may be NULL. */
enum err engine_message_in_parts(struct engine *e, struct span queue, uint64_t id,
                                 struct message_view *ret,
                                 struct log_part **ret_payload) MUST_CHECK;

/* Adds to the view of a message in processing who has it, as it was named; reads its last claim. Before the next call on
 * the engine. */
void engine_message_holder(struct engine *e, struct message_view *m);

/* Its state alone, without reading the log. ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err engine_message_state(struct engine *e, struct span queue, uint64_t id,
                              enum state *ret) MUST_CHECK;

/* How many of its failures count, without reading the log; 0 when it is not there. */
unsigned engine_message_retries(struct engine *e, struct span queue, uint64_t id);

/* The story, oldest first: the lines of the first LIMIT_ATTEMPTS_FIRST and the last
 * LIMIT_ATTEMPTS_LAST attempts; *ret_omitted of the attempts between have no line.
 * ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err engine_history(struct engine *e, struct span queue, uint64_t id,
                        void (*f)(void *ctx, const struct history_entry *entry), void *ctx,
                        uint32_t *ret_omitted) MUST_CHECK;

/* A search, and what it has cost so far. */
struct message_search {
    const struct filter *filter; /* of FILTER_WAITING */
    struct scan *scan;           /* engine/scan.h, or NULL */
    bool needs_batch;            /* the last message was not evaluated: call engine_list_ahead */
    uint64_t looked_at, reads, read_bytes;
    uint64_t scanned; /* the reads that the scan did */
    uint64_t
        unjudged; /* of those looked at: the filter cannot tell, and neither can its negation */
};
/* Whether the message is one that the filter means; false when it is not there. */
bool engine_message_matches(struct engine *e, uint64_t id, struct message_search *s);
/* It has done what one call may: LIMIT_WALK_LETTERS, LIMIT_WALK_READS, LIMIT_WALK_BYTES. */
bool message_search_is_used_up(const struct message_search *s);

/* The reason why a message is pending. A retry and a scheduled message are ready once they are due. */
enum pending_kind {
    PENDING_ANY,
    PENDING_READY,
    PENDING_RETRY,
    PENDING_SCHEDULED,
    PENDING_HELD,
    PENDING_DEFERRED
};

struct list {
    int state;              /* enum state, or -1 for all that are not discarded */
    enum pending_kind kind; /* with STATE_PENDING */
    /* With STATE_DEAD: every letter that the queue owns or stores, even while a consumer of a dead-letter
 * queue holds it. A letter keeps its position when it is claimed or returned. */
    bool with_moved;
    uint64_t fence; /* with_moved: the highest dead_seq; 0 = any */
    uint64_t after; /* only what stands behind the message of this id, 0 = all */
    size_t offset;  /* skip so many */
    size_t limit;   /* 1..LIMIT_BATCH */
    /* In steps: the arrival of the last message that was passed, 0 = none was */
    uint64_t passed;
};
/* Ids in order of arrival in the queue (what came through a dead-letter exchange: when it came) into ret_ids (list->limit entries); *ret_n of them. None when there is no
 * such queue. */
void engine_list(struct engine *e, struct span queue, const struct list *list, uint64_t *ret_ids,
                 size_t *ret_n);
/* The same in steps that look at LIMIT_LIST_LOOKS messages: adds to the *n ids that were found, and moves
 * the list on. True when it is over. */
bool engine_list_some(struct engine *e, struct span queue, struct list *list, uint64_t *ids,
                      size_t *n) MUST_CHECK;
/* Moves the list back to just before message `id`, and lists a batch for the scan from there. */
void engine_list_ahead(struct engine *e, struct span queue, struct list *list, uint64_t id,
                       struct message_search *s);
