#include "base/time_budget.h"

#include <stddef.h>
#include <sys/param.h>

enum {
    OVERDRAFT_DIVISOR = 16, /* a step that finds the pool empty still gets this part of a slice */
    UNCHECKED_COST = 250    /* cheap items share a reading of the clock */
};

static bool is_time_up(struct time_budget *b) {
    struct budget_pool *pool = b->pool;
    const int64_t now_us = pool->now_us();
    if (b->checked_cost == 0)
        b->began_us = b->checked_us = now_us;
    pool->used_us += now_us - b->checked_us;
    b->checked_us = now_us;
    b->checked_cost = b->cost;
    const int64_t elapsed_us = now_us - b->began_us, slice_us = *pool->slice_us;
    return elapsed_us > slice_us / MAX(pool->contenders, 1) ||
           (elapsed_us > slice_us / OVERDRAFT_DIVISOR && pool->used_us > slice_us);
}

bool budget_take(struct time_budget *b, uint64_t cost) {
    if (b->is_spent)
        return false;
    const uint64_t before = b->cost;
    b->cost += cost;
    if (b->pool == NULL) {
        b->is_spent = before >= MAX(b->guaranteed, COST_STEP);
    } else if (cost >= COST_READ || b->is_check_due ||
               b->cost - b->checked_cost >= UNCHECKED_COST) {
        b->is_spent = is_time_up(b) && before >= b->guaranteed;
        b->is_check_due = cost >= COST_READ;
        b->pool->spent_count += b->is_spent;
    }
    return !b->is_spent;
}
