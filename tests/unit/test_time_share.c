#include "net/time_share.h"

#include "check.h"

#include <sys/param.h>

enum { ITEM_US = 50, CLIENTS = 100 };

/* Behaves like a connection: it works until its slice is spent, and then waits for another. */
struct client {
    struct time_account account; /* first */
    int64_t items_left, items_done;
    int64_t served_us, gap_max_us;
};

static struct time_share share;
static int64_t clock_us;

static int64_t now_us(void) {
    return clock_us;
}

static void work(struct time_account *account) {
    struct client *c = (struct client *)account;
    if (c->served_us > 0)
        c->gap_max_us = MAX(c->gap_max_us, clock_us - c->served_us);
    time_share_begin(&share, account);
    while (c->items_left > 0 && !account->is_waiting) {
        clock_us += ITEM_US;
        c->items_done++;
        if (--c->items_left > 0 && time_share_is_spent(&share, account))
            time_share_wait(&share, account);
    }
    time_share_end(&share, account);
    c->served_us = clock_us;
}

static void receive(struct client *c, int64_t items) {
    c->account.resume = work;
    c->items_left += items;
    if (!c->account.is_waiting)
        work(&c->account);
}

static void begin(void) {
    clock_us = 1000000;
    time_share_init(&share, now_us);
}

/* Runs iterations, with a request of `light` every 5 ms unless it is NULL. Returns the length of the last iteration. */
static int64_t run_for(int64_t us, struct client *light) {
    int64_t length_us = 0;
    for (const int64_t end_us = clock_us + us; clock_us < end_us;) {
        if (light != NULL && clock_us - light->served_us >= 5000)
            receive(light, 1);
        const int64_t began_us = clock_us;
        CHECK(time_share_advance(&share));
        length_us = clock_us - began_us;
    }
    return length_us;
}

static void slices_are_short_only_beside_a_light_client(void) {
    struct client busy = {0}, light = {0};
    begin();
    receive(&busy, INT32_MAX);
    CHECK_EQ(run_for(200000, NULL), SLICE_LONG_US);
    CHECK_EQ(run_for(200000, &light), SLICE_SHORT_US);
    CHECK_EQ(run_for(200000, NULL), SLICE_LONG_US);
}

/* Such as the publisher of a storm. */
static void steady_work_in_small_pieces_is_not_light(void) {
    struct client busy = {0}, steady = {0};
    begin();
    receive(&busy, INT32_MAX);
    for (int i = 0; i < 2000; i++) {
        receive(&steady, 4);
        CHECK(time_share_advance(&share));
    }
    CHECK_EQ(share.slice_us, SLICE_LONG_US);
}

static void no_busy_client_starves_and_a_light_one_waits_for_few_of_them(void) {
    static struct client busy[CLIENTS];
    struct client light = {0};
    begin();
    for (int i = 0; i < CLIENTS; i++)
        receive(&busy[i], INT32_MAX);
    (void)run_for(500000, &light);
    light.gap_max_us = 0;
    for (int i = 0; i < CLIENTS; i++)
        busy[i].items_done = busy[i].gap_max_us = 0;

    const int64_t run_us = 2000000;
    CHECK_EQ(run_for(run_us, &light), SLICES_RESUMED_MAX * SLICE_SHORT_US);
    CHECK(light.gap_max_us <= 5000 + SLICES_RESUMED_MAX * SLICE_SHORT_US);
    for (int i = 0; i < CLIENTS; i++) {
        CHECK(busy[i].gap_max_us <= CLIENTS * SLICE_SHORT_US + 1000);
        CHECK(busy[i].items_done * ITEM_US >= run_us / CLIENTS * 95 / 100);
    }
}

static void many_light_clients_leave_time_for_a_busy_one(void) {
    static struct client light[CLIENTS];
    struct client busy = {0};
    begin();
    receive(&busy, INT32_MAX);
    for (int round = 0; round < 100; round++) {
        for (int i = 0; i < CLIENTS; i++)
            receive(&light[i], 1);
        CHECK(time_share_advance(&share));
        CHECK_EQ(share.slice_us, SLICE_LONG_US);
    }
    CHECK(busy.items_done * ITEM_US >= 100 * SLICE_LONG_US);
}

/* Returns the busy client's time within a second in which background work takes a slice of each iteration, and asks for a hold. */
static int64_t time_beside_a_hold(bool has_light_client) {
    struct client busy = {0}, light = {0};
    begin();
    receive(&busy, INT32_MAX);
    (void)run_for(200000, NULL);
    busy.items_done = busy.gap_max_us = 0;
    for (const int64_t end_us = clock_us + 1000000; clock_us < end_us;) {
        if (has_light_client && clock_us - light.served_us >= 5000) {
            receive(&light, 4);
            CHECK_EQ(light.items_left, 0);
        }
        clock_us += share.slice_us;
        time_share_hold(&share);
        CHECK(time_share_advance(&share));
    }
    CHECK(busy.gap_max_us <= SLICE_HOLD_MAX_US + SLICE_LONG_US);
    return busy.items_done * ITEM_US;
}

static void a_hold_slows_a_busy_client_only_beside_a_light_one_and_never_starves_it(void) {
    CHECK(time_beside_a_hold(false) >= 490000);
    const int64_t held_us = time_beside_a_hold(true);
    CHECK(held_us >= 15000 && held_us <= 25000);
}

static void a_cancelled_account_is_not_resumed(void) {
    struct client closed = {0};
    begin();
    receive(&closed, INT32_MAX);
    const int64_t items_done = closed.items_done;
    time_share_cancel(&share, &closed.account);
    CHECK(!time_share_advance(&share));
    CHECK_EQ(closed.items_done, items_done);
}

int main(void) {
    RUN(slices_are_short_only_beside_a_light_client);
    RUN(steady_work_in_small_pieces_is_not_light);
    RUN(no_busy_client_starves_and_a_light_one_waits_for_few_of_them);
    RUN(many_light_clients_leave_time_for_a_busy_one);
    RUN(a_hold_slows_a_busy_client_only_beside_a_light_one_and_never_starves_it);
    RUN(a_cancelled_account_is_not_resumed);
    return check_done();
}
