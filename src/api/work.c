#include "api/work.h"

#include "api/parts.h"
#include "api/view.h"

#include "base/clock.h"
#include "base/time_budget.h"
#include "engine/scan.h"

#include <stddef.h>
#include <sys/param.h>

/* A timer of no time would fire again in the same turn. */
enum { NEXT_TURN_MS = 1 };
/* A slice ends at the first of these limits. */
enum { SLICE_STEPS = 25, SLICE_US = 500 * 1000 };

/* A batch of the scan counts like the steps that would read its messages on the loop. */
enum { SCANNED_PER_STEP = COST_STEP / COST_READ };

static void end(struct work *w) {
    w->has_ended = true;
    reply_wait_cancel(&w->memory);
    if (w->is_aside)
        return;
    scan_free(w->scan);
    loop_timer_close(&w->timer);
    buf_release(&w->body);
    parts_release(&w->parts);
    w->release(w);
}

static bool awaits_memory(const struct work *w) {
    return w->memory.account != NULL;
}

/* A waiting page is not charged, or waiters could block each other. */
static size_t charge_of(const struct work *w) {
    if (w->has_page)
        return MAX(w->body.n, (size_t)LIMIT_REPLY);
    return awaits_memory(w) ? 0 : w->body.n;
}

/* The next step; the reply at work is its own meanwhile. */
static bool step(struct work *w) {
    parts_open(w->api, &w->parts);
    w->api->parts = w->parts;
    const uint64_t position = service_position(w->api->service);
    bool is_done = w->step(w);
    w->has_written |= service_position(w->api->service) != position;
    w->parts = w->api->parts;
    w->api->parts = (struct parts){0};
    if (!is_done)
        connection_charge(w->connection, charge_of(w));
    return is_done;
}

static void answer(struct work *w) {
    struct connection *k = w->connection;
    w->connection = NULL;
    connection_set_later(k, NULL);
    call_answer(k, &w->reply);
}

/* The table entry of a suspended scan, or a free entry for id 0; NULL = none. */
static struct work **scan_entry(struct api *api, uint64_t id) {
    for (size_t i = 0; i < LIMIT_SCANS; i++)
        if ((api->scans[i] ? api->scans[i]->scan_id : 0) == id)
            return &api->scans[i];
    return NULL;
}

/* Suspends a scan whose slice is over. If the table is full, the scan continues instead. */
static bool try_suspend(struct work *w) {
    if (!w->is_scan || !w->scan_id ||
        (++w->slice_steps < SLICE_STEPS && clock_monotonic_us() < w->slice_ends_us))
        return false;
    struct work **entry = scan_entry(w->api, 0);
    if (entry == NULL)
        return false;
    struct json_writer out;
    json_writer_init(&out, &w->body);
    json_begin(&out, '{');
    view_number(&out, "scan", w->scan_id);
    view_number(&out, "looked_at", w->looked_at);
    view_number(&out, "matched", w->matched);
    json_end(&out, '}');
    w->reply.status = 202;
    answer(w);
    reply_init(&w->reply, &w->body);
    *entry = w;
    loop_timer_start(&w->timer, LIMIT_SCAN_IDLE_MS);
    return true;
}

static void on_timer(struct loop_timer *t);

static struct work *work_of_aside(struct loop_aside *a) {
    return (struct work *)(void *)((char *)a - offsetof(struct work, aside));
}

static void run_scan(struct loop_aside *a) {
    struct work *w = work_of_aside(a);
    if (w->background != NULL)
        w->background(w);
    else
        scan_run(w->scan);
}

static void on_scanned(struct loop_aside *a) {
    struct work *w = work_of_aside(a);
    w->is_aside = false;
    w->background = NULL;
    if (w->has_ended)
        end(w);
    else
        on_timer(&w->timer);
}

static void schedule_step(struct work *w) {
    const size_t pending = scan_pending(w->scan);
    if (pending == 0 && w->background == NULL) {
        if (!awaits_memory(w))
            loop_timer_start(&w->timer, NEXT_TURN_MS);
        return;
    }
    loop_timer_stop(&w->timer);
    w->slice_steps += (unsigned)(pending / SCANNED_PER_STEP);
    w->aside = (struct loop_aside){.work = run_scan, .done = on_scanned};
    w->is_aside = true;
    loop_aside(w->api->service->loop, &w->aside);
}

struct scan *work_scan(struct work *w) {
    if (w->scan == NULL)
        w->scan = scan_new();
    return w->scan;
}

static void on_timer(struct loop_timer *t) {
    struct work *w = (struct work *)(void *)((char *)t - offsetof(struct work, timer));
    if (w->connection == NULL) { /* abandoned */
        *scan_entry(w->api, w->scan_id) = NULL;
        end(w);
    } else if (w->has_written && service_defers_background(w->api->service)) {
        loop_timer_start(t, NEXT_TURN_MS);
    } else if (step(w)) {
        w->api->parts = w->parts;
        w->parts = (struct parts){0};
        answer(w);
        end(w);
    } else if (!try_suspend(w)) {
        schedule_step(w);
    }
}

static struct work *work_of(struct later *later) {
    return (struct work *)(void *)((char *)later - offsetof(struct work, later));
}

static void on_closed(struct later *later) {
    end(work_of(later));
}

static void on_drain(struct later *later) {
    struct work *w = work_of(later);
    if (!w->is_scan)
        return;
    reply_problem(&w->reply, 503, "draining", "the server is shutting down");
    answer(w);
    end(w);
}

/* Schedules the next step; the call waits for the reply. */
static void attach(struct call *c, struct work *w) {
    w->connection = c->connection;
    w->later = (struct later){.closed = on_closed, .drain = on_drain, .ends_with_peer = w->is_scan};
    w->slice_steps = 0;
    w->slice_ends_us = clock_monotonic_us() + SLICE_US;
    schedule_step(w);
    connection_set_later(c->connection, &w->later);
    c->waits = true;
}

void work_begin(struct call *c, struct work *w) {
    w->api = c->api;
    w->connection = c->connection;
    w->principal = c->principal;
    w->now = c->now;
    buf_init(&w->body, c->reply.body->max);
    reply_init(&w->reply, &w->body);
    if (step(w)) { /* most are done before their request is */
        struct buf *shared = c->reply.body, unused = *shared;
        *shared = w->body;
        w->body = unused;
        c->reply = w->reply;
        c->reply.body = shared;
        c->api->parts = w->parts;
        w->parts = (struct parts){0};
        end(w);
        return;
    }
    /* Based on the start time, so that an id from before a restart or failover names no other scan. */
    if (span_equal_str(c->request->headers[HEADER_PROGRESS], "yes"))
        w->scan_id = (uint64_t)c->api->started_at * 1000 + ++c->api->scans_started;
    loop_timer_init(c->service->loop, &w->timer, on_timer);
    attach(c, w);
}

size_t work_page_bytes(const struct work *w, size_t bytes_max) {
    return MIN(bytes_max, reply_page_bytes(connection_account(w->connection)));
}

static void on_memory(struct reply_waiter *waiter) {
    struct work *w = (struct work *)(void *)((char *)waiter - offsetof(struct work, memory));
    if (!w->is_aside)
        loop_timer_start(&w->timer, NEXT_TURN_MS);
}

bool work_reserve_page(struct work *w, size_t bytes) {
    if (w->has_page || bytes <= REPLY_SMALL_BYTES)
        return true;
    w->memory.wake = on_memory;
    w->has_page = reply_admit(connection_account(w->connection), bytes, &w->memory);
    if (w->has_page)
        reply_wait_cancel(&w->memory);
    return w->has_page;
}

struct span work_queues(const struct work *w) {
    return principal_queues(w->api->service, &w->principal);
}

void handle_scan(struct call *c) {
    struct work **entry = c->id ? scan_entry(c->api, c->id) : NULL;
    if (entry == NULL || !principal_equal(&(*entry)->principal, &c->principal)) {
        reply_problem(&c->reply, 404, "no such scan",
                      "the scan has ended or expired; repeat the original request");
        return;
    }
    attach(c, *entry);
    *entry = NULL;
}

void work_release_scans(struct api *api) {
    for (size_t i = 0; i < LIMIT_SCANS; i++)
        if (api->scans[i] != NULL)
            end(api->scans[i]);
}
