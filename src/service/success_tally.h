/* Counts recent successes by queue, worker, version and period, because a succeeded message does not record its worker.
 * The newest SUCCESS_TALLY_MAX counts are kept. Nothing here is durable. Loop thread. */
#pragma once

#include "base/bytes.h"

#define SUCCESS_TALLY_MAX 16384
#define SUCCESS_TALLY_PERIOD_MS INT64_C(300000)

struct success_count;
struct worker_successes;
struct worker_who;

/* Starts as zeros. */
struct success_tally {
    struct success_count *ring;
    uint64_t added;
};

void success_tally_release(struct success_tally *t);

/* `*cursor` remembers the worker's current count. Set it to 0 at first, and whenever `who` changes. */
void success_tally_add(struct success_tally *t, int64_t now, const struct worker_who *who,
                       uint64_t *cursor);
/* Failures before this time have no counts to be compared with. */
int64_t success_tally_start(const struct success_tally *t);
/* Calls f for the queue's counts between the two times, give or take a period. */
void success_tally_each(const struct success_tally *t, struct span queue, int64_t from, int64_t to,
                        void (*f)(void *ctx, struct worker_successes successes), void *ctx);
