/* Transactions: the records of several operations share one frame of the log, so that a crash leaves all of them or none
 * (src/engine/publish/README.md#transactions). The rules of engine/engine.h apply. */
#pragma once

#include "engine/messages.h"

struct queue_settle {
    struct span queue;
    struct settle item; /* not is_late */
};

struct key_state_change {
    struct span queue, key, state;
    bool removes;
};

struct transaction {
    const struct publish *publishes; /* not is_partial, and without a trial */
    size_t publish_count;
    const struct queue_settle *settles;
    size_t settle_count;                   /* at most LIMIT_BATCH */
    const struct key_state_change *states; /* engine/key_locks.h */
    size_t state_count;
};

/* Performs all publishes, then the settlements and states, or returns the first error of any and changes nothing.
 * ERR_TOO_LARGE if they might not fit one frame; ERR_NO_QUEUE, since no queue is created. */
enum err engine_commit(struct engine *e, int64_t now, const struct transaction *t) MUST_CHECK;

/* -- for a caller that performs the operations itself ------------------------------------------ */

/* An upper bound on the log space of a settlement, including a move to a dead-letter queue. */
size_t engine_settle_bytes(struct engine *e, int64_t now, struct span queue,
                           const struct settle *item);
/* Reserves a frame for operations of at most `bytes`, which must all happen in this loop iteration. After ERR_TOO_LARGE or
 * ERR_DISK_FULL no transaction is open. */
enum err engine_transaction_begin(struct engine *e, size_t bytes, bool has_publishes) MUST_CHECK;
/* Does nothing if none is open. */
void engine_transaction_end(struct engine *e);
