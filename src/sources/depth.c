#include "sources/depth.h"

void depth_conclude(struct depth_history *history, struct span queue, int64_t depth,
                    bool has_consumer, struct source_cohort *cohort) {
    queue = span_cut_utf8(queue, 256);
    if (depth < history->lowest)
        source_cohort_conclude(cohort, EVIDENCE_BEHIND,
                               "the queue %.*s has not drained yet, but its backlog is falling",
                               (int)queue.n, queue.p);
    else if (has_consumer || depth < history->last)
        source_cohort_conclude(cohort, EVIDENCE_ACTIVE,
                               "the queue %.*s has a consumer, but has not drained", (int)queue.n,
                               queue.p);
    else
        source_cohort_conclude(cohort, EVIDENCE_IDLE,
                               "the queue %.*s has not drained, and shows no consumer activity",
                               (int)queue.n, queue.p);
    cohort->progress += depth < history->lowest;
    if (history->lowest == 0 || depth < history->lowest)
        history->lowest = depth;
    history->last = depth;
}
