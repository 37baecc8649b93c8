/* When what was appended goes to the disk, and when the loop looks up from its sockets for it.
 *
 * While one batch is being synced the next one fills; the batch's size is set by the disk. Beside
 * that there are three short waits, each with its bound in commits.c:
 *
 * - For a reason to sync: what nobody waits for goes with what somebody does.
 * - For company: replies go out and their clients come back together, a moment apart. The first of
 *   them must not start a sync that the others have to wait out: two clients would take turns, each
 *   of them waiting for two syncs instead of one. So the next batch waits for as many as had a reply
 *   or wait already; not when most of them wait already, and seldom when it did not help before.
 * - For the disk: a connection that sends on, although what it sent before is not on disk yet, gets
 *   no answer before the batch after this one. Until this one is back the loop sleeps instead of
 *   reading such input in crumbs.
 *
 * If serving all clients once takes longer than a sync, one batch for all of them would leave the loop idle during each
 * sync. They are then split into two groups: a batch starts as soon as half of them wait, even in the middle of an
 * iteration, and the loop serves the other half meanwhile.
 *
 * Loop thread. */
#pragma once

#include "log/log_thread.h"
#include "net/loop.h"
#include "service/barrier.h"

struct commits {
    struct log *log;
    struct log_thread *thread;
    struct loop *loop;
    struct barrier *barrier;
    /* May append records to the batch that is about to start. Optional; set it after commits_init. */
    void (*before_batch)(struct commits *c);
    struct loop_timer lazy;
    struct loop_timer look; /* for room on the disk: others fill it, and make some */
    bool is_lazy;           /* the timer runs */
    bool is_full;           /* the current batch found no room, which was logged */
    bool is_out;            /* a batch is at the disk, since: */
    int64_t out_us;         /* as all times here on the clock of clock_monotonic_us */
    unsigned expected;      /* to wait for the next batch; 0 = nobody is waited for */
    int64_t expected_until_us;
    uint64_t turn_end; /* log_end after the previous iteration */
    unsigned misses;   /* in a row: so often those who were expected did not come */
    unsigned passed;   /* batches since that did not wait */
    unsigned clients;  /* a decaying maximum of the waiters at the end of a batch */
    unsigned half;     /* this many waiters start a batch; 0 = the clients are not split */
    int64_t reply_ns;  /* the time to send one reply of the previous batch */
};

/* All stay theirs. Takes loop_on_wake and loop_on_input. */
void commits_init(struct commits *c, struct loop *loop, struct barrier *barrier);
void commits_start(struct commits *c, struct log *log);
/* Waits for the batch that is out. */
void commits_release(struct commits *c);

/* More may be durable, because others have it (log_confirm), or who waits may be answered again. */
void commits_confirmed(struct commits *c);

/* At the end of a turn. is_urgent: nothing waits for company. is_streamed: connections sent on before
 * they were answered. */
void commits_turn(struct commits *c, bool is_urgent, bool is_streamed);
