/* The loop: libuv behind a small face, so that only src/net/ knows it. Loop thread, except
 * loop_wake, and the work of a loop_aside. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct loop;
struct time_share;

struct loop *loop_new(void);
void loop_free(struct loop *l);

/* Runs until loop_stop; returns when it was called. */
void loop_run(struct loop *l);
void loop_stop(struct loop *l);

/* Calls f once a turn, after all sockets of that turn were served and before waiting for the next
 * (one such hook a loop). */
void loop_on_turn(struct loop *l, void (*f)(void *ctx), void *ctx);
/* Calls f after each read from a connection, once its protocol has handled the input (one such hook per loop). */
void loop_on_input(struct loop *l, void (*f)(void *ctx), void *ctx);
/* Makes sure another turn comes at once, without waiting. */
void loop_again(struct loop *l);

/* See net/time_share.h. The loop advances it after each call of the turn hook. */
struct time_share *loop_time_share(struct loop *l);

/* From any thread: f runs on the loop thread soon (one such hook a loop; many wakes may become one
 * call). */
void loop_on_wake(struct loop *l, void (*f)(void *ctx), void *ctx);
void loop_wake(struct loop *l);
/* Both from the turn hook only, at most so many microseconds (below a second), which timers do not
 * interrupt. Neither waits while a connection waits for a time slice. Waits for a wake and serves nobody meanwhile: */
void loop_nap(struct loop *l, int64_t us);
/* Waits for anything to serve; then another turn comes at once: */
void loop_wait(struct loop *l, int64_t us);

/* A signal, delivered on the loop thread. */
void loop_on_signal(struct loop *l, int signal, void (*f)(void *ctx, int signal), void *ctx);

/* One-shot timers, embedded in their owner; durations in milliseconds on a clock that never goes
 * back. */
struct loop_timer {
    void (*fire)(struct loop_timer *t);
    void *impl; /* the loop's */
};
void loop_timer_init(struct loop *l, struct loop_timer *t, void (*fire)(struct loop_timer *t));
void loop_timer_start(struct loop_timer *t, int64_t after_ms); /* restarts */
void loop_timer_stop(struct loop_timer *t);
void loop_timer_close(struct loop_timer *t); /* before its owner's memory goes */

/* Long work that needs nothing of the loop's: `work` runs on a thread of its own, one after the
 * other, then `done` on the loop thread. Embedded in its owner, who stays until then. */
struct loop_aside {
    void (*work)(struct loop_aside *a);
    void (*done)(struct loop_aside *a);
};
void loop_aside(struct loop *l, struct loop_aside *a);
/* Outside loop_run: removes all hooks, and runs until all such work is done. */
void loop_finish_asides(struct loop *l);

/* The longest iteration that ended in the last one to two minutes, without the time in which it waited for events. */
int64_t loop_longest_iteration_us(const struct loop *l);

/* Milliseconds of this turn, on the same clock: cached, costs nothing. */
int64_t loop_now(const struct loop *l);
