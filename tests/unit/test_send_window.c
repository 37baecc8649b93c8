#include "net/send_window.h"

#include "check.h"

#define KIB ((size_t)1024)
#define MIB (1024 * KIB)

static struct budget budget;

static void reset(size_t body_budget) {
    budget = (struct budget){0};
    budget_set_max(&budget, body_budget);
}

static void acknowledge_and_grow(struct send_window *w, int times) {
    for (int i = 0; i < times; i++) {
        w->has_ack = true;
        send_window_grow(&budget, w);
    }
}

static void grows_once_per_acknowledgement(void) {
    struct send_window w = {0};
    reset(256 * MIB);
    send_window_grow(&budget, &w);
    CHECK(w.bytes == 0);
    acknowledge_and_grow(&w, 2);
    send_window_grow(&budget, &w);
    CHECK(w.bytes == 512 * KIB);
    CHECK(send_window_excess(&w, 500 * KIB) == 0 && send_window_excess(&w, 513 * KIB) == KIB);
    acknowledge_and_grow(&w, 20);
    CHECK(w.bytes == 16 * MIB);
}

static void windows_share_one_limit(void) {
    struct send_window a = {0}, b = {0}, c = {0};
    reset(80 * MIB);
    acknowledge_and_grow(&a, 20);
    acknowledge_and_grow(&b, 20);
    acknowledge_and_grow(&c, 20);
    CHECK(a.bytes == 16 * MIB && b.bytes == 4 * MIB && c.bytes == 0);
    send_window_release(&budget, &b);
    acknowledge_and_grow(&c, 20);
    CHECK(c.bytes == 4 * MIB);
    budget_set_max(&budget, 4 * MIB); /* a reload */
    acknowledge_and_grow(&b, 20);
    CHECK(b.bytes == 0 && budget.window_bytes == 20 * MIB);
}

static void decays_to_the_unsent_output(void) {
    struct send_window w = {0};
    reset(256 * MIB);
    acknowledge_and_grow(&w, 20);
    send_window_decay(&budget, &w, 17 * MIB);
    CHECK(w.bytes == 16 * MIB);
    for (int i = 0; i < 10; i++)
        send_window_decay(&budget, &w, 3 * MIB);
    CHECK(w.bytes == 3 * MIB);
    for (int i = 0; i < 5; i++)
        send_window_decay(&budget, &w, 0);
    CHECK(w.bytes == 0 && budget.window_bytes == 0);
}

static void a_slow_consumer_loses_its_window(void) {
    struct send_window w = {0};
    reset(256 * MIB);
    acknowledge_and_grow(&w, 20);
    size_t unsent = 16 * MIB;
    for (int second = 0; second < 20; second++) {
        send_window_decay(&budget, &w, unsent);
        CHECK(send_window_excess(&w, unsent) == 0);
        unsent -= unsent < MIB ? unsent : MIB;
        while (send_window_overrun(&w, unsent + KIB) == 0) /* deliveries refill it */
            unsent += KIB;
    }
    CHECK(unsent == 0 && budget.window_bytes == 0);
}

static void regrows_within_its_reservation(void) {
    struct send_window w = {0};
    reset(64 * MIB);
    acknowledge_and_grow(&w, 20);
    send_window_decay(&budget, &w, 16 * MIB);
    CHECK(w.limit == 8 * MIB && budget.window_bytes == 16 * MIB);
    acknowledge_and_grow(&w, 1);
    CHECK(w.limit == 16 * MIB && budget.window_bytes == 16 * MIB);
}

int main(void) {
    RUN(grows_once_per_acknowledgement);
    RUN(windows_share_one_limit);
    RUN(decays_to_the_unsent_output);
    RUN(a_slow_consumer_loses_its_window);
    RUN(regrows_within_its_reservation);
    return check_done();
}
