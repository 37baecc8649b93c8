/* Searches the messages of every queue that the token may read, in any state. Queues are searched only in
 * the states in which they have messages. One thread. */
#pragma once

#include "cli/shared/subject.h"
#include "cli/shared/ticker.h"
#include "model/message.h"

#define SEARCH_STATE(state) (1U << (state))
#define SEARCH_ALL_STATES (SEARCH_STATE(STATE_COUNT) - 1)

struct search {
    const struct subject *subject; /* a filter, and optionally one queue */
    unsigned states;               /* SEARCH_STATE bits */
    /* Receives each match, and returns false to end the search. */
    bool (*visit)(void *ctx, const struct json *message);
    void *ctx;

    /* Results. */
    uint64_t queues, scanned, unjudged;
    bool is_stopped; /* by `visit` */
    struct ticker ticker;
};

/* Returns -1, or the exit code after an error message. A queue that does not exist has no matches. */
int search_run(struct search *s, struct remote *r);

/* True for a dead letter, also if it is pending in a dead-letter queue. */
bool search_is_dead(const struct json *message);
