#include "base/time_budget.h"

#include "check.h"

static int64_t clock_us, slice_us = 4000;
static unsigned readings;

static int64_t now_us(void) {
    readings++;
    return clock_us;
}

/* Returns the number of items in one step. */
static unsigned run_step(struct time_budget budget, uint64_t cost, int64_t item_us) {
    unsigned count = 0;
    for (; budget_take(&budget, cost); count++)
        clock_us += item_us;
    CHECK(!budget_take(&budget, COST_VISIT));
    return count;
}

static void each_step_progresses_although_the_pool_is_empty(void) {
    struct budget_pool pool = {.now_us = now_us, .slice_us = &slice_us};
    for (int i = 0; i < 10; i++)
        CHECK_EQ(run_step((struct time_budget){.pool = &pool}, COST_READ, 1000000), 1);
    CHECK_EQ(run_step((struct time_budget){.pool = &pool, .guaranteed = 3 * COST_READ}, COST_READ,
                      1000000),
             3);
}

static void contending_steps_share_an_iteration_equally(void) {
    struct budget_pool pool = {.now_us = now_us, .slice_us = &slice_us};
    const struct time_budget budget = {.pool = &pool};
    CHECK_EQ(run_step(budget, COST_READ, 100), 41);
    CHECK_EQ(run_step(budget, COST_READ, 100), 3);
    budget_pool_renew(&pool);
    CHECK_EQ(run_step(budget, COST_READ, 100), 21);
    clock_us += 1000000; /* requests do not count */
    CHECK_EQ(run_step(budget, COST_READ, 100), 20);
}

static void the_steps_follow_the_length_of_a_slice(void) {
    int64_t current_us = 1000;
    struct budget_pool pool = {.now_us = now_us, .slice_us = &current_us};
    CHECK_EQ(run_step((struct time_budget){.pool = &pool}, COST_READ, 100), 11);
    budget_pool_renew(&pool);
    current_us = 250;
    CHECK_EQ(run_step((struct time_budget){.pool = &pool}, COST_READ, 100), 3);
}

static void a_few_cheap_items_do_not_read_the_clock(void) {
    struct time_budget budget = {
        .pool = &(struct budget_pool){.now_us = now_us, .slice_us = &slice_us}};
    readings = 0;
    for (int i = 0; i < 40; i++)
        CHECK(budget_take(&budget, COST_CHANGE));
    CHECK_EQ(readings, 0);
    CHECK(budget_take(&budget, COST_READ));
    clock_us += 1000000;
    CHECK(!budget_take(&budget, COST_VISIT));
}

static void without_a_clock_the_estimates_end_a_step(void) {
    CHECK_EQ(run_step((struct time_budget){0}, COST_READ, 0), COST_STEP / COST_READ);
    CHECK_EQ(run_step((struct time_budget){0}, 2 * COST_STEP, 0), 1);
}

int main(void) {
    RUN(each_step_progresses_although_the_pool_is_empty);
    RUN(contending_steps_share_an_iteration_equally);
    RUN(the_steps_follow_the_length_of_a_slice);
    RUN(a_few_cheap_items_do_not_read_the_clock);
    RUN(without_a_clock_the_estimates_end_a_step);
    return check_done();
}
