/* The loop by itself: turns, wakes, timers, signals. */
#include "check.h"

#include "base/clock.h"
#include "base/recent_max.h"
#include "net/loop.h"

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

struct turns {
    struct loop *loop;
    struct loop_timer timer;
    int turns, fired, signals;
    bool again;
};

static void on_turn(void *ctx) {
    struct turns *t = ctx;
    t->turns++;
    if (t->again && t->turns < 10)
        loop_again(t->loop);
    else if (t->again)
        loop_stop(t->loop);
}

static void a_turn_may_ask_for_another(void) {
    struct turns t = {.loop = loop_new(), .again = true};
    loop_on_turn(t.loop, on_turn, &t);
    loop_run(t.loop);
    CHECK_EQ(t.turns, 10);
    loop_free(t.loop);
}

static void on_timer(struct loop_timer *timer) {
    struct turns *t = (struct turns *)((char *)timer - offsetof(struct turns, timer));
    if (++t->fired < 3)
        loop_timer_start(timer, 5);
    else
        raise(SIGUSR1);
}

static void on_signal(void *ctx, int signal) {
    struct turns *t = ctx;
    CHECK_EQ(signal, SIGUSR1);
    t->signals++;
    loop_stop(t->loop);
}

static void timers_and_signals(void) {
    struct turns t = {.loop = loop_new()};
    loop_on_turn(t.loop, on_turn, &t);
    loop_on_signal(t.loop, SIGUSR1, on_signal, &t);
    loop_timer_init(t.loop, &t.timer, on_timer);
    int64_t before = loop_now(t.loop);
    loop_timer_start(&t.timer, 100000);
    loop_timer_start(&t.timer, 5);
    loop_run(t.loop);
    CHECK_EQ(t.fired, 3);
    CHECK_EQ(t.signals, 1);
    CHECK(loop_now(t.loop) - before >= 14);
    loop_timer_start(&t.timer, 5);
    loop_timer_stop(&t.timer);
    loop_timer_close(&t.timer);
    loop_timer_close(&t.timer);
    loop_free(t.loop);
}

static void on_wake(void *ctx) {
    struct turns *t = ctx;
    t->fired++;
    loop_stop(t->loop);
}

static void *wake(void *ctx) {
    loop_wake(ctx);
    return NULL;
}

static void another_thread_may_wake_it(void) {
    struct turns t = {.loop = loop_new()};
    loop_on_wake(t.loop, on_wake, &t);
    loop_on_turn(t.loop, on_turn, &t);
    pthread_t thread;
    pthread_create(&thread, NULL, wake, t.loop);
    loop_run(t.loop);
    pthread_join(thread, NULL);
    CHECK_EQ(t.fired, 1);
    loop_free(t.loop);
}

static void on_timer_then_turn(struct loop_timer *timer) {
    struct turns *t = (struct turns *)((char *)timer - offsetof(struct turns, timer));
    t->again = true;
    t->turns = 9; /* so that the next turn hook stops the loop */
}

/* What a timer did is seen by the turn hook before the loop waits: here it would wait for ever. */
static void the_turn_comes_after_timers(void) {
    struct turns t = {.loop = loop_new()};
    loop_on_turn(t.loop, on_turn, &t);
    loop_timer_init(t.loop, &t.timer, on_timer_then_turn);
    loop_timer_start(&t.timer, 5);
    loop_run(t.loop);
    CHECK_EQ(t.turns, 10);
    loop_timer_close(&t.timer);
    loop_free(t.loop);
}

struct chore {
    struct loop_aside aside;
    struct loop *loop;
    pthread_t worked_by;
    int worked, done;
    bool is_last;
};

static void work_on(struct loop_aside *a) {
    struct chore *c = (struct chore *)a;
    c->worked_by = pthread_self();
    c->worked++;
}

static void note_done(struct loop_aside *a) {
    struct chore *c = (struct chore *)a;
    c->done++;
    if (c->is_last)
        loop_stop(c->loop);
}

static void long_work_is_done_aside(void) {
    struct loop *l = loop_new();
    struct chore chores[3] = {0};
    for (int i = 0; i < 3; i++) {
        chores[i] = (struct chore){
            .aside = {.work = work_on, .done = note_done}, .loop = l, .is_last = i == 2};
        loop_aside(l, &chores[i].aside);
    }
    loop_run(l);
    for (int i = 0; i < 3; i++) {
        CHECK(chores[i].worked == 1 && chores[i].done == 1);
        CHECK(!pthread_equal(chores[i].worked_by, pthread_self()));
    }
    loop_aside(l, &chores[0].aside);
    loop_free(l); /* what has begun is ended */
    CHECK(chores[0].worked == 2 && chores[0].done == 2);
}

enum { STALL_US = 20000, NAP_US = 30000, TIMER_MS = 200 };

static void stall_and_stop(struct loop_timer *timer) {
    struct turns *t = (struct turns *)((char *)timer - offsetof(struct turns, timer));
    usleep(STALL_US);
    loop_stop(t->loop);
}

static void nap(void *ctx) {
    struct turns *t = ctx;
    loop_nap(t->loop, NAP_US);
    if (t->turns++ == 0)
        loop_timer_start(&t->timer, TIMER_MS);
}

/* Both bounds hold on a machine of any speed. The last iteration has a wait for the timer, the stall and a nap. */
static void an_iteration_counts_work_but_not_waiting(void) {
    struct turns t = {.loop = loop_new()};
    loop_timer_init(t.loop, &t.timer, stall_and_stop);
    loop_on_turn(t.loop, nap, &t);
    const int64_t begin_us = clock_monotonic_us();
    loop_run(t.loop);
    const int64_t elapsed_us = clock_monotonic_us() - begin_us;
    CHECK(loop_longest_iteration_us(t.loop) >= STALL_US);
    CHECK(loop_longest_iteration_us(t.loop) <= elapsed_us - t.turns * NAP_US);
    loop_timer_close(&t.timer);
    loop_free(t.loop);
}

static void a_peak_stays_for_one_to_two_minutes(void) {
    const int64_t minute = RECENT_MAX_PERIOD_US;
    struct recent_max m = {0};
    recent_max_add(&m, 6 * minute - 1, 900);
    recent_max_add(&m, 6 * minute - 1, 5);
    CHECK_EQ(recent_max_get(m, 6 * minute - 1), 900);
    recent_max_add(&m, 6 * minute, 7);
    CHECK_EQ(recent_max_get(m, 7 * minute - 1), 900);
    CHECK_EQ(recent_max_get(m, 7 * minute), 7);
    CHECK_EQ(recent_max_get(m, 8 * minute), 0);
}

int main(void) {
    RUN(a_turn_may_ask_for_another);
    RUN(timers_and_signals);
    RUN(another_thread_may_wake_it);
    RUN(the_turn_comes_after_timers);
    RUN(long_work_is_done_aside);
    RUN(an_iteration_counts_work_but_not_waiting);
    RUN(a_peak_stays_for_one_to_two_minutes);
    return check_done();
}
