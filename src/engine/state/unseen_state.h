/* The notice about unseen failures (engine/unseen_failures.h), which is a member of a queue record's `alert_state`, and the observations
 * from which it follows. Part of state.h. */
#pragma once

#include "health/unseen_failures.h"
#include "log/record.h"

#define UNSEEN_FAILURES_MEMBER "unseen_failures"

/* Not durable. */
struct feedback_tally {
    uint32_t consumers[FEEDBACK_COUNT]; /* attached; those with FEEDBACK_SETTLEMENTS are omitted */
    /* The latest sign of a consumer that hides its failures, and the queue's deliveries by then. The time is 0 after a start. */
    int64_t hidden_at;
    uint64_t deliveries;
    uint32_t fetches;     /* by such consumers, since another one has taken over */
    enum feedback reason; /* for a notice that has yet to be stored */
};

struct unseen_failures unseen_state_read(struct span alert_state);
/* `storage` must be empty, and then holds r->alert_state. */
void unseen_state_write(struct unseen_failures u, struct record_queue *r, struct buf *storage);
