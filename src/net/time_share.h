/* Shares the loop's time among connections, the deliveries of queues, and background steps (src/README.md#time-slices).
 *
 * In each iteration, each of them works for at most one slice. Slices are long, except while a light client is active: one that
 * uses only a small part of the loop's time. A connection with work left over waits in a queue. Only the first few of that queue
 * get a slice in each iteration, and they get it after everybody else. Loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

enum {
    SLICE_SHORT_US = 500,
    SLICE_LONG_US = 2000,
    SLICES_RESUMED_MAX = 4, /* waiting accounts in one iteration */
    SLICE_HOLD_MAX_US = 25000,
};

/* The time of one connection or queue. Embedded in its owner, and initially zero. */
struct time_account {
    void (*resume)(struct time_account *a); /* needed only for time_share_wait */
    TAILQ_ENTRY(time_account) in_waiting;
    bool is_waiting;
    uint64_t iteration; /* the one that used_us refers to */
    int64_t used_us;
    int64_t load_us;    /* the time that it has used beyond a light client's rate */
    int64_t checked_us; /* the last reading of the clock */
};

struct time_share {
    int64_t (*now_us)(void); /* monotonic */
    uint64_t iteration;
    int64_t slice_us;
    int64_t light_us;           /* used by light clients in this iteration */
    int64_t contended_until_us; /* the slices are short until then */
    bool wants_hold, is_holding;
    int64_t unheld_us; /* the start of the last iteration without a hold */
    TAILQ_HEAD(time_account_tailq, time_account) waiting;
    unsigned waiting_count;
};

void time_share_init(struct time_share *s, int64_t (*now_us)(void));

/* The time between these two calls is charged to the account. An account that is about to be freed needs no end. */
void time_share_begin(struct time_share *s, struct time_account *a);
void time_share_end(struct time_share *s, struct time_account *a);
/* Between them: true once the account has used its slice of this iteration. */
bool time_share_is_spent(struct time_share *s, struct time_account *a);

/* Has a->resume called with a new slice, after the accounts that already wait. Does nothing if it waits. */
void time_share_wait(struct time_share *s, struct time_account *a);
/* Does nothing unless it waits. */
void time_share_cancel(struct time_share *s, struct time_account *a);

/* For background work that has to catch up with the busy accounts: while slices are short, those get none in the next iteration.
 * They still get one after SLICE_HOLD_MAX_US. */
void time_share_hold(struct time_share *s);

/* Begins the next iteration, and resumes the accounts whose turn it is. True if any were waiting. */
bool time_share_advance(struct time_share *s);
