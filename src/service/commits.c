#include "service/commits.h"

#include "base/clock.h"
#include "base/logging.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>

/* What nobody waits for (acknowledgements of AMQP) goes to the disk so much later, or when it is so
 * much: a consumer's ack must not delay the next publishing by a sync. */
#define LAZY_MS 5
#define LAZY_BYTES (256 * 1024)
/* The wait for company: the duration of the previous batch, up to this; for a replicated batch, half of it. */
#define COMPANY_US 500
#define COMPANY_OF_NODES_US 2000
#define LOOK_MS 1000 /* for room on the disk */
#define PASS_MOST 64 /* batches that do not wait, after waits in vain: 1, 2, 4 ... */
/* The wait for the disk. Others are served so much later. */
#define DISK_US 200
/* An iteration that appends this much is efficient already, and more input is probably ready. */
#define BULK_BYTES 4096
/* Fewer clients are never split: the additional syncs would cost what they gain. */
#define SPLIT_CLIENTS_MIN 16

static void push(struct commits *c) {
    if (c->is_out)
        return;
    if (c->before_batch != NULL)
        c->before_batch(c);
    if (!log_thread_push(c->thread))
        return;
    c->is_out = true;
    c->out_us = clock_monotonic_us();
    c->expected = 0;
}

static void on_lazy(struct loop_timer *t) {
    struct commits *c = (struct commits *)(void *)((char *)t - offsetof(struct commits, lazy));
    c->is_lazy = false;
    push(c);
}

static void on_look(struct loop_timer *t) {
    struct commits *c = (struct commits *)(void *)((char *)t - offsetof(struct commits, look));
    log_look_for_room(c->log);
    push(c);
    loop_timer_start(t, LOOK_MS);
}

/* -- company --------------------------------------------------------------------------------- */

static void expect(struct commits *c, unsigned count, int64_t wait_us) {
    if (count < 2 || (c->misses > 0 && ++c->passed < 1U << (c->misses - 1)))
        return;
    c->expected = count;
    c->expected_until_us = clock_monotonic_us() + wait_us;
}

/* True when the batch should wait; then another turn comes soon. */
static bool waits_for_company(struct commits *c) {
    unsigned here = c->barrier->count;
    if (c->expected == 0 || here == 0)
        return false;
    int64_t left_us = c->expected_until_us - clock_monotonic_us();
    if (here >= c->expected) {
        c->misses = 0;
    } else if (left_us > 0) {
        loop_wait(c->loop, left_us);
        return true;
    } else {
        c->passed = 0;
        c->misses += 1U << c->misses <= PASS_MOST;
    }
    c->expected = 0;
    return false;
}

/* -- two groups ------------------------------------------------------------------------------ */

/* At the end of a batch. Clients whose next request is still on its way are not at the barrier, hence the maximum. */
static void plan_split(struct commits *c, int64_t batch_us) {
    c->clients = MAX(c->barrier->count, c->clients * 31 / 32);
    /* Sending the reply is about half of the work for a request. */
    int64_t serve_us = 2 * c->reply_ns * c->clients / 1000;
    /* In a cluster, replies wait for replication, which batch_us does not measure. */
    bool has_replies = barrier_covered(c->barrier, log_durable(c->log)) > 0;
    bool pays = has_replies && c->clients >= SPLIT_CLIENTS_MIN && serve_us > batch_us;
    c->half = pays ? c->clients / 2 : 0;
}

static void on_input(void *ctx) {
    struct commits *c = ctx;
    if (c->half == 0 || c->is_out || c->barrier->count < c->half)
        return;
    c->misses = 0;
    push(c);
}

/* -- batches --------------------------------------------------------------------------------- */

static void wake(void *ctx) {
    struct commits *c = ctx;
    loop_wake(c->loop);
}

static void answer(struct commits *c, int64_t company_us) {
    unsigned all = c->barrier->count;
    unsigned answered = barrier_covered(c->barrier, log_durable(c->log));
    unsigned waiting = all - answered;
    bool is_ready = waiting > answered || (c->half > 0 && waiting >= c->half);
    if (is_ready)
        push(c); /* before the replies: the disk should not wait for sockets */
    if (answered == 0)
        return;
    int64_t begin_us = clock_monotonic_us();
    barrier_release(c->barrier, log_durable(c->log));
    c->reply_ns = (clock_monotonic_us() - begin_us) * 1000 / answered;
    if (!is_ready) /* the wait begins after the replies, which may take longer than it lasts */
        expect(c, c->half > 0 ? MIN(c->half, all) : all, company_us);
}

static void on_batch(struct commits *c) {
    c->is_full = false;
    c->is_out = false;
    int64_t batch_us = clock_monotonic_us() - c->out_us;
    plan_split(c, batch_us);
    answer(c, MIN(batch_us, COMPANY_US));
}

void commits_confirmed(struct commits *c) {
    if (barrier_covered(c->barrier, log_durable(c->log)) == 0)
        return;
    int64_t batch_us = clock_monotonic_us() - c->out_us;
    answer(c, MIN(batch_us / 2, COMPANY_OF_NODES_US));
}

static void on_wake(void *ctx) {
    struct commits *c = ctx;
    if (c->thread == NULL) /* woken for others */
        return;
    switch (log_thread_collect(c->thread)) {
    case COLLECTED_NOTHING:
        break;
    case COLLECTED_BATCH:
        on_batch(c);
        break;
    case COLLECTED_FULL:
        if (!c->is_full)
            log_warn("the disk is full: pending writes are retried until there is room");
        c->is_full = true;
        break;
    case COLLECTED_FAILED:
        if (errno == ESTALE)
            log_fatal("the data directory, its lock file or its newest segment was removed or "
                      "replaced: stopping immediately; no unwritten data was acknowledged");
        if (errno == EMFILE || errno == ENFILE)
            log_fatal("no file descriptor is left for the log, which needs one per segment: raise "
                      "ulimit -n, or LimitNOFILE= of systemd; no unwritten data was acknowledged");
        log_fatal("the disk failed: %s: stopping immediately; no unwritten data was acknowledged",
                  strerror(errno));
    }
}

void commits_turn(struct commits *c, bool is_urgent, bool is_streamed) {
    bool is_waited_for = !barrier_is_empty(c->barrier);
    if (is_urgent || log_unsynced_bytes(c->log) > LAZY_BYTES) {
        push(c);
    } else if (is_waited_for) {
        if (!c->is_out && !waits_for_company(c))
            push(c);
    } else if (log_is_dropping(c->log)) {
        push(c); /* compaction may be waiting for the space */
    } else if (!c->is_lazy && log_end(c->log) > log_durable(c->log)) {
        c->is_lazy = true;
        loop_timer_start(&c->lazy, LAZY_MS);
    }
    bool is_bulk = log_end(c->log) - c->turn_end >= BULK_BYTES;
    c->turn_end = log_end(c->log);
    if (is_streamed && !is_bulk && c->is_out)
        loop_nap(c->loop, DISK_US);
}

/* -- life ------------------------------------------------------------------------------------ */

void commits_init(struct commits *c, struct loop *loop, struct barrier *barrier) {
    *c = (struct commits){.loop = loop, .barrier = barrier};
    loop_timer_init(loop, &c->lazy, on_lazy);
    loop_timer_init(loop, &c->look, on_look);
    loop_on_wake(loop, on_wake, c);
    loop_on_input(loop, on_input, c);
}

void commits_start(struct commits *c, struct log *log) {
    c->log = log;
    c->thread = log_thread_new(log, wake, c);
    loop_timer_start(&c->look, LOOK_MS);
}

void commits_release(struct commits *c) {
    log_thread_free(c->thread);
    loop_timer_close(&c->lazy);
    loop_timer_close(&c->look);
}
