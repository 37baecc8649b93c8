/* The time that bulk work may take in one loop iteration (src/engine/inspect/README.md#time-budget). Each step of such work draws a
 * `struct time_budget` from the iteration's pool, and calls budget_take before each item. Loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Estimates. They decide when the clock is read, and replace it if there is none. */
enum {
    COST_VISIT = 1,   /* of an object in memory */
    COST_CHANGE = 5,  /* a small record */
    COST_READ = 25,   /* of a message, which may also be decompressed and parsed */
    COST_STEP = 5000, /* the length of a step without a clock */
};

struct budget_pool {
    int64_t (*now_us)(void);
    const int64_t *slice_us; /* all steps together get one time slice (net/time_share.h) */
    int64_t used_us;
    uint32_t spent_count, contenders; /* budgets that ran out in this and in the last iteration */
};

struct time_budget {
    struct budget_pool *pool; /* NULL: there is no clock */
    uint64_t guaranteed;      /* the cost that is allowed however long it takes */
    uint64_t cost, checked_cost;
    int64_t began_us, checked_us;
    bool is_check_due, is_spent;
};

/* Begins the next iteration. */
static inline void budget_pool_renew(struct budget_pool *pool) {
    pool->contenders = pool->spent_count;
    pool->used_us = pool->spent_count = 0;
}

/* False if the item has to wait for the next iteration, as do all later ones. The first call returns true. */
bool budget_take(struct time_budget *b, uint64_t cost);

/* Adds work that is already done. */
static inline void budget_charge(struct time_budget *b, uint64_t cost) {
    b->cost += cost;
}
