/* The window of a redrive: how many of its letters may await an outcome (src/engine/redrive/README.md#pacing).
 * Only arithmetic; engine/store/job_feedback.h supplies the events. Not durable: after a restart it starts small again.
 *
 * W1 The size is never below the initial size.
 * W2 A success adds at most one letter, and a failure removes one.
 * W3 It grows to at most twice the letters in flight, so a job that is limited by its rate saves up no burst. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define WAIT_BEHIND_MS                                                                             \
    1000 /* until a message behind live traffic gets a turn (engine/delivery/claim.c) */
#define SHARE_OF_THOSE_BEHIND 10 /* then one delivery in so many is such a message */
#define SEND_TIME_BUCKETS 64

struct job_window {
    uint64_t size, size_min; /* 0: not started */
    uint64_t flight;         /* open letters after the latest send */
    /* A round ends after as many outcomes as the window had letters at its start. */
    struct window_round {
        uint64_t size, outcomes;
        int64_t started_at, slowest_ms;
    } round, previous, earlier;
    int64_t outcome_at;   /* of the latest outcome */
    int64_t base_ms;      /* the lowest `slowest_ms` since the window was at its minimum */
    uint64_t destination; /* number of the queue of the latest send */
    bool is_behind_live;  /* the latest delivery had waited only for its turn among live messages */
};

void job_window_start(struct job_window *w, uint64_t size, int64_t now);

struct window_success {
    bool has_reserve;    /* enough other letters are ready to keep the consumers busy */
    int64_t buffered_ms; /* time in a buffer that the server cannot see, including the processing */
    int64_t tolerated_ms; /* a shorter time is no sign of queueing */
};
void job_window_succeed(struct job_window *w, int64_t now, const struct window_success *success);
void job_window_fail(struct job_window *w, int64_t now);

/* The rounds that a window needs for `count` letters if it doubles in each. */
unsigned doubling_rounds(uint64_t size, uint64_t count);
/* The time for `count` more outcomes, judging by the latest rounds; -1 before the end of the first, and while outcomes are overdue. */
int64_t job_window_estimate_ms(const struct job_window *w, int64_t now, uint64_t count);

/* A histogram of the times at which a broker confirmed a job's letters. Zeros are the initial state. */
struct send_times {
    int64_t first_at;
    unsigned shift; /* a bucket spans 2^shift milliseconds */
    uint32_t counts[SEND_TIME_BUCKETS];
    int64_t returned_sent_at; /* the latest send time of a letter that has returned, or 0 */
};
void send_times_add(struct send_times *t, int64_t at);
/* The letters that were sent later than every letter that has returned. Rounds down. */
uint64_t send_times_count_younger(const struct send_times *t);
