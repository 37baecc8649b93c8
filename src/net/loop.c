/* A turn of libuv 1.x is: timers, idle, prepare, poll, check, closing. The turn hook is the prepare
 * handle: it runs after the sockets (poll) and the timers, and before the loop waits again, so that
 * nothing they caused is left lying while the loop sleeps. */
#include "net/loop.h"

#include "base/clock.h"
#include "base/crash.h"
#include "base/mem.h"
#include "net/loop_internal.h"

#include <assert.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* A chunk of output as it is encrypted (64 KiB and the records' overhead), or a flight of a
 * handshake. */
enum { WIRE_BYTES_MAX = 1024 * 1024 };

struct loop_signal {
    uv_signal_t handle;
    void (*f)(void *ctx, int signal);
    void *ctx;
    struct loop_signal *next;
};

/* -- a turn ---------------------------------------------------------------------------------- */

static void on_idle(uv_idle_t *handle) {
    uv_idle_stop(handle);
}

/* A clock that stands still while the loop waits for events. */
static int64_t busy_clock_us(struct loop *l, int64_t now_us) {
    return now_us - (int64_t)(uv_metrics_idle_time(&l->uv) / 1000) - l->waited_us;
}

static void measure_iteration(struct loop *l) {
    const int64_t now_us = clock_monotonic_us(), busy_us = busy_clock_us(l, now_us);
    recent_max_add(&l->longest_iteration_us, now_us, busy_us - l->busy_us);
    l->busy_us = busy_us;
}

int64_t loop_longest_iteration_us(const struct loop *l) {
    return recent_max_get(l->longest_iteration_us, clock_monotonic_us());
}

static void on_prepare(uv_prepare_t *handle) {
    struct loop *l = handle->data;
    if (l->ready != NULL)
        conn_run_ready(l);
    if (l->on_turn != NULL)
        l->on_turn(l->on_turn_ctx);
    l->ends = 0;
    /* Busy connections come last, so that they do not delay what the hook has begun for the others. */
    const bool were_waiting = time_share_advance(&l->time_share);
    if (were_waiting || l->again || l->ready != NULL) {
        l->again = false;
        uv_idle_start(&l->idle, on_idle);
    }
    measure_iteration(l);
}

static void on_woken(uv_poll_t *handle, int status, int events) {
    (void)status;
    (void)events;
    struct loop *l = handle->data;
    eventfd_t n;
    (void)eventfd_read(l->wake_fd, &n);
    if (l->on_wake != NULL)
        l->on_wake(l->on_wake_ctx);
}

/* -- life ------------------------------------------------------------------------------------ */

/* glibc returns freed memory to the system once it exceeds twice the largest mapped block that was freed so far
 * (mallopt(3)). Starting from 128 KiB, every batch of large messages would fault its buffers in again. Unlike
 * mallopt, this leaves the thresholds free to rise further. */
static void raise_malloc_thresholds(void) {
    void *volatile block = mem_grow(NULL, (size_t)8 * 1024 * 1024);
    free(block);
}

struct loop *loop_new(void) {
    raise_malloc_thresholds();
    struct loop *l = mem_alloc(sizeof *l);
    /* A write to a connection that was reset must be an error, not the end of the process. */
    signal(SIGPIPE, SIG_IGN);

    /* Of libuv's threads, which do what is done aside: more of them would take the processor from the
     * loop, and memory. */
    (void)setenv("UV_THREADPOOL_SIZE", "1", 0);

    /* These fail only for want of descriptors or memory at start. */
    int failed = uv_loop_init(&l->uv);
    assert(failed == 0);
    failed = uv_loop_configure(&l->uv, UV_METRICS_IDLE_TIME);
    assert(failed == 0);
    failed = uv_prepare_init(&l->uv, &l->turn);
    assert(failed == 0);
    failed = uv_idle_init(&l->uv, &l->idle);
    assert(failed == 0);
    l->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    assert(l->wake_fd >= 0);
    failed = uv_poll_init(&l->uv, &l->wake, l->wake_fd);
    assert(failed == 0);
    uv_poll_start(&l->wake, UV_READABLE, on_woken);
    l->turn.data = l;
    l->idle.data = l;
    l->wake.data = l;
    uv_prepare_start(&l->turn, on_prepare);

    time_share_init(&l->time_share, clock_monotonic_us);
    for (unsigned i = 0; i < REPLY_CLASSES; i++)
        reply_budget_init(&l->replies[i]);
    l->read_buf = mem_alloc(LOOP_READ_BYTES);
    buf_init(&l->plain, LOOP_READ_BYTES);
    buf_init(&l->wire, WIRE_BYTES_MAX);
    return l;
}

static void on_signal_closed(uv_handle_t *handle) {
    free(handle->data);
}

void loop_finish_asides(struct loop *l) {
    loop_on_turn(l, NULL, NULL);
    loop_on_input(l, NULL, NULL);
    loop_on_wake(l, NULL, NULL);
    while (l->asides > 0)
        uv_run(&l->uv, UV_RUN_ONCE);
}

void loop_free(struct loop *l) {
    if (l == NULL)
        return;
    uv_close((uv_handle_t *)&l->turn, NULL);
    uv_close((uv_handle_t *)&l->idle, NULL);
    uv_close((uv_handle_t *)&l->wake, NULL);
    for (struct loop_signal *s = l->signals, *next; s != NULL; s = next) {
        next = s->next;
        uv_close((uv_handle_t *)&s->handle, on_signal_closed);
    }

    loop_finish_asides(l);
    /* The second turn is for what the callbacks of the first closed. */
    uv_run(&l->uv, UV_RUN_NOWAIT);
    uv_run(&l->uv, UV_RUN_NOWAIT);
    int busy = uv_loop_close(&l->uv);
    assert(busy == 0); /* else a listener or a timer was not closed by its owner */
    close(l->wake_fd);

    free(l->read_buf);
    buf_release(&l->plain);
    buf_release(&l->wire);
    free(l);
}

void loop_run(struct loop *l) {
    l->busy_us = busy_clock_us(l, clock_monotonic_us());
    uv_run(&l->uv, UV_RUN_DEFAULT);
}

void loop_stop(struct loop *l) {
    uv_stop(&l->uv);
}

/* -- hooks ----------------------------------------------------------------------------------- */

void loop_on_turn(struct loop *l, void (*f)(void *ctx), void *ctx) {
    l->on_turn = f;
    l->on_turn_ctx = ctx;
}

void loop_on_input(struct loop *l, void (*f)(void *ctx), void *ctx) {
    l->on_input = f;
    l->on_input_ctx = ctx;
}

void loop_again(struct loop *l) {
    l->again = true;
}

struct time_share *loop_time_share(struct loop *l) {
    return &l->time_share;
}

void loop_on_wake(struct loop *l, void (*f)(void *ctx), void *ctx) {
    l->on_wake = f;
    l->on_wake_ctx = ctx;
}

void loop_wake(struct loop *l) {
    (void)eventfd_write(l->wake_fd, 1);
}

static void wait_for(struct loop *l, int fd, int64_t us) {
    if (l->time_share.waiting_count > 0)
        return;
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    const struct timespec most = {.tv_nsec = us * 1000};
    const int64_t begin_us = clock_monotonic_us();
    (void)ppoll(&readable, 1, &most, NULL);
    l->waited_us += clock_monotonic_us() - begin_us;
}

void loop_nap(struct loop *l, int64_t us) {
    wait_for(l, l->wake_fd, us);
}

void loop_wait(struct loop *l, int64_t us) {
    wait_for(l, uv_backend_fd(&l->uv), us);
    loop_again(l);
}

static void on_signal(uv_signal_t *handle, int signal_number) {
    struct loop_signal *s = handle->data;
    s->f(s->ctx, signal_number);
}

void loop_on_signal(struct loop *l, int signal, void (*f)(void *ctx, int signal), void *ctx) {
    struct loop_signal *s = mem_alloc(sizeof *s);
    s->f = f;
    s->ctx = ctx;
    s->handle.data = s;
    int failed = uv_signal_init(&l->uv, &s->handle);
    assert(failed == 0);
    failed = uv_signal_start(&s->handle, on_signal, signal);
    assert(failed == 0);
    s->next = l->signals;
    l->signals = s;
}

/* -- timers ---------------------------------------------------------------------------------- */

static void on_timer(uv_timer_t *handle) {
    struct loop_timer *t = handle->data;
    t->fire(t);
}

static void on_timer_closed(uv_handle_t *handle) {
    free(handle);
}

void loop_timer_init(struct loop *l, struct loop_timer *t, void (*fire)(struct loop_timer *t)) {
    /* libuv needs the handle a little longer than the owner may live: until its close callback. */
    uv_timer_t *handle = mem_alloc(sizeof *handle);
    uv_timer_init(&l->uv, handle);
    handle->data = t;
    t->fire = fire;
    t->impl = handle;
}

void loop_timer_start(struct loop_timer *t, int64_t after_ms) {
    uv_timer_start(t->impl, on_timer, after_ms > 0 ? (uint64_t)after_ms : 0, 0);
}

void loop_timer_stop(struct loop_timer *t) {
    uv_timer_stop(t->impl);
}

void loop_timer_close(struct loop_timer *t) {
    if (t->impl == NULL)
        return;
    uv_close(t->impl, on_timer_closed);
    t->impl = NULL;
}

/* -- aside ----------------------------------------------------------------------------------- */

static void on_aside(uv_work_t *request) {
    crash_register_thread("background");
    struct loop_aside *a = request->data;
    a->work(a);
}

static void on_aside_done(uv_work_t *request, int status) {
    struct loop_aside *a = request->data;
    struct loop *l = (struct loop *)(void *)request->loop; /* its first member */
    assert(status == 0);                                   /* none is cancelled */
    l->asides--;
    free(request);
    a->done(a);
}

void loop_aside(struct loop *l, struct loop_aside *a) {
    uv_work_t *request = mem_alloc(sizeof *request);
    request->data = a;
    l->asides++;
    int failed = uv_queue_work(&l->uv, request, on_aside, on_aside_done);
    assert(failed == 0);
}

int64_t loop_now(const struct loop *l) {
    return (int64_t)uv_now(&l->uv);
}
