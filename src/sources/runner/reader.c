/* Reads a source. Batches pass through a ring, so that receiving, storing and syncing overlap:
 *
 *   received (reader thread) -> stored (loop) -> durable (loop) -> acknowledged (reader thread)
 *
 * R1 acknowledged <= durable <= stored <= received <= acknowledged + RING_BATCHES.
 * R2 A connection begins with an empty ring and from durable positions. The broker repeats the batches that
 *    the previous one did not store.
 * R3 A paused or full source stays connected, because some brokers count a reconnection as a failed delivery. */
#include "sources/runner/runner.h"

#include "base/mem.h"
#include "base/monotonic_cond.h"
#include "engine/cohorts.h"
#include "engine/memory.h"
#include "net/loop.h"
#include "sources/runner/batch.h"
#include "sources/runner/dead_queues.h"

#include <stdlib.h>
#include <sys/param.h>

/* Beyond the window the demand is 0. The rest of the ring is for records that a connector already holds. */
enum { RING_BATCHES = 8, WINDOW_BATCHES = 6, WINDOW_BYTES = 8 * 1024 * 1024 };
enum { TIGHT_WINDOW_BYTES = 1024 * 1024 };
enum { CONFIRMATION_WAIT_MS = 2000 }; /* so that a hung destination does not stop collecting */
enum { IDLE_WAIT_MS = 100, BUSY_WAIT_MS = 5, WINDOW_WAIT_MS = 500, PROGRESS_US = 1000000 };
/* A reader with a smaller lag is current once it has made this many progress reports. */
enum { CURRENT_LAG = 1000, CURRENT_REPORTS = 3 };

/* Written by the loop. */
struct control {
    uint64_t durable;
    uint64_t live_max, dead_max; /* of all records of this connection */
    uint64_t closings;           /* how often is_open became false */
    bool is_open, should_exit;
};

/* Written by the reader thread. */
struct activity {
    uint64_t received, acknowledged, reports;
    uint64_t closings_seen; /* by a receive that has returned */
    struct source_progress progress;
    struct source_queues queues; /* until the loop takes them */
};

struct source_reader {
    struct source_session session; /* first */
    struct runner *runner;
    struct source_batch ring[RING_BATCHES];

    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct control control;
    struct activity activity;

    uint64_t live_received, dead_received; /* reader thread */

    uint64_t stored, live_stored, dead_stored, ends[RING_BATCHES];
    int64_t held_since; /* the next batch, for the sender; on the loop's clock; 0: not held */
    uint64_t reports_seen, open_reports;
    struct source_queues queues; /* of the latest report */
    uint64_t steady_reports;     /* since a queue became readable */
    uint64_t reported_letters;   /* dead_stored at the latest report */
    bool is_drained; /* between the last two reports, no letter arrived or the lag stayed at 0 */
};

/* -- the reader thread ------------------------------------------------------------------------- */

/* Waits up to wait_ms unless there is a batch to acknowledge. */
static struct control read_control(struct source_reader *r, int wait_ms) {
    pthread_mutex_lock(&r->lock);
    if (wait_ms > 0 && r->control.durable == r->activity.acknowledged && !r->control.should_exit)
        monotonic_cond_wait(&r->changed, &r->lock, wait_ms);
    struct control control = r->control;
    pthread_mutex_unlock(&r->lock);
    return control;
}

static void advance(struct source_reader *r, uint64_t *counter) {
    pthread_mutex_lock(&r->lock);
    ++*counter;
    pthread_mutex_unlock(&r->lock);
}

static bool acknowledge(struct source_reader *r, uint64_t durable) {
    while (r->activity.acknowledged < durable) {
        struct source_batch *batch = &r->ring[r->activity.acknowledged % RING_BATCHES];
        if (batch->receipt.n > 0 && !r->session.definition->connector->acknowledge(
                                        r->session.handle, buf_span(&batch->receipt)))
            return false;
        source_batch_clear(batch);
        if (atomic_load(&r->runner->is_memory_tight))
            buf_release(&batch->item_bytes);
        advance(r, &r->activity.acknowledged);
    }
    return true;
}

static bool is_window_full(const struct source_reader *r) {
    size_t bytes = 0;
    for (size_t i = 0; i < RING_BATCHES; i++)
        bytes += r->ring[i].item_bytes.n;
    return r->activity.received - r->activity.acknowledged >= WINDOW_BATCHES ||
           bytes >= (atomic_load(&r->runner->is_memory_tight) ? TIGHT_WINDOW_BYTES : WINDOW_BYTES);
}

static bool receive(struct source_reader *r, const struct control *control) {
    uint64_t pending = r->activity.received - r->activity.acknowledged;
    if (pending == RING_BATCHES)
        return true;
    struct source_batch *batch = &r->ring[r->activity.received % RING_BATCHES];
    struct source_demand demand = {0};
    if (control->is_open && !is_window_full(r)) {
        size_t max = batch->limits.batch_items;
        demand.dead = MIN(max, MAX(control->dead_max, r->dead_received) - r->dead_received);
        demand.live = MIN(max, MAX(control->live_max, r->live_received) - r->live_received);
    }
    if (!r->session.definition->connector->receive(
            r->session.handle, demand, pending > 0 ? BUSY_WAIT_MS : IDLE_WAIT_MS, batch))
        return false;
    if (source_batch_seal(batch)) {
        r->live_received += batch->live_count;
        r->dead_received += batch->intake.count - batch->live_count;
        advance(r, &r->activity.received);
        atomic_store(&r->runner->has_batch, true);
        loop_wake(r->session.service->loop);
    }
    return true;
}

static void report_progress(struct source_reader *r) {
    struct source_progress progress = {.lag = -1};
    struct source_queues queues = {0};
    r->session.definition->connector->progress(r->session.handle, &progress);
    r->session.definition->connector->list_queues(r->session.handle, &queues);
    pthread_mutex_lock(&r->lock);
    source_queues_release(&r->activity.queues);
    r->activity.queues = queues;
    progress.lost += r->activity.progress.lost;
    r->activity.progress = progress;
    r->activity.reports++;
    pthread_mutex_unlock(&r->lock);
}

static bool read_until_stopped(struct source_reader *r) {
    struct source_session *s = &r->session;
    int64_t report_at = 0;
    bool was_empty = false, has_new_secret = false;
    while (!source_is_stopping(&s->context)) {
        struct control control = read_control(r, is_window_full(r) ? WINDOW_WAIT_MS : was_empty);
        if (!acknowledge(r, control.durable))
            return false;
        uint64_t received = r->activity.received;
        if (control.should_exit || (has_new_secret && received == r->activity.acknowledged))
            break;
        control.is_open &= !has_new_secret;
        if (!receive(r, &control))
            return false;
        if (r->activity.closings_seen < control.closings)
            advance(r, &r->activity.closings_seen);
        was_empty = r->activity.received == received;
        if (clock_monotonic_us() >= report_at) {
            report_progress(r);
            has_new_secret = source_secrets_version(s->definition) != s->secrets_version;
            report_at = clock_monotonic_us() + PROGRESS_US;
        }
    }
    return true;
}

/* The first batch of the ring brings the stored positions. */
static bool run(struct source_session *s) {
    struct source_reader *r = (struct source_reader *)s;
    const struct connector *connector = s->definition->connector;
    s->secrets_version = source_secrets_version(s->definition);
    s->handle = connector->reader_open(&s->context, r->ring[0].intake.positions,
                                       r->ring[0].intake.position_count);
    source_batch_clear(&r->ring[0]);
    bool is_ok = s->handle != NULL && read_until_stopped(r);
    source_session_disconnect(s, connector->reader_close);
    return is_ok;
}

/* -- the loop ---------------------------------------------------------------------------------- */

static void start(struct source_reader *r) {
    for (size_t i = 0; i < RING_BATCHES; i++)
        source_batch_clear(&r->ring[i]);
    struct source_position position;
    for (size_t i = 0;
         engine_source_position(r->runner->service->engine, r->runner->name, i, &position); i++)
        source_batch_set_position(&r->ring[0], position);
    (void)source_batch_seal(&r->ring[0]);
    r->control = (struct control){0};
    source_queues_release(&r->activity.queues);
    r->activity = (struct activity){0};
    r->live_received = r->stored = r->live_stored = r->reports_seen = r->open_reports = 0;
    r->dead_received = r->dead_stored = r->reported_letters = 0;
    r->held_since = 0;
    source_session_start(&r->session, run);
}

/* A dead letter may be the second death of a letter whose confirmation is still on its way. */
static bool awaits_confirmations(struct source_reader *r, const struct source_batch *batch) {
    int64_t now = loop_now(r->runner->service->loop);
    if (r->held_since == 0)
        r->held_since = now;
    return batch->live_count < batch->intake.count && now < r->held_since + CONFIRMATION_WAIT_MS &&
           source_sender_has_round_since(r->runner->sender, r->held_since);
}

/* False if there is no room. */
static bool store_next(struct source_reader *r) {
    struct runner *runner = r->runner;
    struct service *service = runner->service;
    struct source_batch *batch = &r->ring[r->stored % RING_BATCHES];
    if (service_defers_background(service) || awaits_confirmations(r, batch))
        return true;
    if (!engine_source_prefetch(service->engine, runner->name, &batch->intake))
        return true;
    batch->intake.is_budgeted = true;
    batch->intake.counts_letters = runner->definition->config.collect_max > 0;
    batch->intake.is_copy = runner->definition->config.copies;
    batch->intake.is_log = runner->definition->connector->is_log;
    size_t done = batch->intake.done;
    enum err e =
        engine_source_store(service->engine, service_now(service), runner->name, &batch->intake);
    if (batch->intake.done > done) /* also if only a part fitted (R2) */
        runner->stored_end = service_position(service);
    if (e != OK)
        return false;
    loop_again(service->loop);
    if (batch->intake.done < batch->intake.count + batch->intake.position_count)
        return true;
    r->held_since = 0;
    runner->totals.collected += batch->intake.collected;
    runner->totals.consumed += batch->intake.consumed;
    r->live_stored += batch->live_count;
    r->dead_stored += batch->intake.count - batch->live_count;
    r->ends[r->stored++ % RING_BATCHES] = service_position(service);
    return true;
}

/* Before the source reaches its `max`. */
static uint64_t letters_left(const struct runner *runner) {
    uint64_t max = runner->definition->config.collect_max;
    if (max == 0)
        return UINT64_MAX;
    uint64_t collected = engine_source_collected(runner->service->engine, runner->name);
    return max - MIN(max, collected);
}

/* Call it with the lock held. */
static void take_queues(struct source_reader *r) {
    if (source_queues_count_readable(&r->activity.queues) >
        source_queues_count_readable(&r->queues))
        r->steady_reports = 0;
    r->steady_reports++;
    source_queues_release(&r->queues);
    r->queues = r->activity.queues;
    r->activity.queues = (struct source_queues){0};
}

/* Returns the number of batches received. */
static uint64_t read_activity(struct source_reader *r) {
    struct runner *runner = r->runner;
    pthread_mutex_lock(&r->lock);
    uint64_t received = r->activity.received;
    if (r->activity.reports > r->reports_seen) {
        r->reports_seen = r->activity.reports;
        r->open_reports++;
        take_queues(r);
        r->is_drained =
            r->stored == received && (r->dead_stored == r->reported_letters ||
                                      (runner->progress.lag == 0 && r->activity.progress.lag == 0));
        r->reported_letters = r->dead_stored;
        runner->progress.lag = r->activity.progress.lag;
        runner->progress.is_stalled = r->activity.progress.is_stalled;
        runner->progress.is_warning_historical = r->activity.progress.is_warning_historical;
        source_text_copy(r->activity.progress.warning, runner->progress.warning);
        if (letters_left(runner) == 0 && runner->definition->config.live.count == 0)
            runner->progress.lag = -1; /* a connector without demand may not measure it */
        if (letters_left(runner) == 0)
            source_text_copy("The source has collected its `max`, and takes no more dead letters.",
                             runner->progress.warning);
        if (r->activity.progress.lost > 0) {
            engine_cohorts_report_loss(runner->service->engine, runner->name);
            runner->totals.lost_at = service_now(runner->service);
        }
        runner->totals.lost += r->activity.progress.lost;
        r->activity.progress.lost = 0;
    }
    pthread_mutex_unlock(&r->lock);
    return received;
}

static void write_control(struct source_reader *r, bool has_room) {
    struct runner *runner = r->runner;
    const struct source_definition *d = runner->definition;
    struct control next = r->control;
    while (next.durable < r->stored &&
           service_is_committed(runner->service, r->ends[next.durable % RING_BATCHES]))
        next.durable++;
    uint64_t room = engine_source_room(runner->service->engine, runner->name, d->backlog);
    runner->is_full = !has_room || (room == 0 && d->config.live.count > 0);
    next.live_max = r->live_stored + room;
    next.dead_max = d->config.collect_max > 0 ? r->dead_stored + letters_left(runner) : UINT64_MAX;
    next.is_open = has_room && !runner->is_paused && !runner->is_closing;
    next.closings += r->control.is_open && !next.is_open;
    next.should_exit = runner->is_closing && next.durable == r->stored;
    pthread_mutex_lock(&r->lock);
    if (next.durable > r->control.durable || next.should_exit)
        pthread_cond_signal(&r->changed);
    r->control = next;
    pthread_mutex_unlock(&r->lock);
}

static bool is_current(const struct source_reader *r) {
    const struct source_progress *p = &r->runner->progress;
    if (r->open_reports < CURRENT_REPORTS || p->is_stalled)
        return false;
    /* The lag of a live topic says nothing about the dead-letter topics. */
    return p->lag < 0 ? p->warning[0] == '\0' || p->is_warning_historical
                      : p->lag < CURRENT_LAG || r->runner->definition->config.live.count > 0;
}

static void report_coverage(const struct source_reader *r, bool has_room) {
    const struct runner *runner = r->runner;
    struct engine *engine = runner->service->engine;
    enum source_coverage coverage = has_room || runner->is_paused ? COVERAGE_BEHIND : COVERAGE_FULL;
    if (letters_left(runner) == 0)
        coverage = COVERAGE_AT_MAX;
    else if (runner->definition->config.dead.count == 0 || is_current(r))
        coverage = COVERAGE_CURRENT;
    engine_source_set_coverage(engine, runner->name, coverage);
}

static void review_queues(const struct source_reader *r) {
    struct runner *runner = r->runner;
    if (letters_left(runner) == 0) { /* it reads no queue any more */
        runner->queue_error[0] = '\0';
        return;
    }
    source_queues_review(&r->queues, runner);
    /* A current source may still have old letters to read. */
    if (runner->definition->config.dead.count > 0 && is_current(r) && r->is_drained &&
        r->steady_reports >= CURRENT_REPORTS)
        source_queues_note_caught_up(&r->queues, runner);
}

static void reader_turn(void *reader) {
    struct source_reader *r = reader;
    struct runner *runner = r->runner;
    struct service *service = runner->service;
    struct source_session *s = &r->session;
    const struct source_config *config = &runner->definition->config;
    bool has_ended = source_session_reap(s),
         is_needed = config->dead.count + config->live.count > 0;
    atomic_store(&runner->has_batch, false);
    const uint64_t reports_seen = r->reports_seen;
    uint64_t received = read_activity(r);
    if (s->is_busy && r->stored < received)
        atomic_store(&runner->has_batch, true);
    if (has_ended && !s->is_ok)
        source_session_fail(s, s->context.error);
    bool has_room = service_has_room(service) && !engine_memory_is_full(service->engine);
    if (s->is_busy && r->stored < received && !runner->is_closing && !runner->is_paused)
        has_room &= store_next(r);
    if (is_needed && source_session_is_ready(s) && has_room && !runner->is_closing &&
        !runner->is_paused && service_is_committed(service, runner->stored_end))
        start(r);
    write_control(r, has_room);
    if (!s->is_busy || !r->control.is_open)
        r->open_reports = 0;
    if (!s->is_busy)
        runner->progress.lag = -1;
    else if (r->reports_seen > 1)
        source_session_recover(s);
    runner->is_connected = !is_needed || (s->is_busy && r->reports_seen > 0);
    if (r->reports_seen > reports_seen && !runner->is_closing)
        review_queues(r);
    report_coverage(r, has_room);
}

static bool reader_is_taking(void *reader) {
    struct source_reader *r = reader;
    pthread_mutex_lock(&r->lock);
    bool is_taking = r->session.is_busy &&
                     (r->control.is_open || r->activity.closings_seen < r->control.closings);
    pthread_mutex_unlock(&r->lock);
    return is_taking;
}

static bool reader_is_settling(void *reader) {
    struct source_reader *r = reader;
    pthread_mutex_lock(&r->lock);
    bool is_settling = r->session.is_busy && r->activity.acknowledged < r->stored;
    pthread_mutex_unlock(&r->lock);
    return is_settling;
}

static void *reader_new(struct runner *runner) {
    struct source_reader *r = mem_alloc(sizeof *r);
    struct service *service = runner->service;
    source_session_init(&r->session, service, runner->definition);
    r->runner = runner;
    for (size_t i = 0; i < RING_BATCHES; i++)
        source_batch_init(&r->ring[i], &runner->definition->config,
                          engine_source_limits(service->engine),
                          service->limits.payload_bytes_most);
    pthread_mutex_init(&r->lock, NULL);
    monotonic_cond_init(&r->changed);
    runner->sessions[PART_READER] = &r->session;
    return r;
}

static void reader_free(void *reader) {
    struct source_reader *r = reader;
    source_session_join(&r->session);
    for (size_t i = 0; i < RING_BATCHES; i++)
        source_batch_release(&r->ring[i]);
    source_queues_release(&r->activity.queues);
    source_queues_release(&r->queues);
    pthread_mutex_destroy(&r->lock);
    pthread_cond_destroy(&r->changed);
    free(r);
}

const struct reader_type broker_reader = {
    .create = reader_new,
    .turn = reader_turn,
    .is_taking = reader_is_taking,
    .is_settling = reader_is_settling,
    .destroy = reader_free,
};
