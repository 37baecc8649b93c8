#include "sources/depth.h"

#include "base/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <sys/param.h>

enum { FOLLOW_MS = 500, FOLLOW_PAUSE_MS = 5 };

static int64_t count_ahead(const struct depth_history *history) {
    return MAX(MIN(history->messages_ahead, history->waiting_ahead), 0);
}

void depth_note(struct depth_history *history, struct depth_reading reading) {
    if (history->has_begun) {
        history->messages_ahead -= MAX(history->last.messages - reading.messages, 0);
        history->waiting_ahead -= MAX(history->last.waiting - reading.waiting, 0);
    } else {
        history->has_begun = true;
        history->messages_ahead = reading.messages;
        history->waiting_ahead = reading.waiting;
    }
    history->last = reading;
}

void depth_conclude(struct depth_history *history, struct span queue, struct depth_reading reading,
                    struct source_cohort *cohort) {
    queue = span_cut_utf8(queue, 256);
    const bool has_fallen = reading.messages < history->last.messages;
    const bool is_new_low = reading.messages < history->lowest;
    depth_note(history, reading);
    if (is_new_low && count_ahead(history) > 0)
        source_cohort_conclude(cohort, EVIDENCE_BEHIND,
                               "the backlog of the queue %.*s is falling, and up to %" PRId64
                               " messages may still be ahead of the last letter",
                               (int)queue.n, queue.p, count_ahead(history));
    else if (reading.has_consumer || has_fallen)
        source_cohort_conclude(cohort, EVIDENCE_ACTIVE,
                               "the queue %.*s has a consumer, but has not drained", (int)queue.n,
                               queue.p);
    else
        source_cohort_conclude(cohort, EVIDENCE_IDLE,
                               "the queue %.*s has not drained, and shows no consumer activity",
                               (int)queue.n, queue.p);
    cohort->progress += is_new_low;
    if (history->lowest == 0 || is_new_low)
        history->lowest = reading.messages;
}

void depth_follow(struct depth_history *history, bool (*read)(void *ctx, struct depth_reading *ret),
                  void *ctx) {
    const int64_t end = clock_awake_ms() + FOLLOW_MS;
    for (struct depth_reading reading;
         count_ahead(history) > 0 && clock_awake_ms() < end && read(ctx, &reading);) {
        depth_note(history, reading);
        (void)poll(NULL, 0, FOLLOW_PAUSE_MS);
    }
}
