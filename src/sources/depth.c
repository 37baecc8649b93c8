#include "sources/depth.h"

void depth_conclude(struct depth_history *history, struct span queue, struct depth_reading reading,
                    struct source_cohort *cohort) {
    queue = span_cut_utf8(queue, 256);
    const bool has_fallen = reading.messages < history->last.messages;
    const bool is_new_low = reading.messages < history->lowest;
    depth_note(history, reading);
    if (is_new_low && !history->has_risen)
        source_cohort_conclude(
            cohort, EVIDENCE_BEHIND,
            "the backlog of the queue %.*s is falling, and may still be ahead of the letters",
            (int)queue.n, queue.p);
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

void depth_note(struct depth_history *history, struct depth_reading reading) {
    const struct depth_reading last = history->last;
    history->has_risen |=
        last.messages > 0 && (reading.messages > last.messages || reading.waiting > last.waiting);
    history->last = reading;
}

void depth_note_empty(struct depth_history *history) {
    history->has_risen = true;
}
