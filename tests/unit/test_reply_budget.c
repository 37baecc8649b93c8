#include "net/reply_budget.h"

#include "base/rng.h"
#include "check.h"

enum { COUNT = 200, BUDGET = 8 << 20, MESSAGE_MAX = 1 << 20, STALL_MS = 30000 };

static struct reply_budget budget;
static struct reply_account accounts[COUNT];
static struct reply_waiter waiters[COUNT];
static unsigned wakes[COUNT];

static void on_wake(struct reply_waiter *w) {
    wakes[w - waiters]++;
}

static void reset(void) {
    reply_budget_init(&budget);
    budget.bytes_max = BUDGET;
    budget.stall_ms = STALL_MS;
    for (unsigned i = 0; i < COUNT; i++) {
        accounts[i] = (struct reply_account){.budget = &budget};
        waiters[i] = (struct reply_waiter){.wake = on_wake};
        wakes[i] = 0;
    }
}

static void batches_leave_half_for_single_messages(void) {
    reset();
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(reply_bytes_max(&accounts[i]) == SIZE_MAX);
        reply_account_set(&accounts[i], reply_batch_bytes(&accounts[i]));
        CHECK(accounts[i].bytes > 0 && reply_batch_bytes(&accounts[i]) == 0);
    }
}

static void a_waiter_wakes_when_its_reason_ends(void) {
    reset();
    reply_account_set(&accounts[0], BUDGET);
    reply_account_set(&accounts[1], REPLY_SMALL_BYTES);
    reply_wait(&accounts[1], &waiters[1]);
    CHECK(reply_admit(&accounts[2], REPLY_SMALL_BYTES, &waiters[2]));
    CHECK(!reply_admit(&accounts[2], REPLY_SMALL_BYTES + 1, &waiters[2]));
    CHECK(!reply_budget_wake(&budget));
    reply_account_set(&accounts[1], 0);
    CHECK(reply_budget_wake(&budget) && wakes[1] == 1 && wakes[2] == 0);
    reply_account_release(&accounts[0]);
    CHECK(reply_budget_wake(&budget) && wakes[2] == 1 && budget.waiting == 0);
}

static void only_a_stalled_client_that_is_in_the_way_is_closed(void) {
    reset();
    reply_account_set(&accounts[0], BUDGET);
    int64_t now = 0;
    for (; now < 10 * STALL_MS; now += 1000) { /* nothing waits */
        reply_budget_tick(&budget);
        CHECK(!reply_account_must_close(&accounts[0], 1, now));
    }
    CHECK(!reply_admit(&accounts[1], MESSAGE_MAX, &waiters[1]));
    for (; now < 20 * STALL_MS; now += 1000) { /* it reads slowly, and another waits for the disk */
        reply_budget_tick(&budget);
        CHECK(!reply_account_must_close(&accounts[0], (uint64_t)now / (STALL_MS / 2), now));
        CHECK(!reply_account_must_close(&accounts[2], 0, now));
    }
    CHECK(!reply_account_must_close(&accounts[0], 1, now));
    CHECK(!reply_account_must_close(&accounts[0], 1, now + STALL_MS - 1));
    CHECK(reply_account_must_close(&accounts[0], 1, now + STALL_MS));
}

static void stays_bounded_and_loses_no_waiter(void) {
    reset();
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned step = 0; step < 100000; step++) {
        size_t i = rng_below(&rng, COUNT), bytes = 1 + rng_below(&rng, MESSAGE_MAX);
        struct reply_account *a = &accounts[i];
        if (rng_below(&rng, 4) == 0)
            reply_account_set(a, 0);
        else if (reply_batch_bytes(a) == 0 || bytes > reply_bytes_max(a))
            reply_wait(a, &waiters[i]);
        else
            reply_account_set(a, a->bytes + bytes);
        CHECK(budget.bytes < BUDGET + MESSAGE_MAX + COUNT * REPLY_SMALL_BYTES);
        (void)reply_budget_wake(&budget);
    }
    for (unsigned i = 0; i < COUNT; i++)
        reply_account_set(&accounts[i], 0);
    while (reply_budget_wake(&budget))
        continue;
    CHECK(budget.bytes == 0 && budget.waiting == 0);
}

int main(void) {
    RUN(batches_leave_half_for_single_messages);
    RUN(a_waiter_wakes_when_its_reason_ends);
    RUN(only_a_stalled_client_that_is_in_the_way_is_closed);
    RUN(stays_bounded_and_loses_no_waiter);
    return check_done();
}
