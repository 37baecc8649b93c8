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

static void a_backlog_holds_until_its_falls_add_up_to_the_first_reading(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 100, true) == EVIDENCE_ACTIVE);
    for (int64_t depth = 90; depth > 81; depth--) { /* ten leave, and nine arrive */
        CHECK(conclude(&history, depth, true) == EVIDENCE_BEHIND);
        CHECK(conclude(&history, depth + 9, true) == EVIDENCE_ACTIVE);
    }
    for (int64_t depth = 81; depth > 0; depth--)
        CHECK(conclude(&history, depth, false) == EVIDENCE_ACTIVE);
    CHECK(conclude(&history, 1, false) == EVIDENCE_IDLE);
}

/* A consumer takes 30 at a time, and as many arrive while it works on them. */
static bool read_batches(void *ctx, struct depth_reading *ret) {
    int *readings = ctx;
    *ret = (struct depth_reading){99, ++*readings % 2 ? 69 : 99, true};
    return true;
}

static void quick_readings_count_the_batches_that_a_consumer_takes(void) {
    struct depth_history history = {0};
    CHECK(conclude(&history, 100, true) == EVIDENCE_ACTIVE);
    CHECK(conclude(&history, 99, true) == EVIDENCE_BEHIND);
    int readings = 0;
    for (int i = 0; i < 10; i++)
        depth_follow(&history, read_batches, &readings);
    CHECK_EQ(readings, 7);
    CHECK(conclude(&history, 98, true) == EVIDENCE_ACTIVE);
}

static void a_backlog_that_follows_an_empty_queue_holds_nothing(void) {
    struct depth_history history = {0};
    depth_note(&history, (struct depth_reading){0});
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
    RUN(a_backlog_holds_until_its_falls_add_up_to_the_first_reading);
    RUN(quick_readings_count_the_batches_that_a_consumer_takes);
    RUN(a_backlog_that_follows_an_empty_queue_holds_nothing);
    RUN(departures_show_activity_and_never_add_up_to_a_proof);
    return check_done();
}
