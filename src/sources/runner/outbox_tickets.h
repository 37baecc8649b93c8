/* The tickets (outbox_catch_up.h) for which one outbox was asked to read, and those that its reads have served. */
#pragma once

#include "sources/postgres/table.h"
#include "sources/runner/outbox_catch_up.h"

#include <pthread.h>

/* A queue that has refused a row at each complete read since a time of the loop's clock. */
struct lagging_queue {
    char name[LIMIT_QUEUE_NAME + 1];
    int64_t since;
};

struct outbox_tickets {
    pthread_mutex_t lock;
    pthread_cond_t raised;
    uint64_t requested; /* the highest; under the lock */

    /* These belong to the reader's thread while it runs, and otherwise to the loop. */
    uint64_t taken; /* `requested` when the last read began */
    uint64_t
        complete; /* the same if that read has reached the end of the table, until it is settled; otherwise 0 */

    /* Only the loop writes these, while the thread does not run. */
    uint64_t served;           /* for all queues */
    uint64_t served_in_part;   /* for all but `lagging_queues` */
    struct buf lagging_queues; /* struct lagging_queue */
};

void tickets_init(struct outbox_tickets *t);
void tickets_release(struct outbox_tickets *t);

/* The reader's thread. */

/* Returns early if a ticket is waiting for a read. */
void tickets_sleep(struct outbox_tickets *t, int ms);
void tickets_begin_read(struct outbox_tickets *t);
void tickets_end_read(struct outbox_tickets *t, bool has_reached_end);
/* True if the loop should learn of the last read, even if that has found no rows. */
bool tickets_have_progress(const struct outbox_tickets *t);

/* The loop. */

/* Requests a read, unless the ticket is served for the queue. CATCH_UP_BEHIND if a read for the ticket has found the queue full, as
 * all others have for CATCH_UP_WAIT_MS. */
enum catch_up_state tickets_request(struct outbox_tickets *t, int64_t now, struct span queue,
                                    uint64_t ticket);
/* Ends the last read. `is_stored`: all its rows are stored, except those for `full_queues`. */
void tickets_settle(struct outbox_tickets *t, int64_t now, bool is_stored, struct span full_queues);
