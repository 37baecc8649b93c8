/* Lets a call wait until the outboxes have stored every row that was committed before it (src/sources/postgres/README.md#catching-up).
 * Loop thread. */
#pragma once

#include "base/bytes.h"

struct sources;

#define CATCH_UP_WAIT_MS 3000

struct catch_up_request {
    struct span queue;
    uint64_t ticket;  /* from catch_up_ticket */
    int64_t deadline; /* on the loop's clock */
};

/* In the order of precedence among several sources. */
enum catch_up_state {
    CATCH_UP_DONE,
    CATCH_UP_READING,
    CATCH_UP_BEHIND, /* a source has not caught up, and will not by the deadline */
};

struct catch_up_status {
    enum catch_up_state state;
    struct span source; /* the name of one that is not done; valid until the next write */
};

/* Stands for the present moment. A later one is higher, and none is 0. */
uint64_t catch_up_ticket(struct sources *all);
/* Asks each outbox that may feed the queue for a read, unless it has begun one since the ticket. Done if there is no such outbox. */
struct catch_up_status catch_up_poll(struct sources *all, const struct catch_up_request *request);

struct catch_up_waiter {
    struct catch_up_request request;         /* its queue's name must outlive the wait */
    void (*wake)(struct catch_up_waiter *w); /* may not touch other waiters */
    struct catch_up_waiter *next, **link;
};

/* Calls `wake` once, when a change of a source ends CATCH_UP_READING. The caller needs its own timer for the deadline. */
void catch_up_wait(struct sources *all, struct catch_up_waiter *w);
/* Does nothing unless it waits. */
void catch_up_cancel(struct catch_up_waiter *w);

/* -- for this folder ----------------------------------------------------------------------------- */

struct catch_ups {
    uint64_t last_ticket;
    struct catch_up_waiter *first_waiter;
};
struct catch_ups *sources_catch_ups(struct sources *all);

/* Call it after an outbox has read or failed, and after the sources have changed. */
void catch_up_notify(struct sources *all);
