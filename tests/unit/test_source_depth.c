/* Evidence from successive depths of a queue. */
#include "check.h"

#include "sources/depth.h"

static enum evidence conclude(struct depth_history *history, int64_t depth, bool has_consumer) {
    struct source_cohort cohort = {0};
    const struct depth_reading reading = {depth, depth, has_consumer};
    depth_conclude(history, span_str("orders"), reading, &cohort);
    return cohort.evidence;
}

static void a_falling_backlog_holds_the_cohort(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 100, true) == EVIDENCE_ACTIVE);
    for (int64_t depth = 99; depth > 0; depth--)
        CHECK(conclude(&history, depth, true) == EVIDENCE_BEHIND);
}

static void a_backlog_that_has_risen_once_holds_nothing(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 100, true) == EVIDENCE_ACTIVE);
    CHECK(conclude(&history, 90, true) == EVIDENCE_BEHIND);
    CHECK(conclude(&history, 91, true) == EVIDENCE_ACTIVE);
    for (int64_t depth = 89; depth > 0; depth--)
        CHECK(conclude(&history, depth, false) == EVIDENCE_ACTIVE);
    CHECK(conclude(&history, 1, false) == EVIDENCE_IDLE);
}

static void more_waiting_messages_show_an_arrival_while_the_total_falls(void) {
    struct depth_history history = {0};
    struct source_cohort cohort = {0};
    depth_conclude(&history, span_str("orders"), (struct depth_reading){100, 90, true}, &cohort);
    depth_conclude(&history, span_str("orders"), (struct depth_reading){99, 95, true}, &cohort);
    CHECK(cohort.evidence == EVIDENCE_ACTIVE);
}

static void a_backlog_that_follows_an_empty_queue_holds_nothing(void) {
    struct depth_history history = {0};
    depth_note_empty(&history);
    for (int64_t depth = 100; depth > 0; depth--)
        CHECK(conclude(&history, depth, true) == EVIDENCE_ACTIVE);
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
    RUN(a_backlog_that_has_risen_once_holds_nothing);
    RUN(more_waiting_messages_show_an_arrival_while_the_total_falls);
    RUN(a_backlog_that_follows_an_empty_queue_holds_nothing);
    RUN(departures_show_activity_and_never_add_up_to_a_proof);
    return check_done();
}
