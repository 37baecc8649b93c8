/* Evidence from successive depths of a queue. */
#include "check.h"

#include "sources/depth.h"

static enum evidence conclude(struct depth_history *history, int64_t depth, bool has_consumer) {
    struct source_cohort cohort = {0};
    depth_conclude(history, span_str("orders"), depth, has_consumer, &cohort);
    return cohort.evidence;
}

static void a_falling_backlog_holds_the_cohort(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 100, true) == EVIDENCE_ACTIVE);
    for (int64_t depth = 99; depth > 0; depth--)
        CHECK(conclude(&history, depth, true) == EVIDENCE_BEHIND);
}

static void departures_show_activity_and_never_add_up_to_a_proof(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 10, false) == EVIDENCE_IDLE);
    for (int i = 0; i < 100; i++) {
        CHECK(conclude(&history, 20, false) == EVIDENCE_IDLE);
        CHECK(conclude(&history, 10, false) == EVIDENCE_ACTIVE);
    }
}

int main(void) {
    RUN(a_falling_backlog_holds_the_cohort);
    RUN(departures_show_activity_and_never_add_up_to_a_proof);
    return check_done();
}
