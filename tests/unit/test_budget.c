#include "net/budget.h"

#include "base/rng.h"
#include "check.h"

enum { COUNT = 12, TOTAL = 800, SHARE = 500, BODY_MAX = 700 };

static struct budget budget;
static struct reservation all[COUNT];
static unsigned wakeups[COUNT];

static void on_granted(void *ctx) {
    ++*(unsigned *)ctx;
}

static void reset(void) {
    budget = (struct budget){0};
    budget_set_max(&budget, TOTAL);
    for (unsigned i = 0; i < COUNT; i++) {
        wakeups[i] = 0;
        all[i] = (struct reservation){
            .budget = &budget, .class = BUDGET_LARGE, .granted = on_granted, .ctx = &wakeups[i]};
    }
}

static void grants_in_order_of_arrival(void) {
    reset();
    reservation_resize(&all[0], SHARE);
    reservation_resize(&all[1], 10 * TOTAL);
    reservation_resize(&all[2], 1);
    CHECK_EQ(budget.waiting, 2);
    CHECK(reservation_is_contended(&all[0]) && !reservation_is_contended(&all[1]));
    reservation_resize(&all[0], 0);
    CHECK(wakeups[1] == 1 && reservation_is_waiting(&all[2]));
    budget_set_max(&budget, 100 * TOTAL);
    CHECK(wakeups[2] == 1 && budget.waiting == 0);
}

static void classes_are_independent(void) {
    reset();
    all[1].class = BUDGET_CONSUMER;
    reservation_resize(&all[0], 10 * TOTAL);
    reservation_resize(&all[1], 1);
    CHECK_EQ(budget.waiting, 0);
}

static void stays_bounded_and_never_deadlocks(void) {
    struct rng rng;
    rng_seed(&rng, 1);
    reset();
    for (unsigned step = 0; step < 100000 && !check_failed_in_case; step++) {
        reservation_resize(&all[rng_below(&rng, COUNT)],
                           rng_below(&rng, 2) * rng_below(&rng, BODY_MAX));
        size_t bytes = 0;
        unsigned waiting = 0, running = 0;
        for (unsigned i = 0; i < COUNT; i++) {
            bytes += all[i].bytes;
            waiting += reservation_is_waiting(&all[i]);
            running += all[i].bytes > 0 && !reservation_is_waiting(&all[i]);
        }
        CHECK(bytes == budget.bytes && waiting == budget.waiting);
        CHECK(bytes < SHARE + BODY_MAX);
        CHECK(waiting == 0 || (running > 0 && bytes >= SHARE));
    }
}

int main(void) {
    RUN(grants_in_order_of_arrival);
    RUN(classes_are_independent);
    RUN(stays_bounded_and_never_deadlocks);
    return check_done();
}
